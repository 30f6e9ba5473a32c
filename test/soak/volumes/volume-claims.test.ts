// Ordinary commands and power cuts on real engines: a slot keeps its data, readers follow the writer, and writers do not overlap.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { QUICK, RowsService } from '../../e2e/support/rows-service.ts'
import { shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'

const cluster = await ownCluster(t, { workers: 2 })
t.setTimeout(3_600_000)
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(cluster)

/** Logs its start and its end, and takes five seconds to stop. */
const SLOW_WRITER =
  "echo start >>/data/log; trap 'sleep 5; echo end >>/data/log; exit' TERM; while :; do sleep 0.2; done"

async function deploy(services: object, ...flags: readonly string[]): Promise<void> {
  const file = join(n1.paths.dir, 'stack.yml')
  writeFileSync(file, JSON.stringify({ services, volumes: { data: {} } }))
  await lab.swarmctl(`stack deploy --detach --resolve-image never -c ${file}`, ...flags, 'app')
}

function onWorker(command: string, mount: string): object {
  const deploy = { placement: { constraints: ['node.role==worker'] }, labels: { 'io.swarmctl.pull-policy': 'never' } }
  return { image: 'busybox', command: ['sh', '-c', command], volumes: [mount], deploy }
}

async function holderOf(name: string): Promise<LabHost> {
  return cluster.lab.host((await lab.volume(name, ({ Slots }) => Slots.length > 0)).Node)
}

t.test('a scale up and down, with the holder off or on, keeps the data and leaves it movable', async (t) => {
  t.setTimeout(900_000)
  const db = await new RowsService(lab, 'scaled').create(n2, 'copies=1', 'volumes.wait=never')
  await db.write(100)
  await n2.powerOff()
  await db.waitsFor(/^waiting for node n2/)
  await lab.swarmctl('service scale --detach scaled=2')
  await lab.runningOn('scaled', n3)
  await lab.swarmctl('service scale --detach scaled=1')
  await n2.boot()
  t.equal(await db.rowsOn(n2), 101)
  await lab.volume('scaled', ({ Node, State }) => Node === 'n3' && State === 'idle')
  await lab.swarmctl('volume move n2/scaled n3')
  t.equal(await db.rowsOn(n3), 101)
  await cluster.reset('scaled')
})

t.test('after one power cut for all, the holder has the whole wait to return', async (t) => {
  t.setTimeout(900_000)
  const db = await new RowsService(lab, 'rack').create(n2, 'copies=1', 'volumes.wait=40s')
  await db.copyTo(n3)
  await db.write(100)
  await Promise.all([n2.powerOff(), n3.powerOff()])
  const downMs = Date.parse((await lab.volume('rack', ({ State }) => State === 'unreachable')).UsedAt)
  await lab.until('the wait would be over', async () => Date.now() > downMs + 41_000)
  await n3.boot()
  await db.waitsFor(/a copy of \S+ takes over at/)
  await n2.boot()
  t.equal(await db.rowsOn(n2), 101)
  await cluster.reset('rack')
})

t.test('a reader runs where its writer does, also after a power cut and a move', async (t) => {
  t.setTimeout(900_000)
  const web = onWorker('exec pause', 'data:/data:ro')
  await deploy({ web, writer: onWorker('echo site >>/data/index; exec pause', 'data:/data') })
  const [first] = [await holderOf('app_data')]
  const second = first === n2 ? n3 : n2
  const readOn = async (host: LabHost): Promise<string> => {
    await lab.runningOn('app_writer', host)
    await lab.runningOn('app_web', host)
    return lab.swarmctl('exec app_web.1 -- head -1 /data/index')
  }
  t.equal(await readOn(first), 'site\n')
  await first.powerOff()
  await lab.task('app_web', ({ Status }) => Status.Err?.startsWith(`waiting for node ${first.name}`))
  await first.boot()
  t.equal(await readOn(first), 'site\n')
  await lab.swarmctl(`volume move app_data ${second.name}`)
  t.equal(await readOn(second), 'site\n')
  await lab.swarmctl('stack rm --volumes app')
})

t.test('no writer starts before the last one has ended, after a scale to 0 and after a rename', async (t) => {
  t.setTimeout(900_000)
  const db = { ...onWorker(SLOW_WRITER, 'data:/data'), stop_grace_period: '30s' }
  await deploy({ db })
  const host = await holderOf('app_data')
  const log = (): Promise<string> => shell(host, `cat ${volumeDirectory(host, 'app_data')}/log || true`)
  const starts = (count: number) =>
    lab.until(`${count} starts`, async () => (await log()).split('start').length > count)
  await starts(1)
  await lab.swarmctl('service scale --detach app_db=0')
  await lab.swarmctl('service scale --detach app_db=1')
  await starts(2)
  await deploy({ renamed: db }, '--prune')
  await starts(3)
  t.equal(await log(), 'start\nend\nstart\nend\nstart\n')
  await lab.swarmctl(`service create --detach --name heir ${QUICK} --replicas 0 --mount=src=app_data,dst=/data busybox`)
  const refusal = await n1.swarmctl(['stack', 'rm', '--volumes', 'app'])
  t.match(refusal, { code: 1, stderr: /data of the service heir/ })
  t.match(await log(), /^start\n/, 'the data is still there')
  await lab.swarmctl('service rm heir')
  await lab.swarmctl('stack rm --volumes app')
})

t.test('`stack rm --volumes` names what it leaves, and deletes the copies of a volume that is gone', async (t) => {
  t.setTimeout(900_000)
  const command = 'date >>/data/log; trap exit TERM; sleep 9999 & wait'
  const db = { ...onWorker(command, 'data:/data'), deploy: { placement: { constraints: ['node.hostname==n2'] } } }
  const remove = () => n1.swarmctl(['stack', 'rm', '--volumes', 'app'])
  await deploy({ db })
  await lab.runningOn('app_db', n2)
  await lab.swarmctl('stack rm --detach=false app')
  const flags = `--name agent ${QUICK} --mode global --constraint node.hostname==n2 --mount=src=app_data,dst=/data`
  await lab.swarmctl(`service create --quiet ${flags} busybox sh -c`, command)
  await lab.swarmctl('service rm agent')
  t.match(await remove(), { code: 1, stderr: /data of the service agent/ }, 'a global service has written last')

  await deploy({ db })
  await lab.runningOn('app_db', n2)
  await lab.swarmctl('volume copy app_data n3')
  await lab.swarmctl('stack rm --detach=false app')
  await n2.powerOff()
  await lab.volume('app_data', ({ State }) => State === 'unreachable')
  t.match(await remove(), { code: 1, stderr: /app_data on n2: its node is down/ })

  await n2.boot()
  await lab.volume('app_data', ({ State }) => State !== 'unreachable')
  await n2.docker(['container', 'prune', '--force'])
  await n2.docker(['volume', 'rm', 'app_data'])
  t.match(await remove(), { code: 0, stdout: /Removing volume app_data on n2/ })
  t.notMatch(await lab.swarmctl('volume ls'), /app_data/)
})

t.test('start-first warns, and the label for one writer overrules it', async (t) => {
  t.setTimeout(900_000)
  const create = (name: string, label: string) =>
    n1.swarmctl([
      ...`service create --quiet --name ${name} ${QUICK} --update-order start-first --constraint node.hostname==n2`.split(
        ' ',
      ),
      ...[`--mount=src=${name},dst=/data${label}`, 'busybox', 'sh', '-c', SLOW_WRITER],
    ])
  const logAfterUpdate = async (name: string): Promise<string> => {
    await lab.swarmctl(`service update --quiet --force ${name}`)
    return shell(n2, `head -3 ${volumeDirectory(n2, name)}/log`)
  }
  t.match((await create('first-any', '')).stderr, /write to the volume first-any at the same time/)
  t.match(await logAfterUpdate('first-any'), /^start\nstart\n/)
  t.notMatch((await create('first-one', ',volume-label=io.swarmctl.writers=1')).stderr, /at the same time/)
  t.equal(await logAfterUpdate('first-one'), 'start\nend\nstart\n')
  await cluster.reset('first-')
})

t.test('a fenced holder that is cut off has stopped when its copy runs', async (t) => {
  t.setTimeout(900_000)
  const db = await new RowsService(lab, 'fenced').create(n2, 'copies=1', 'volumes.wait=15s', 'fence=true')
  await db.copyTo(n3)
  await cluster.lab.cut(n2.name)
  t.equal(await db.rowsOn(n3), 1)
  t.equal((await n2.docker(['ps', '-q', '--filter=name=fenced'])).stdout, '')
  await cluster.lab.heal()
  await cluster.reset('fenced')
})

t.test(
  'a file that outgrows the pause is predicted and raises an alarm, and its old copy does not take over',
  async (t) => {
    t.setTimeout(900_000)
    // The limit comes only with the large file, so that a busy machine cannot fail a copy before it.
    const labels = ['copies=1', 'copy-every=1s', 'copy-max-age=10s', 'volumes.wait=1s']
    const db = await new RowsService(lab, 'grown').create(n2, ...labels, 'copy-max-pause=1h')
    await lab.volume('grown', ({ Copies }) => Copies.length > 0)
    const data = volumeDirectory(n2, 'grown')
    await shell(n2, `head -c 250M /dev/zero | tr '\\0' x >${data}/../big; mv ${data}/../big ${data}`)
    const grow = "sh -c 'while :; do echo >>/data/big; usleep 100000; done'"
    const mount = db.mount(...labels, 'copy-max-pause=100ms')
    await lab.swarmctl(`service update --quiet --no-resolve-image --mount-add ${mount} grown --args`, grow)
    const failed = await lab.volume('grown', ({ Problem }) => Problem?.Message.includes('pause of more than 0.1s'))
    const check = await lab.until('the copy is outdated', async () => {
      const result = await n1.swarmctl(['volume', 'check'])
      return result.stderr.includes('would not take over by itself') && result
    })
    t.match(check, { code: 1, stdout: /n2\/grown +\d+(\.\d)?s +0\.1s/, stderr: /will probably need a longer pause/ })
    t.equal((await lab.volume('grown')).Problem?.At, failed.Problem?.At, 'no further attempt has paused the service')
    await n2.powerOff()
    await db.waitsFor(/no copy of \S+ takes over by itself: the copy is older than io.swarmctl.copy-max-age allows/)
    await n2.boot()
    t.equal(await db.rowsOn(n2), 1)
    await cluster.reset('grown')
    await lab.swarmctl('volume rm grown')
  },
)
