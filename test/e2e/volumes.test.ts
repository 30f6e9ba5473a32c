// One volume with awkward files on real engines: it stays with its service, moves, is copied, survives its node, and is backed up.

import { readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { quickOrFull, quickTest, soakTest } from '../support/soak.ts'
import { ComposeInstallation } from './support/compose-installation.ts'
import { freshCluster } from './support/fresh-cluster.ts'
import { shell, VolumeLab, volumeDirectory } from './support/volume-lab.ts'

const cluster = await freshCluster(t, { workers: ['n2', 'n3'] })
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(cluster)
const NAME = 'keep_data'
const archive = join(n1.paths.dir, 'keep.tar')

const FILL = `head -c 3000000 /dev/urandom >big; ln big linked; ln -s /etc/shadow away; mkfifo fifo; truncate -s 64M holes; echo x >>holes
  mkdir -m 2750 sub; echo a >$'sub/Z\\xfcrich\\nline'; echo one >same; chown -R 70:71 . sub; chmod 750 .
  setfacl -m u:1234:r big; setfacl -d -m g:99:rx sub; setfattr -n user.note -v kept big; setfattr -n trusted.mark -v 1 sub
  setfattr -n user.rsync.%stat -v '100600 0,0 33:33' big`

const DESCRIBE = `find . -printf '%p %y %m %U:%G %T@ %l\\n' | sort | cat -v; find . -type f -printf '%n ' -exec cksum {} \\; | cat -v | sort
  getfacl -n big sub; getfattr -d -m '^(user|trusted)' big sub; echo "sparse $(($(stat -c %b holes) < 1000))"`

function inVolume(host: LabHost, script: string, name: string = NAME): Promise<string> {
  return shell(host, `cd ${volumeDirectory(host, name)}; export LC_ALL=C; ${script}`)
}

function mount(...labels: readonly string[]): string {
  return [
    `src=${NAME},dst=/data,volume-label=app=keep`,
    ...labels.map((label) => `volume-label=io.swarmctl.${label}`),
  ].join(',')
}

async function update(flags: string, ...more: string[]): Promise<void> {
  await lab.swarmctl(`service update --quiet ${flags}`, ...more, 'keep')
}

t.test('a new service goes to the node that has its volume, and stays there through an update', async (t) => {
  await n3.docker(['volume', 'create', NAME])
  await inVolume(n3, FILL)
  // The survey after the node's join may have measured the volume half filled.
  await lab.until('volume ls shows the whole size', async () =>
    /keep_data +n3 +unused +2\.\d+MiB/.test(await lab.swarmctl('volume ls --filter name=keep')),
  )
  // Only the pauses of copies need the health check.
  const health = quickOrFull('', ' --health-cmd true --health-interval 1s')
  const flags = `--no-resolve-image --update-monitor 1ms --restart-delay 10ms${health}`
  await lab.swarmctl(
    `service create --detach --name keep ${flags} --label io.swarmctl.pull-policy=never --mount ${mount()} busybox`,
  )
  const first = await lab.runningOn('keep', n3)
  await update('--force')
  t.not((await lab.runningOn('keep', n3)).ID, first.ID)
  t.equal(
    await lab.swarmctl('volume inspect --format', '{{.Node}} {{.State}} {{.Slots}}', NAME),
    'n3 in use [keep.1]\n',
  )
  t.match(await lab.swarmctl('volume check'), /n1 +ok +3\.\d.*\nn2 +ok.*\nn3 +ok/)
  t.match(await lab.refusal(`volume rm --force ${NAME}`), 'remove keep_data: volume is in use')
})

soakTest('a move to a full disk fails with the reason, and the task runs on', async (t) => {
  const copies = join(n2.paths.engineData, 'swarmd-volumes/1/copies')
  const task = await lab.runningOn('keep', n3)
  await shell(n2, `mkdir -p ${copies}; mount -t tmpfs -o size=1m tmpfs ${copies}`)
  t.teardown(() => shell(n2, `umount -l ${copies}`))
  t.match(
    await lab.refusal(`volume move ${NAME} n2`),
    /the move to node n2 has failed: not enough disk space.*\n.*still on node n3/,
  )
  t.equal((await lab.runningOn('keep', n3)).ID, task.ID)
  t.equal(await shell(n2, `find ${copies} -size +10k`), '', 'the space is free again')
})

soakTest('a move that a plain container would spoil fails before it stops the task', async (t) => {
  const task = await lab.runningOn('keep', n3)
  await n3.docker(['run', '-d', '--name=keep-side', '--network=none', '-v', `${NAME}:/data`, 'busybox'])
  t.match(await lab.refusal(`volume move ${NAME} n2`), 'the container keep-side writes to the volume')
  t.equal((await lab.runningOn('keep', n3)).ID, task.ID)
  await n3.docker(['rm', '-f', 'keep-side'])
})

soakTest('a move to a node that cannot get the image fails before it stops the task', async (t) => {
  await n3.docker(['tag', 'busybox', 'keep-only-here'])
  await update('--no-resolve-image --image keep-only-here')
  const task = await lab.runningOn('keep', n3)
  t.match(
    await lab.refusal(`volume move ${NAME} n2`),
    /the move to node n2 has failed: .*No such image: keep-only-here/,
  )
  t.equal((await lab.runningOn('keep', n3)).ID, task.ID)
  await update('--no-resolve-image --image busybox')
  await n3.docker(['rmi', 'keep-only-here'])
})

t.test('a move keeps every attribute of every file, and keeps the old data until a prune', async (t) => {
  const before = await inVolume(n3, DESCRIBE)
  t.match(before, /user:1234:r--[\s\S]*user.note="kept"[\s\S]*sparse 1/)
  t.match(await lab.swarmctl(`volume move ${NAME} n2`), 'keep_data is on node n2')
  await lab.runningOn('keep', n2)
  t.equal(await inVolume(n2, DESCRIBE), before)
  const kept = await lab.volume(/^keep_data\.moved-/, ({ State }) => State === 'kept')
  t.equal(await inVolume(n3, DESCRIBE, kept.Name), before)
  t.match(await lab.swarmctl('volume prune --force'), `n3/${kept.Name}`)
  t.equal(await lab.swarmctl('volume ls --quiet --filter name=keep'), 'n2/keep_data\n')
})

t.test('a drain takes the volume along', async (t) => {
  const before = await inVolume(n2, `echo drained >>big; ${DESCRIBE}`)
  await lab.swarmctl('node update --availability pause n1')
  await lab.swarmctl('node update --availability drain n2')
  await lab.runningOn('keep', n3)
  t.equal(await inVolume(n3, DESCRIBE), before)
  await lab.swarmctl('node update --availability active n2')
})

t.test('a copy runs the hook, pauses the task, and notices a change that keeps size and time', async (t) => {
  const hook = 'copy-hook=test ! -e /data/refuse && echo ran >/tmp/hook'
  await update('--mount-add', mount('copies=1', 'copy-every=1h', 'copy-max-pause=5m', hook))
  const task = await lab.runningOn('keep', n3)
  await lab.volume(NAME, ({ Copies }) => Copies[0]?.Node === 'n2')
  t.match(
    await lab.swarmctl(`volume copy ${NAME}`),
    /Node n2 has a copy of keep_data. Containers were paused for [1-9]\d*ms/,
  )
  t.equal(await lab.swarmctl('exec keep.1 -- cat /tmp/hook'), 'ran\n')
  await inVolume(n3, 'touch refuse')
  t.match(await lab.refusal(`volume copy ${NAME}`), /the copy hook in keep\.1\.\w+ ended with 1/)
  await inVolume(n3, 'touch -r same refuse; echo two >same; touch -r refuse same; rm refuse')
  await lab.swarmctl(`volume copy ${NAME} n2`)
  const copies = join(n2.paths.engineData, 'swarmd-volumes/1/copies', (await lab.volume(NAME)).ID)
  t.equal(await shell(n2, `cd ${copies}; cat $(ls | sort -n | tail -1)/data/same`), 'two\n')
  t.equal((await lab.runningOn('keep', n3)).ID, task.ID, 'pauses do not make the task unhealthy')
})

t.test('the task waits for a lost node, then starts from the copy; the lost data is kept', async (t) => {
  const copied = await inVolume(n3, DESCRIBE)
  await inVolume(n3, 'echo late >late')
  await n3.powerOff()
  const waiting = await lab.task('keep', ({ Status }) => Status.Err)
  t.match(
    waiting.Status.Err,
    /^waiting for node n3, which has the volume keep_data \(last used .* ago\); if node n3 comes back, nothing else is needed: start it to keep all data; a copy of keep_data takes over at/,
  )
  t.match(await lab.swarmctl('why keep'), '`swarmctl volume move --from-copy n3/keep_data n2` starts from the copy')
  await lab.swarmctl('swarm update --label-add io.swarmctl.volumes.wait=1s')
  await lab.runningOn('keep', n2)
  t.equal(await inVolume(n2, DESCRIBE), copied)
  t.match(await lab.swarmctl('service ps keep'), /n2 +Running .*"runs on a copy \d+s old/)
  t.match(await lab.swarmctl('why keep'), /runs on a copy \d+s old: the volume keep_data on node n3 was lost/)
  const events = await cluster.docker(
    n1,
    'events',
    '--since=1',
    `--until=${Date.now() / 1000}`,
    '--filter=event=recover',
  )
  t.match(events, /volume recover keep_data \(copy.age=\d+s/)
  await lab.swarmctl('swarm update --label-rm io.swarmctl.volumes.wait')
  await n3.boot()
  const lost = await lab.volume(/^keep_data\.lost-/)
  t.equal(await inVolume(n3, 'cat late', lost.Name), 'late\n')
  await lab.volume(NAME, ({ Copies }) => Copies[0]?.Node === 'n3')
})

soakTest('a backup of a volume in use is restored whole, and a damaged one changes nothing', async (t) => {
  const before = await inVolume(n2, DESCRIBE)
  writeFileSync(`${archive}.other`, 'other')
  symlinkSync(`${archive}.other`, `${archive}.partial`)
  await lab.swarmctl(`volume backup --output ${archive} ${NAME}`)
  t.equal(statSync(`${archive}.other`).size, 'other'.length, 'the data does not follow a link')
  t.equal(statSync(archive).mode & 0o777, 0o600)
  const bytes = readFileSync(archive)
  t.match(await lab.refusal(`volume restore ${NAME}`, bytes), /the container keep\.1\.\w+ writes to the volume/)
  await lab.swarmctl(`volume restore --input ${archive} n3/keep_other`)
  t.equal(await inVolume(n3, DESCRIBE, 'keep_other'), before)
  for (const damaged of [
    bytes.subarray(0, 1536),
    bytes.subarray(0, 2_000_000),
    gzipSync(bytes).subarray(0, 100_000),
    Buffer.from('text'),
  ]) {
    t.match(await lab.refusal('volume restore keep_other', damaged), 'cannot read the archive')
  }
  t.equal(await inVolume(n3, DESCRIBE, 'keep_other'), before)
  const again = await n1.swarmctl(['volume', 'restore', 'keep_other'], { input: gzipSync(bytes) })
  t.match(again.stdout, /Its previous data is kept as keep_other\.replaced-/)
})

soakTest('a restore refuses a running reader, and restores in one second each name their own kept data', async (t) => {
  const reader = [
    'run',
    '-d',
    '--pull=never',
    '--volume',
    'keep_other:/data:ro',
    '--name',
    'reader',
    'busybox',
    'sleep',
    '600',
  ]
  await n3.docker(reader)
  t.match(
    await lab.refusal('volume restore keep_other', readFileSync(archive)),
    'the container reader reads the volume',
  )
  await n3.docker(['rm', '--force', 'reader'])
  const said = await Promise.all([1, 2, 3, 4].map(() => lab.swarmctl(`volume restore --input ${archive} keep_other`)))
  t.equal(new Set(said).size, said.length)
})

soakTest("an archive unpacks with BusyBox's tar, and only a sparse one leaves the holes out", async (t) => {
  const files = 'find . -type f -exec cksum {} + | sort | cat -v'
  await n3.docker(['volume', 'create', 'keep_unpacked'])
  await lab.swarmctl(`volume backup --output ${archive} keep_other`)
  const before = await inVolume(n3, files, 'keep_other')
  t.equal(await inVolume(n3, `busybox tar -xf ${archive} && ${files}`, 'keep_unpacked'), before)
  t.ok(512 * statSync(archive).blocks < 4_000_000, 'the file has the holes itself')
  await lab.swarmctl(`volume backup --sparse --output ${archive} keep_other`)
  t.ok(statSync(archive).size < 4_000_000)
  await lab.swarmctl(`volume restore --input ${archive} n3/keep_unpacked`)
  t.equal(await inVolume(n3, DESCRIBE, 'keep_unpacked'), await inVolume(n3, DESCRIBE, 'keep_other'))
})

soakTest('an archive with a folder around the data needs a flag', async (t) => {
  const before = await inVolume(n3, DESCRIBE, 'keep_other')
  const flags = "--format=posix --sparse --acls --xattrs --xattrs-include='*' --transform 's,^.,./backup/data,S'"
  await inVolume(n3, `tar -czf ${archive} ${flags} .`, 'keep_other')
  const refusal = await lab.refusal('volume restore keep_other', readFileSync(archive))
  t.match(refusal, /only the folder "backup\/data".*--strip-components=2.*--keep-folder/)
  t.equal(await inVolume(n3, DESCRIBE, 'keep_other'), before)
  t.match(await lab.refusal('volume restore --strip-components=1 keep_other', readFileSync(archive)), 'components=2')
  const kept = await n1.swarmctl(['volume', 'restore', '--keep-folder', '--input', archive, 'keep_other'])
  t.match(kept.stderr, /^WARNING: keep_other now has none of the names .* keep_other\.replaced-/)
  t.equal(await inVolume(n3, 'ls', 'keep_other'), 'backup\n')
  await lab.swarmctl(`volume restore --strip-components=2 --input ${archive} keep_other`)
  t.equal(await inVolume(n3, DESCRIBE, 'keep_other'), before)
})

soakTest('a backup needs no flag, whatever the volume holds by now', async (t) => {
  for (const [then, now] of [
    ['mkdir pg; touch pg/base', 'mv pg/base .; rmdir pg'],
    ['true', 'touch base'],
  ]) {
    const before = await inVolume(n3, `rm -rf ./*; ${then}; find .`, 'keep_unpacked')
    await lab.swarmctl(`volume backup --output ${archive} keep_unpacked`)
    await inVolume(n3, now!, 'keep_unpacked')
    await lab.swarmctl(`volume restore --input ${archive} keep_unpacked`)
    t.equal(await inVolume(n3, 'find .', 'keep_unpacked'), before)
  }
})

soakTest('the root keeps its owner and mode unless the archive has an entry for it', async (t) => {
  for (const [members, flags, root] of [
    ['*', '--keep-folder', '1000:1001 2770'],
    ['pg/*', '--strip-components=1 --keep-folder', '1000:1001 2770'],
    ['pg', '--strip-components=1 --keep-folder', '70:70 700'],
  ]) {
    const fill = 'rm -rf ./*; install -d -o 70 -g 70 -m 700 pg; touch pg/base; chown 1000:1001 .; chmod 2770 .'
    await inVolume(n3, `chmod g-s .; ${fill}; tar -cf ${archive} ${members}`, 'keep_unpacked')
    await lab.swarmctl(`volume restore ${flags} --input ${archive} keep_unpacked`)
    t.equal(await inVolume(n3, "stat -c '%u:%g %a' .", 'keep_unpacked'), `${root}\n`, members!)
  }
})

soakTest('a volume that was removed by hand is not replaced by an empty one', async (t) => {
  const before = await inVolume(n2, DESCRIBE)
  await lab.swarmctl('service scale --detach keep=0')
  await lab.until('the volume is removed', async () => (await n2.docker(['volume', 'rm', NAME])).code === 0)
  await lab.swarmctl('service scale --detach keep=1')
  await lab.task('keep', ({ Status }) =>
    Status.Err?.startsWith('waiting for the volume keep_data, which was removed from node n2'),
  )
  t.match(await lab.refusal('volume check'), 'volume n2/keep_data: it was removed from its node')
  await lab.swarmctl(`volume move --from-copy ${NAME} n3`)
  await lab.runningOn('keep', n3)
  t.equal(await inVolume(n3, DESCRIBE), before)
})

soakTest('kept data becomes the volume again, and what it replaces is kept in turn', async (t) => {
  const lost = await lab.volume(/^keep_data\.lost-/, ({ Node }) => Node === 'n3')
  t.match(await lab.refusal(`volume use ${lost.Name}`), 'the service keep runs on n3/keep_data: scale it to 0 first')
  await lab.swarmctl('service scale keep=0')
  t.equal((await n3.docker(['ps', '--quiet', '--filter', `volume=${NAME}`])).stdout, '', 'the scale awaits the stop')
  await inVolume(n3, 'echo later >later')
  t.match(await lab.swarmctl(`volume use ${lost.Name}`), 'Tasks now use n3/keep_data.')
  await lab.swarmctl('service scale --detach keep=1')
  await lab.runningOn('keep', n3)
  t.equal(await inVolume(n3, 'cat late; ls later || true'), 'late\n')
})

soakTest('prune spares writes that nothing else has', async (t) => {
  await lab.volume(NAME, ({ Copies }) => Copies[0]?.Node === 'n2')
  await cluster.reset('keep')
  await lab.swarmctl(`volume rm ${NAME} keep_other`)
  const lost = await lab.volume(/^keep_data\.replaced-/, ({ Node }) => Node === 'n3')
  const pruned = await n1.swarmctl(['volume', 'prune', '--force'])
  t.match(pruned.stderr, new RegExp(`may have writes that no other volume has.*\n(.*\n)*n3/${lost.Name}\n`))
  await n3.docker(['volume', 'prune', '--force'])
  t.equal(
    await inVolume(n3, 'cat later', lost.Name),
    'later\n',
    "neither our prune nor the engine's deletes the last writes",
  )
  t.match(await lab.refusal(`volume rm ${lost.Name}`), 'it may have writes that no reachable volume has')
})

t.test('rm leaves nothing on the nodes', async (t) => {
  await cluster.reset('keep')
  const left = await lab.swarmctl('volume ls --quiet --filter name=keep')
  await lab.swarmctl('volume rm --force', ...left.trim().split('\n'))
  for (const host of [n2, n3])
    t.equal(await shell(host, `cd ${host.paths.engineData}; find volumes swarmd-volumes -name big`), '')
})

quickTest('a repository brings back what a service has destroyed', async (t) => {
  const at = (name: string): string => join(n1.paths.dir, `notes-${name}`)
  const [key, wrong, repository] = [at('key'), at('wrong'), at('repository')]
  rmSync(repository, { recursive: true, force: true })
  writeFileSync(key, '\ufeffgrüner Tee \r\n')
  writeFileSync(wrong, 'other\n')
  const flags = '--no-resolve-image --init --restart-delay 10ms --label io.swarmctl.pull-policy=never'
  await lab.swarmctl(
    `service create --detach --name notes ${flags} --constraint node.hostname==n2 --mount src=notes,dst=/data busybox sleep 1d`,
  )
  t.match(await lab.swarmctl(`backup init ${repository} --password-file ${key}`), 'Created the repository')
  await lab.runningOn('notes', n2)
  await lab.swarmctl('exec notes.1 -- sh -c', 'echo yesterday >/data/note')
  t.match(await lab.swarmctl('backup run'), /^n2\/notes: snapshot \w{8}, .*\nThe backup is complete\.\n$/ms)
  await lab.swarmctl('exec notes.1 -- rm /data/note')
  const [refused, dumped] = await Promise.all([
    lab.refusal(`backup init ${repository} --password-file ${wrong}`),
    shell(n1, `restic --no-cache --no-lock -r ${repository} -p ${key} dump --host notes latest /data/note`),
    lab.swarmctl('backup restore notes'),
  ])
  t.match(refused, /password/)
  t.equal(dumped, 'yesterday\n', 'plain restic takes the same password file')
  await lab.runningOn('notes', n2)
  t.equal(await lab.swarmctl('exec notes.1 -- cat /data/note'), 'yesterday\n')
  await lab.swarmctl('backup off')
  t.equal(await shell(n2, `find ${n2.paths.engineData}/swarmd-volumes -name note`), '')
  await cluster.reset('notes')
  await lab.swarmctl(
    'volume rm --force',
    ...(await lab.swarmctl('volume ls -q --filter name=notes')).trim().split('\n'),
  )
})

t.test('up --data-from starts a copy on the data that a project has on another node', async (t) => {
  const user = new ComposeInstallation(t, 'origin', n1, n1)
  t.teardown(() => user.attempt('swarmctl down; swarmctl volume rm -f origin_dir-data'))
  user.write({
    'data/row': 'in the checkout\n',
    'compose.yaml': `services:
  db: {image: busybox, pull_policy: never, init: true, command: sleep 9999, volumes: [./data:/data],
    deploy: {update_config: {monitor: 100ms}, placement: {constraints: [node.hostname==$NODE]}}}`,
  })
  const exec = (project: string, script: string): Promise<string> =>
    user.type(`swarmctl exec ${project}_db -- sh -c '${script}' </dev/null`)
  for (const node of ['n1', 'n3']) await lab.swarmctl(`node update --availability active ${node}`)
  await user.type('NODE=n1 swarmctl up')
  await exec('origin', 'echo live >/data/row')
  t.match(
    await user.type('NODE=n3 swarmctl up -p twin --data-from origin'),
    /origin_dir-data on n1 +twin_dir-data on n3/,
  )
  t.equal(await exec('twin', 'cat /data/row; echo test >/data/row'), 'live')
  t.equal(await exec('origin', 'cat /data/row'), 'live')
  t.notMatch(await user.type('swarmctl down -p twin --volumes >/dev/null; swarmctl volume ls -q'), 'twin')
})
