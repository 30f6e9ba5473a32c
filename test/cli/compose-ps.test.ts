// What `compose ps` says about health, and which services it lists.

import t from 'tap'
import type { TaskStatus } from '../../src/api/objects.ts'
import { aTask, statusOf } from '../support/objects.ts'
import { project } from './up-project.ts'

const IDLE = 'image: app, deploy: {replicas: 0}'

async function shop(test: Pick<typeof t, 'teardown'>) {
  const made = await project(test, { 'compose.yaml': `services: {app: {${IDLE}}, extra: {${IDLE}}}` })
  await made.up()
  const add = (name: string, slot: number, status: TaskStatus): void => {
    const { id, spec } = made.store.byName('service', `myshop_${name}`)!
    const object = aTask(`${name}${slot}`, id, { serviceLabels: spec.Labels ?? {}, slot, status })
    made.cluster.apply([{ kind: 'create', object }])
  }
  return { ...made, add }
}

t.test('ps shows the health of a check that the file does not name', async (t) => {
  const { add, run } = await shop(t)
  const ofOlderWorker = statusOf('running', { imageIntervalMs: 1_000 })
  const statuses = [
    statusOf('starting', { health: 'starting' }),
    statusOf('starting', { health: 'unhealthy' }),
    statusOf('running', { health: 'healthy' }),
    statusOf('running'),
    ofOlderWorker,
  ]
  for (const [at, status] of statuses.entries()) add('app', at + 1, status)
  const { stdout } = await run('compose', 'ps', '--format', 'json')
  const rows = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as { Health: string; Status: string })
  t.strictSame(
    rows.map(({ Health, Status }) => [Health, /\(.*/.exec(Status)?.[0]]),
    [
      ['starting', '(health: starting)'],
      ['unhealthy', '(unhealthy)'],
      ['healthy', '(healthy)'],
      ['', undefined],
      ['healthy', '(healthy)'],
    ],
  )
})

t.test('ps lists a service that the file no longer has, unless --orphans=false', async (t) => {
  const { add, run, write } = await shop(t)
  for (const name of ['app', 'extra']) add(name, 1, statusOf('running'))
  write({ 'compose.yaml': `services: {app: {${IDLE}}}` })
  t.match(await run('compose', 'ps', '--services'), { stdout: /^app\nextra\n$/ })
  t.match(await run('compose', 'ps', '--services', '--orphans=false'), { stdout: /^app\n$/ })
})

t.test('a task that could not start has no exit code 0', async (t) => {
  const { add, run } = await shop(t)
  add('app', 1, statusOf('rejected'))
  t.match(await run('compose', 'ps', '-a', '--format', '{{.State}} {{.ExitCode}}'), { stdout: /^exited 128\n$/ })
})
