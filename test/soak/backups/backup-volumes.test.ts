// How a node reads volumes for a backup: at one moment, with all attributes, and without leaving a container paused.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { shell, useXfs, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { NEW_RESTIC, startAppendOnlyStore } from '../../support/backup-stores.ts'
import { ownCluster } from '../support/own-lab.ts'

const LONG = { timeout: 1_200_000 }
const cluster = await ownCluster(t, { workers: 2 })
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(cluster)
const folder = join(n1.paths.dir, 'backup-volumes')
mkdirSync(folder)
const store = await startAppendOnlyStore(cluster.lab, join(folder, 'store'))
t.teardown(async () => {
  await store.kill()
  await shell(n1, `rm -rf ${folder}`)
})
await lab.swarmctl('backup init', ...store.args)
// On a busy machine, a killed swarmd can take so long to return that its node counts as down.
await lab.swarmctl('swarm update --dispatcher-heartbeat 2m')

const isPaused = async (): Promise<boolean> => (await n2.docker(['ps', '-q', '--filter=status=paused'])).stdout !== ''
const localCopies = async (host: LabHost): Promise<number> =>
  Number(await shell(host, `ls ${host.paths.engineData}/swarmd-volumes/1/backups | wc -l`))
const isStoring = async (): Promise<boolean> => (await n2.exec(['pgrep', '--exact', 'restic'])).code === 0

async function createOn(host: LabHost, name: string, mounts: readonly string[], script: string): Promise<void> {
  const flags = mounts.flatMap((mount) => ['--mount', mount])
  const create = `service create --quiet --name ${name} --no-resolve-image -l io.swarmctl.pull-policy=never --init --constraint node.hostname==${host.name}`
  await lab.swarmctl(create, ...flags, 'busybox', 'sh', '-c', script)
}

async function remove(service: string, ...volumes: readonly string[]): Promise<void> {
  await cluster.reset(service)
  await lab.swarmctl('volume rm', ...volumes)
}

/** The newest snapshot of the volume, as plain restic restores it. */
async function restored(name: string): Promise<string> {
  const target = join(folder, name)
  await shell(n1, `rm -rf ${target}`)
  const { code, stderr } = await store.restic('restore', 'latest', '--host', name, '--target', target)
  if (code !== 0) throw new Error(stderr)
  return join(target, 'data')
}

t.test('owners, modes, times, attributes, hard links and holes come back', LONG, async (t) => {
  if (NEW_RESTIC) await shell(n3, `mount --bind ${NEW_RESTIC} $(which restic)`)
  const describe = (host: LabHost, name: string): Promise<string> =>
    shell(
      host,
      `cd ${volumeDirectory(host, name)}; export LC_ALL=C
       find . -printf '%p %y %U:%G %m %n %T@ %l\\n' | sort | cat -v; find . -type f -exec cksum {} + | sort | cat -v
       getfattr -h -d -m - -e hex . file folder program; [ $(stat -c %b holes) -lt 10000 ] && echo sparse`,
    )
  for (const host of [n2, n3]) {
    const name = `rich-${host.name}`
    await host.docker(['volume', 'create', name])
    await shell(
      host,
      `cd ${volumeDirectory(host, name)}; mkdir folder empty; echo text >file; ln file folder/second; ln -s ../nowhere link
       mkfifo pipe; echo x >"$(printf 'odd \\377\\nname')"; truncate -s 64M holes; echo end >>holes; head -c 2M /dev/zero >program
       chown -h 1234:5678 . file link program; chmod 4751 program; chmod 2750 .; chmod 1777 empty
       setfattr -n user.note -v hello file; setfattr -n trusted.note -v hello folder; setfacl -m u:77:r file; setfacl -d -m g:88:rx folder
       setfattr -n security.capability -v 0x0100000200040000000000000000000000000000 program
       touch -h -d '2001-02-03 04:05:06.123456789' file holes link folder .`,
    )
    await lab.swarmctl('volume ls')
  }
  await lab.swarmctl('backup run')
  for (const host of [n2, n3]) {
    const name = `rich-${host.name}`
    const before = await describe(host, name)
    await shell(host, `cd ${volumeDirectory(host, name)}; rm -r folder holes; chown 0:0 .`)
    await lab.swarmctl(`backup restore ${name}`)
    t.equal(await describe(host, name), before, (await shell(host, 'restic version')).trim())
    await lab.swarmctl('volume rm --force', name, (await lab.volume(new RegExp(`^${name}\\.`))).Name)
  }
  if (NEW_RESTIC) await shell(n3, 'umount --lazy $(which restic)')
})

