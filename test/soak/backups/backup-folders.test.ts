// Backups of bind mounts with the real restic, and the data of a former cluster. Each host of the lab has its own /etc.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { leaveAll } from '../../e2e/support/fresh-cluster.ts'
import { shell, VolumeLab } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'

const LONG = { timeout: 600_000 }
const FOLDER = '/etc/shop/files'
const LABEL = 'io.swarmctl.backup.binds=true'

const cluster = await ownCluster(t, { workers: 2 })
t.setTimeout(1_800_000)
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(cluster)
const store = mkdtempSync(join(tmpdir(), 'backup-folders-'))
t.teardown(() => rmSync(store, { recursive: true }))
writeFileSync(join(store, 'key'), 'password')
const REPOSITORY = [join(store, 'repository'), '--password-file', join(store, 'key')]

/** Each start notes what the folder had. The counters in the folder and in the volume differ by one at most. */
function createService(...flags: readonly string[]): Promise<string> {
  const script =
    'cat /f/rows >/tmp/found; i=0; while [ ! -e /f/quiet ]; do i=$((i+1)); echo $i >>/f/count; echo $i >>/v/count; sleep 0.02; done; exec pause'
  const create =
    'service create --detach --no-resolve-image --label io.swarmctl.pull-policy=never --name web --stop-grace-period 1s'
  const mounts = `--mount type=bind,source=${FOLDER},target=/f --mount source=orders,target=/v`
  return lab.swarmctl(`${create} ${mounts}`, ...flags, 'busybox', 'sh', '-c', script)
}

function found(): Promise<string> {
  return lab.until('the service answers', async () => {
    const { code, stdout } = await n1.swarmctl(['exec', 'web.1', '--', 'cat', '/tmp/found'])
    return code === 0 && stdout
  })
}

t.test(
  'a folder that its label leaves out is named, and stored with its volume once the label includes it',
  LONG,
  async (t) => {
    await shell(n2, `mkdir -p ${FOLDER}; echo first >${FOLDER}/rows; chown 70:71 ${FOLDER}; chmod 750 ${FOLDER}`)
    await createService('--label', 'io.swarmctl.backup.binds=false')
    await lab.runningOn('web', n2)
    const { stderr } = await n1.swarmctl(['backup', 'init', ...REPOSITORY])
    t.match(stderr, `the backups leave out n2:${FOLDER}: it is a bind mount\nA service's label ${LABEL}`)
    t.match(await lab.swarmctl('backup run'), /but it leaves out n2:\/etc\/shop\/files.\n$/)
    await lab.swarmctl(`service update --detach --label-add ${LABEL} web`)
    t.match(await lab.swarmctl('backup run'), /files: snapshot \w+, .* paused for [1-9].*The backup is complete/s)
    await lab.swarmctl(`backup restore ${FOLDER} --to old_files`)
    await lab.swarmctl('backup restore orders --to old_orders')
    const count = async (name: string): Promise<number> =>
      Number(
        await cluster.docker(
          n2,
          ...`run --rm --pull never --network none -v ${name}:/d busybox tail -n1 /d/count`.split(' '),
        ),
      )
    t.ok([0, 1].includes((await count('old_files')) - (await count('old_orders'))), 'both are of one moment')
    await shell(n2, `touch ${FOLDER}/quiet`)
    t.match(await lab.swarmctl('backup run'), /files: snapshot \w+, .* paused for 0ms/)
  },
)

t.test('a restore replaces the folder and keeps its contents, unless it is a mount point', LONG, async (t) => {
  await shell(n2, `echo second >${FOLDER}/rows; mkdir ${FOLDER}/disk; mount -t tmpfs -o size=1m none ${FOLDER}/disk`)
  t.match(await lab.refusal(`backup restore ${FOLDER} --only`), /disk is a mount point.*\nNo data was replaced/)
  await shell(n2, `umount ${FOLDER}/disk`)
  const [, kept] = /former contents are kept in (\S+):/.exec(await lab.swarmctl(`backup restore ${FOLDER}`)) ?? []
  t.equal(await found(), 'first\n')
  t.equal(await shell(n2, `cat ${kept}/rows; stat -c %u:%g:%a ${FOLDER}`), 'second\n70:71:750\n')
  await lab.until('the download is gone', async () => !(await shell(n2, 'ls -A /etc/shop')).includes('.swarmctl'))
})

t.test('a recovery makes the folder on a machine that has never had it', LONG, async (t) => {
  await leaveAll(cluster.lab)
  await lab.swarmctl('backup recover', ...REPOSITORY, '--advertise-addr', n1.address)
  t.equal(await found(), 'first\n')
  t.equal(await shell(n1, `cat ${FOLDER}/rows`), 'first\n')
})

t.test('a cluster that was set up anew takes the folder of the former one', LONG, async (t) => {
  await leaveAll(cluster.lab)
  await shell(n1, 'rm -r /etc/shop')
  await lab.swarmctl(`swarm init --advertise-addr ${n1.address}`)
  await lab.swarmctl('backup init', ...REPOSITORY)
  const [, id] = /--cluster (\w+) .* host n2/.exec(await lab.refusal(`backup restore ${FOLDER}`)) ?? []
  t.match(await lab.refusal(`backup restore ${FOLDER} --only --cluster ${id}`), 'no service has the folder')
  await createService('--label', LABEL)
  await lab.swarmctl(`backup restore ${FOLDER} --only --cluster ${id}`)
  t.equal(await found(), 'first\n')
  for (const host of [n1, n2, n3]) await shell(host, 'rm -rf /etc/shop')
})
