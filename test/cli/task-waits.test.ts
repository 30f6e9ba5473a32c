// What the commands say about a task that is held back.

import t, { type Test } from 'tap'
import type { TaskWait } from '../../src/api/observe/task-wait.ts'
import { waitLine } from '../../src/api/observe/task-wait.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const CREATE = 'service create -q --no-resolve-image --name worker --stop-grace-period 10m listens-0:stop-25000'
const UPDATE = 'service update --no-resolve-image --force worker'
const OLD_TASK = 'waiting for the old task \\w{12} to finish and stop'

t.test('an old task that finishes its job is shown as that, without an alarm or advice to roll back', async (t) => {
  const served = await ServedCluster.start(t)
  const type = (line: string) => served.swarmctl(line.split(' '))
  await type(CREATE)
  await type(`${UPDATE} -d`)
  await served.pass(2_000)
  t.notMatch((await type('service ps worker')).stdout, 'waiting', 'an ordinary stop looks as in Docker')
  await served.pass(8_000)
  t.match((await type('service ps worker')).stdout, new RegExp(`Ready .* "${OLD_TASK} \\(10 minutes at most\\)"`))
  t.equal((await type('service ps worker --format {{.Error}}')).stdout.trim(), '', 'a wait is no error')
  for (const name of ['worker', 'worker.1'])
    t.match((await type(`why ${name}`)).stdout, new RegExp(`is ${OLD_TASK}\\n[^]*\\(9 minutes from now\\)`))
  t.match(await type('status'), {
    exitCode: 0,
    stdout: new RegExp(`^No problems\\..* 0/1\\.\\nworker\\.1: ${OLD_TASK} \\(10 minutes at most\\)\\n`),
  })
  await served.pass(60_000)
  t.notMatch((await type('status')).stdout, 'waiting')

  const { exitCode, stdout, stderr } = await type(`${UPDATE} --image ok:start-3000`)
  t.equal(exitCode, 0)
  t.equal(stdout.match(new RegExp(`new task: ${OLD_TASK} \\(until \\S+ at the latest\\)`, 'g'))?.length, 1)
  t.match(stderr, new RegExp(`^Still waiting: worker is ${OLD_TASK} \\(until \\S+ at the latest\\)\\.\\n$`))
})

t.test('a server whose old task is slow to stop is down, and a timeout advises no rollback', async (t) => {
  const served = await ServedCluster.start(t)
  const deploy = (version: number, ...flags: string[]) =>
    served.swarmctl(['stack', 'deploy', '--resolve-image=never', ...flags, '-c', '-', 'shop'], {
      stdin: `services: {web: {image: "ok:stop-90000", environment: [V=${version}], stop_grace_period: 10m, ports: [{target: 80, published: 80, mode: host}]}}`,
    })
  await deploy(1)
  const { exitCode, stdout, stderr } = await deploy(2, '--timeout=20s')
  t.equal(exitCode, 1)
  t.match(stdout, new RegExp(`shop_web: 0 out of 1 tasks - ${OLD_TASK}`))
  t.match(stderr, /shop_web is down\. To see what it waits for: swarmctl why shop_web\n/)
  t.notMatch(stderr, 'rollback')
})

t.test('so is a server without a published port', async (t) => {
  const served = await ServedCluster.start(t)
  await served.swarmctl(CREATE.replace('listens-0', 'ok').split(' '))
  const { stderr } = await served.swarmctl(`${UPDATE} --image ok:start-3000`.split(' '))
  t.match(stderr, 'worker is down.')
})

/** A cluster whose volumes stay with their replicas, and a function that runs a command in it. */
async function withVolumes(t: Test) {
  const served = await ServedCluster.start(t)
  const type = (line: string) => served.swarmctl(line.split(' '))
  const create = (name: string, rest: string) =>
    type(`service create --no-resolve-image -l io.swarmctl.volumes=stay --name ${name} ${rest}`)
  return { served, type, create }
}