t.test("a backup has a task's volumes from one moment, after their hook, also beside a copy", LONG, async (t) => {
  const places = ['/one/large seek=0', '/two/large seek=4000000', '/one/small seek=0', '/one/large seek=4000000']
  const writes = places.map((place) => `printf %8d $i | dd bs=8 conv=notrunc of=${place} 2>/dev/null`).join('; ')
  const script = `head -c 32000000 /dev/urandom >/one/large; i=0; while i=$((i + 1)); do ${writes}; done`
  const hooked = 'src=one,dst=/one,volume-label=io.swarmctl.copy-hook=touch /one/hooked'
  await createOn(n2, 'counter', [hooked, 'src=two,dst=/two'], script)
  await lab.until('it counts', async () => (await shell(n2, `ls ${volumeDirectory(n2, 'one')}`)).includes('small'))
  for (const others of [[], ['volume copy one n3']]) {
    await Promise.all(['backup run', ...others].map((line) => lab.swarmctl(line)))
    const [one, two] = [await restored('one'), await restored('two')]
    const reads = [`head -c 8 ${one}/large`, `tail -c 8 ${two}/large`, `cat ${one}/small`, `tail -c 8 ${one}/large`]
    const counts = (await shell(n1, `test -e ${one}/hooked; ${reads.join('; echo; ')}`)).split('\n').map(Number)
    const isOneMoment = counts.every((count, at) => count <= (counts[at - 1] ?? count) && count >= counts[0]! - 1)
    t.ok(isOneMoment && counts[0]! > 0, `${counts}`)
  }
  await remove('counter', 'one', 'two')
  await lab.until('the local copies go with their volumes', async () => (await localCopies(n2)) === 0)
})

t.test('an exec waits for a pause, and no failure leaves the container paused', LONG, async (t) => {
  const mount = (maxPause: string): string => `src=busy,dst=/data,volume-label=io.swarmctl.copy-max-pause=${maxPause}`
  await createOn(n2, 'busy', [mount('5m')], 'while :; do echo >>/data/big; usleep 100000; done')
  // rsync compares a file that has two names, so the pause is long.
  await shell(n2, `cd ${volumeDirectory(n2, 'busy')}; head -c 300M /dev/zero | tr '\\0' x >>big; ln big second`)
  const task = await lab.runningOn('busy', n2)
  const container = task.Status.ContainerStatus?.ContainerID ?? ''

  let running = lab.swarmctl('backup run')
  await lab.until('the container is paused', isPaused)
  const execs = [lab.swarmctl('exec busy.1 -- echo here'), cluster.docker(n2, 'exec', container, 'echo', 'here')]
  t.same(
    (await Promise.all(execs)).map((text) => text.trim()),
    ['here', 'here'],
  )
  await running

  running = lab.swarmctl('backup run')
  await lab.until('the container is paused', isPaused)
  store.freeze()
  await lab.until('restic waits for the store', isStoring)
  t.equal(await isPaused(), false, 'a store that hangs does not prolong the pause')
  await n2.killSwarmd()
  store.thaw()
  await lab.until('restic ends with swarmd', async () => !(await isStoring()))
  await n2.startSwarmd()
  await lab.until('the next attempt has paused the container', isPaused)
  await n2.killSwarmd()
  await lab.until('the container runs without swarmd', async () => !(await isPaused()))
  await n2.startSwarmd()
  t.match(await running, /n2\/busy: snapshot/)
  t.equal((await lab.runningOn('busy', n2)).ID, task.ID)

  await lab.swarmctl(`service update --quiet --mount-add ${mount('100ms')} busy`)
  t.match((await n1.swarmctl(['backup', 'run'])).stdout, /pause of more than 0.1s: raise .*io.swarmctl.copy-max-pause/)
  t.equal(await isPaused(), false)
  await remove('busy', 'busy')
})

t.test('a node without restic says what to install', LONG, async (t) => {
  await n3.docker(['volume', 'create', 'lone'])
  await shell(n3, `echo x >${volumeDirectory(n3, 'lone')}/file; mount --bind /dev/null $(which restic)`)
  await lab.swarmctl('volume ls')
  t.match(
    (await n1.swarmctl(['backup', 'run'])).stdout,
    /n3\/lone: FAILED: .*restic is not installed: .*apt-get install restic/,
  )
  await shell(n3, 'umount /usr/bin/restic')
  await lab.until('it works without a restart', () => lab.swarmctl('backup run'))
  await lab.swarmctl('volume rm lone')
})

t.test('a busy volume that is larger than the free space needs reflinks', LONG, async (t) => {
  const fill = async (): Promise<void> => {
    await createOn(n3, 'large', ['src=large,dst=/data'], 'while usleep 100000; do echo >>/data/file; done')
    const large = `${volumeDirectory(n3, 'large')}/file`
    await shell(n3, `yes | head -c 200M >>${large}`)
    await lab.until('the cluster knows it', async () => (await lab.swarmctl('volume ls')).includes('large'))
  }
  const own = `${n3.paths.engineData}/swarmd-volumes/1/backups`
  await shell(n3, `mkdir -p ${own}; mount -t tmpfs -o size=100M tmpfs ${own}`)
  await fill()
  t.match(
    (await n1.swarmctl(['backup', 'run'])).stdout,
    /marked as inconsistent, .* a local copy needs 200.*MiB, but .* has room for 95MiB: free some/,
  )
  await remove('large', 'large')
  await useXfs(n3)
  await cluster.lab.loadImages()
  await lab.until('n3 is back', () => lab.swarmctl('volume check'))
  await fill()
  await shell(
    n3,
    `cd ${n3.paths.engineData}; fallocate -l $(($(df -B1 --output=avail . | tail -1) - 500000000)) ballast`,
  )
  await lab.until('it is stored', async () => (await lab.swarmctl('backup run')).includes('n3/large: snapshot'))
  t.equal(
    await shell(
      n3,
      `cmp -n 200M ${await restored('large')}/file ${volumeDirectory(n3, 'large')}/file; rm ${n3.paths.engineData}/ballast`,
    ),
    '',
  )
  await remove('large', 'large')
})
