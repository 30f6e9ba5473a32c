// What the commands say about a task that is held back.

import t from 'tap'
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
  t.match((await type('service ps worker')).stdout, new RegExp(`Ready .* "${OLD_TASK} \\(11 minutes at most\\)"`))
  t.equal((await type('service ps worker --format {{.Error}}')).stdout.trim(), '', 'a wait is no error')
  for (const name of ['worker', 'worker.1'])
    t.match((await type(`why ${name}`)).stdout, new RegExp(`is ${OLD_TASK}\\n[^]*\\(10 minutes from now\\)`))
  t.match(await type('status'), {
    exitCode: 0,
    stdout: new RegExp(`^No problems\\..* 0/1\\.\\nworker\\.1: ${OLD_TASK} \\(11 minutes at most\\)\\n`),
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

t.test('a reason that only a newer manager knows is left out', async (t) => {
  t.equal(waitLine({ For: 'constructor', Until: '2026-01-01T00:00:00Z' } as unknown as TaskWait), '')
})