t.test('the latest end is the kill of the old task, whatever follows; only then it is the later limit', async (t) => {
  const { served, type, create } = await withVolumes(t)
  const secondsLeft = async (): Promise<number> =>
    Number(/\((\d+) seconds at most/.exec((await type('service ps worker')).stdout)?.[1])
  await create('worker', '--stop-grace-period 45s ok:stop-500000')
  await type(`${UPDATE} -d`)
  await served.pass(10_500)
  t.equal(await secondsLeft(), 37)
  await type('service rollback -d worker')
  await served.pass(10_000)
  t.equal(await secondsLeft(), 27)
  await served.pass(30_000)
  t.match((await type('service ps worker')).stdout, '(2 minutes at most)')
})

t.test('a scale does not move the latest end of an old writer', async (t) => {
  const { served, type, create } = await withVolumes(t)
  await create('worker', '--mount src=up,dst=/up --stop-grace-period 45s ok:stop-500000')
  await type(`${UPDATE} -d`)
  await served.pass(20_500)
  await type('service scale -d worker=0')
  await type('service scale -d worker=1')
  await served.pass(10_000)
  t.match((await type('service ps worker')).stdout, '(17 seconds at most)')
})

t.test('a command waits for the old writer as long as that may stop, and advises nothing', async (t) => {
  const { served, type, create } = await withVolumes(t)
  await create('worker', '--mount src=up,dst=/up --stop-grace-period 10m ok:stop-80000')
  await type('service rm worker')
  await create('worker', '-d --mount src=up,dst=/up ok')
  await served.pass(6_000)
  for (const name of ['worker', 'worker.1']) {
    const { stdout } = await type(`why ${name}`)
    t.match(stdout, 'is waiting for the old task worker.1 to stop writing to up')
    t.notMatch(stdout, /volume move|anywhere/)
  }
  const stdin = `{services: {web: {image: ok, volumes: ["up:/up"], deploy: {labels: [io.swarmctl.volumes=stay]}}}, volumes: {up: {name: up}}}`
  const ran = await served.swarmctl(['stack', 'deploy', '--resolve-image=never', '-c', '-', 'shop'], { stdin })
  t.match(ran, { exitCode: 0, stdout: 'waiting for task worker.1 to stop writing to up' })
  t.notMatch(ran.stdout + ran.stderr, /volume move|anywhere/)
})

t.test('`status` names the label that keeps an update from a shared volume', async (t) => {
  const { served, type, create } = await withVolumes(t)
  for (const name of ['web', 'worker']) await create(name, '--mount src=up,dst=/up ok')
  await type('service update -d --label-add io.swarmctl.writers=1 --force web')
  await served.pass(120_000)
  const { stdout } = await type('status')
  t.match(
    stdout.replace(/\s+/g, ' '),
    /task worker\.1, which keeps running .* Remove the label io\.swarmctl\.writers=1/,
  )
  t.notMatch(stdout, /Make room|volume move/)
})

t.test('a wait for a service says if that has 0 replicas', async (t) => {
  const { served, type, create } = await withVolumes(t)
  await create('db', '-d --replicas 0 ok:start-60000')
  await create('web', '-d -l io.swarmctl.depends-on=db:healthy ok')
  await served.pass(6_000)
  for (const line of ['service ps web', 'why web', 'status'])
    t.match((await type(line)).stdout, 'waiting for service db to be healthy, but it has 0 replicas')
  await type('service scale -d db=1')
  await served.pass(1_000)
  t.notMatch((await type('why web')).stdout, '0 replicas')
})

t.test('while a release waits for a crashing service, the command advises no new deployment', async (t) => {
  const served = await ServedCluster.start(t)
  const stdin = 'services: {api: {image: "ok:crash-8000"}, db: {image: "ok:start-12000"}}'
  const words = ['stack', 'deploy', '--resolve-image=never', '-c', '-', 'shop']
  const { stdout, stderr } = await served.swarmctl(words, { stdin, isTTY: true })
  t.match(stdout, 'Still waiting')
  t.notMatch(stdout, 'Correct the cause')
  t.match(stderr, 'Correct the cause')
})

t.test('a reason that only a newer manager knows is left out', async (t) => {
  t.equal(waitLine({ For: 'constructor', Until: '2026-01-01T00:00:00Z' } as unknown as TaskWait), '')
})

t.test('`status` and `why` indent each way back to a lost volume', async (t) => {
  const { served, type, create } = await withVolumes(t)
  await create('db', '--mount src=data,dst=/d ok')
  const { nodeId } = served.cluster.store.volumesNamed('data')[0]!
  await served.cluster.takeDown(nodeId)
  await served.pass(60_000)
  const ways = (indent: number): RegExp =>
    new RegExp(`\\n {${indent}}if node \\S+ comes back.*\\n {${indent}}\`swarmctl volume rm --force .*\\n`)
  t.match((await type('status')).stdout, ways(12))
  t.match((await type('why db')).stdout, ways(4))
  t.match((await type(`why --type node ${nodeId}`)).stdout, ways(4))
})
