// Copies that go wrong on real engines, the example stack, and old data that a resumed task has written to.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { mustDocker } from '../../e2e/support/registry.ts'
import { QUICK, RowsService } from '../../e2e/support/rows-service.ts'
import { shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { ownCluster } from '../support/own-lab.ts'

const cluster = await ownCluster(t, { workers: 2 })
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(cluster)

const isPaused = async (): Promise<boolean> => (await n2.docker(['ps', '-q', '--filter=status=paused'])).stdout !== ''
const mount = (maxPause: string): string => `src=busy,dst=/data,volume-label=io.swarmctl.copy-max-pause=${maxPause}`

t.test('a pause ends at its limit and after a crash of swarmd, and the last whole copy stays', async (t) => {
  t.setTimeout(1_200_000)
  // A requested copy fails once its node counts as down, and the new swarmd may start slowly.
  await lab.swarmctl('swarm update --dispatcher-heartbeat 2m')
  t.teardown(() => lab.swarmctl('swarm update --dispatcher-heartbeat 5s'))
  const flags = `--name busy --no-resolve-image -l io.swarmctl.pull-policy=never --init --constraint node.hostname==n2 --health-cmd true --health-interval 5s --mount ${mount('5m')}`
  await lab.swarmctl(
    `service create --quiet ${flags} busybox sh -c`,
    'while :; do echo >>/data/big; usleep 100000; done',
  )
  // rsync compares a file that has two names, so the pause is long.
  await shell(n2, `cd ${volumeDirectory(n2, 'busy')}; head -c 300M /dev/urandom >>big; ln big second`)
  const task = await lab.runningOn('busy', n2)
  await lab.swarmctl('volume copy --detach busy n3')
  await lab.until('the container is paused', isPaused)
  await n2.killSwarmd()
  await lab.until('the container runs without swarmd', async () => !(await isPaused()))
  await n2.startSwarmd()
  const { ID, Copies } = await lab.volume('busy', (volume) => volume.Copies.length === 1)
  t.equal(await isPaused(), false)
  t.equal((await lab.runningOn('busy', n2)).ID, task.ID, 'the task was not taken for unhealthy')

  const checksum = `cksum ${n3.paths.engineData}/swarmd-volumes/1/copies/${ID}/[0-9]*/data/big`
  const before = await shell(n3, checksum)
  await lab.swarmctl(`service update --quiet --mount-add ${mount('100ms')} busy`)
  t.match(await lab.refusal('volume copy busy'), /pause of more than 0.1s: raise .*io.swarmctl.copy-max-pause/)
  t.match(await lab.refusal('volume backup busy'), /pause of more than 0.1s/)
  t.equal(await isPaused(), false)
  t.same((await lab.volume('busy')).Copies, Copies)
  t.equal(await shell(n3, checksum), before)
  await cluster.reset('busy')
})

t.test('copies and backups have the large and small files of two volumes from one moment', async (t) => {
  t.setTimeout(1_200_000)
  const places = ['/one/large seek=0', '/two/large seek=4000000', '/one/small seek=0', '/one/large seek=4000000']
  const writes = places.map((place) => `printf %8d $i | dd bs=8 conv=notrunc of=${place} 2>/dev/null`).join('; ')
  const mounts = '--mount src=one,dst=/one --mount src=two,dst=/two'
  await lab.swarmctl(
    `service create --quiet --name counter --no-resolve-image -l io.swarmctl.pull-policy=never --init --constraint node.hostname==n2 ${mounts} busybox sh -c`,
    `head -c 32000000 /dev/urandom >/one/large; i=0; while i=$((i + 1)); do ${writes}; done`,
  )
  await lab.until('it counts', async () => (await shell(n2, `ls ${volumeDirectory(n2, 'one')}`)).includes('small'))
  const inOrder = async (host: LabHost, ...reads: string[]): Promise<void> => {
    const counts = (await shell(host, reads.join('; echo; '))).split('\n').map(Number)
    const isOneMoment = counts.every((count, at) => count <= (counts[at - 1] ?? count) && count >= counts[0]! - 1)
    t.ok(isOneMoment && counts[0]! > 0, `${counts}`)
  }
  for (let copy = 0; copy < 2; copy++) {
    await lab.swarmctl('volume copy one n3')
    const filesOf = async (name: string): Promise<string> => {
      const copies = `${n3.paths.engineData}/swarmd-volumes/1/copies/${(await lab.volume(name)).ID}`
      return (await shell(n3, `ls -dv ${copies}/[0-9]*/data | tail -1`)).trim()
    }
    const [one, two] = [await filesOf('one'), await filesOf('two')]
    await inOrder(n3, `head -c 8 ${one}/large`, `tail -c 8 ${two}/large`, `cat ${one}/small`, `tail -c 8 ${one}/large`)
  }
  const archive = join(n1.paths.dir, 'one.tar')
  await lab.swarmctl(`volume backup -o ${archive} one`)
  const [large, small] = [`tar -xOf ${archive} ./large`, `tar -xOf ${archive} ./small`]
  await inOrder(n1, `${large} | head -c 8`, small, `${large} | tail -c 8`)
  await cluster.reset('counter')
})

t.test('a pause that meets the start of a health check ends all the same', async (t) => {
  t.setTimeout(1_200_000)
  const health = '--health-cmd true --health-interval 1ms --health-timeout 5m'
  await lab.swarmctl(
    `service create --quiet --name probed ${QUICK} --constraint node.hostname==n2 ${health} --mount src=probed,dst=/data busybox`,
  )
  const task = await lab.runningOn('probed', n2)
  await shell(n2, `echo row >${volumeDirectory(n2, 'probed')}/rows`)
  const thaws = (): number => readFileSync(n2.paths.swarmdLog, 'utf8').split('thawing it directly').length - 1
  const before = thaws()
  let copies = 0
  for (; copies < 60 && thaws() === before; copies++) await lab.swarmctl('volume copy probed n3')
  t.comment(`${thaws() - before} of ${copies} pauses have blocked the engine`)
  t.equal(await isPaused(), false)
  t.equal((await lab.runningOn('probed', n2)).ID, task.ID)
  t.equal(await lab.swarmctl('exec probed.1 -- cat /data/rows'), 'row\n')
  await cluster.reset('probed')
})

t.test('the files of an emptied volume outlive its next copies, and the service can return to them', async (t) => {
  t.setTimeout(1_200_000)
  const flags = '--name wiped --no-resolve-image -l io.swarmctl.pull-policy=never --init --mount src=wiped,dst=/data'
  await lab.swarmctl(`service create --quiet ${flags} --constraint node.hostname==n2 busybox sleep 1d`)
  const copyAfter = async (script: string): Promise<void> => {
    await lab.swarmctl('exec wiped.1 -- sh -c', script)
    await lab.swarmctl('volume copy wiped n3')
  }
  await lab.swarmctl('service update --quiet --constraint-rm node.hostname==n2 wiped')
  await copyAfter('echo precious >/data/rows')
  for (const script of ['rm /data/rows', 'echo later >/data/new', 'rm /data/new', 'echo last >/data/new'])
    await copyAfter(script)
  await lab.volume('wiped.emptied')
  t.match(await lab.swarmctl('status'), /volume wiped was found empty at .*swarmctl volume use n3\/wiped.emptied/s)
  await lab.swarmctl('volume prune --force')
  await lab.swarmctl('volume use n3/wiped.emptied')
  await lab.runningOn('wiped', n3)
  t.equal(await lab.swarmctl('exec wiped.1 -- sh -c', 'cat /data/*'), 'precious\n')
  await cluster.reset('wiped')
})

t.test('the example stack keeps a copy, and stack rm --volumes removes the copy too', async (t) => {
  t.setTimeout(1_200_000)
  await cluster.lab.loadImages('voting-app')
  for (const host of cluster.lab.hosts) await host.docker(['tag', 'postgres:15-alpine', 'postgres:17'])
  const noPull = 'services: {db: {deploy: {labels: {io.swarmctl.pull-policy: never}}}}'
  const files = [join(projectRoot, 'compose-examples/database.yml'), join(t.testdir({ 'lab.yml': noPull }), 'lab.yml')]
  await lab.swarmctl(`stack deploy --resolve-image never -c ${files.join(' -c ')} shop`)
  const { ID, Copies } = await lab.volume('shop_data', (volume) => volume.Copies.length === 1)
  t.comment(await lab.swarmctl('volume ls'))
  t.comment(await lab.swarmctl('why shop_db'))
  await lab.swarmctl('stack rm --volumes shop')
  t.equal(await lab.swarmctl('volume ls --quiet --filter name=shop'), '')
  const holder = cluster.lab.host(Copies[0]!.Node)
  t.notMatch(await shell(holder, `ls ${holder.paths.engineData}/swarmd-volumes/1/copies`), ID)
})

t.test('status and why name the old data that a resumed task has written to after a restore', async (t) => {
  t.setTimeout(1_200_000)
  const folder = t.testdir({ repository: {} })
  writeFileSync(join(folder, 'password'), 'a password that is long enough')
  await lab.swarmctl('swarm update --label-add io.swarmctl.resume=true')
  const [written, idle] = [new RowsService(lab, 'written'), new RowsService(lab, 'idle')]
  for (const rows of [written, idle]) await rows.create(n2)
  await lab.swarmctl('service update --detach --label-add io.swarmctl.resume=false idle')
  await lab.swarmctl('backup init', join(folder, 'repository'), '--password-file', join(folder, 'password'))
  await lab.swarmctl('backup run')
  await n2.powerOff()
  await lab.until('n2 is down', async () => /n2 +Down/.test(await lab.swarmctl('node ls')))
  for (const { name } of [written, idle]) await lab.swarmctl(`backup restore n2/${name}`)

  await n1.killSwarmd()
  await n2.powerOn()
  await n2.boot()
  const resumed = async (): Promise<string> => (await n2.docker(['ps', '-q', '-f', 'name=written'])).stdout.trim()
  const id = await waitFor('n2 resumes the old task', async () => (await resumed()) || false, 180_000)
  await mustDocker(n2, ['exec', id, 'sh', '-c', 'echo late >>/data/rows'])
  await n1.startSwarmd()

  const said = async (line: string): Promise<string> => (await n1.swarmctl(line.split(' '))).stdout
  const kept = await lab.until('the hint', async () => /n2\/written\.replaced-[\d-]+/.exec(await said('status'))?.[0])
  await lab.volume(/^idle\.replaced-/)
  t.match(await said('status'), 'any later writes are only in n2/idle.replaced-', 'no task has run since the restore')
  t.match(await said('status'), `those writes are only in ${kept}`)
  t.match(await said('why written'), kept)
  t.match(await lab.swarmctl(`volume backup ${kept}`), '1\nlate\n')
  await lab.swarmctl(`volume rm --force ${kept}`)
  t.notMatch(await said('status'), kept)
})
