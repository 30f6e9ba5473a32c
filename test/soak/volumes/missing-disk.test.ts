// A machine boots without the disk of a server's folder. The server would create a new database in an empty folder.

import { join } from 'node:path'
import t from 'tap'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { shell, VolumeLab } from '../../e2e/support/volume-lab.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'

const LONG = { timeout: 600_000 }
const WAIT_MS = 240_000
t.setTimeout(1_800_000)

const cluster = await Cluster.form(await namedLab(t, LAB_NAME, { managers: 1, workers: 1 }))
const lab = new VolumeLab(cluster)
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
const { dir } = n2.paths
const FOLDER = join(dir, 'mnt/db')
const MOUNT = `mount -o loop ${dir}/disk ${dir}/mnt`
const SERVER = 'cd /data; [ -e rows ] || echo new >rows; sync; exec pause'
const WAITING = `the missing disk of ${FOLDER} on node n2: mount /dev/loop`

async function rows(): Promise<string> {
  await lab.runningOn('db', n2)
  return lab.until('the server answers', async () => {
    const { code, stdout } = await n1.swarmctl(['exec', 'db.1', '--', 'cat', '/data/rows'])
    return code === 0 && stdout
  })
}

function says(words: string, text: string, host = n1): Promise<string> {
  const look = async (): Promise<string | false> => {
    const { stdout } = await host.swarmctl(words.split(' '))
    return stdout.replace(/\s+/g, ' ').includes(text) && stdout
  }
  return waitFor(`${words} says "${text}"`, look, WAIT_MS)
}

async function bootWithoutDisk(): Promise<void> {
  await n2.powerOff()
  await n2.boot()
}

await shell(n2, `cd ${dir}; truncate -s 64M disk; mkfs.ext4 -q disk; mkdir mnt; ${MOUNT}`)
await lab.swarmctl('swarm update --label-add io.swarmctl.resume=true')
await lab.swarmctl(
  'service create --detach --no-resolve-image --label io.swarmctl.pull-policy=never --name db --constraint node.hostname==n2',
  ...['--mount', `type=bind,source=${FOLDER},target=/data,bind-create-src`, 'busybox', 'sh', '-c', SERVER],
)
await rows()
await shell(n2, `echo orders >${FOLDER}/rows; sync`)
const isRecorded = async () => (await shell(n2, `cat ${n2.paths.swarmdData}/*/disks.json`)).includes(FOLDER)
await waitFor('n2 has recorded the disk', isRecorded, WAIT_MS)

t.test('the server waits, keeps its claim, says why, and starts when the disk is back', LONG, async (t) => {
  await bootWithoutDisk()
  for (const words of ['service ps db', 'why db', 'status']) t.comment(await says(words, WAITING))
  t.equal(await shell(n2, `ls -A ${dir}/mnt`), '', 'the engine has not created the path')
  t.match(await lab.refusal(`volume rm n2/${FOLDER}`), 'its disk is missing')
  await lab.volume(FOLDER)
  await shell(n2, MOUNT)
  t.equal(await rows(), 'orders\n')
})

t.test('so does a resume without a leader', LONG, async (t) => {
  await n1.powerOff()
  await bootWithoutDisk()
  t.comment(await says('status', `the disk of ${FOLDER} is missing`, n2))
  await shell(n2, MOUNT)
  await says('status', 'db.1 Running', n2)
  await n1.boot()
  t.equal(await rows(), 'orders\n')
})

t.test('a backup stores no empty folder, and the printed command starts the server afresh', LONG, async (t) => {
  await shell(n1, `echo password >${dir}/key`)
  await lab.swarmctl('service update --detach --label-add io.swarmctl.backup.binds=true db')
  await lab.swarmctl(`backup init ${dir}/repository --password-file ${dir}/key`)
  await bootWithoutDisk()
  const [, command = ''] = /`swarmctl (volume rm [^`]+)`/.exec(await says('service ps db', WAITING)) ?? []
  const { code, stdout, stderr } = await n1.swarmctl(['backup', 'run'])
  t.equal(code, 1)
  t.match(stdout + stderr, /disk.* is missing/)
  await lab.swarmctl(command)
  t.equal(await rows(), 'new\n')
})

t.test('so does the label', LONG, async (t) => {
  await lab.swarmctl('service update --detach --label-rm io.swarmctl.backup.binds db')
  await lab.swarmctl('service scale db=0')
  await shell(n2, `rm -r ${FOLDER}; ${MOUNT}`)
  await lab.swarmctl('service scale db=1')
  t.equal(await rows(), 'orders\n')
  await bootWithoutDisk()
  await says('service ps db', WAITING)
  await lab.swarmctl('service update --detach --label-add io.swarmctl.binds=anywhere db')
  t.equal(await rows(), 'new\n')
})
