// `compose restart -t` and `up -t` on virtual time.

import t from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import type { SmallCluster } from '../manager/support/small-cluster.ts'
import { virtualProject } from './virtual-project.ts'

const db = (more = ''): { readonly db: string } => ({ db: `image: ok, stop_grace_period: 30s, ${more}` })

/** Takes the times of the running tasks that were told to stop since the last call; `own` is the grace period. */
function stops({ events }: SmallCluster): readonly (number | 'own')[] {
  return events.splice(0).flatMap(({ old, new: next }) => {
    if (old?.kind !== 'task' || next?.kind !== 'task' || old.status.state !== 'running') return []
    return old.desiredState === 'running' && next.desiredState !== 'running' ? (next.stopGraceMs ?? 'own') : []
  })
}

t.test(
  'the tasks that a command replaces or scales down get its time, and those of the next command do not',
  async (t) => {
    const { up, compose, cluster } = await virtualProject(t)
    await up(db('scale: 2'))
    const spec = () => cluster.store.byName('service', 'shop_db')!.spec
    const container = spec().TaskTemplate?.ContainerSpec
    const commands = [
      [() => compose('restart', '-t', '120'), [120_000, 120_000]],
      [() => compose('restart'), ['own', 'own']],
      [() => up(db('scale: 2'), '--force-recreate', '-t', '1'), [1_000, 1_000]],
      [() => up(db('scale: 2, user: a'), '-t', '0'), [0, 0]],
      [() => up(db('scale: 1, user: a'), '-t', '90'), [90_000]],
      [() => up(db('scale: 1')), ['own']],
    ] as const
    for (const [command, times] of commands) {
      t.match(await command(), { exitCode: 0 })
      t.strictSame(stops(cluster), times)
    }
    t.strictSame(spec().TaskTemplate?.ContainerSpec, container)
  },
)

t.test('a task that outlasts the command has its own grace period again', async (t) => {
  const { up, cluster } = await virtualProject(t)
  await up(db('scale: 2'))
  await up(db('scale: 1'), '-t', '1')
  await cluster.until(() => cluster.store.byName('service', 'shop_db')?.stopGraceMs === undefined, 'the time ends')
  stops(cluster)
  await cluster.addNode('n2')
  await cluster.setAvailability('n1', 'drain')
  await cluster.clock.advance(30_000)
  t.strictSame(stops(cluster), ['own'])
})

t.test('the time outlasts a leader, and the command waits for a stop that takes it', async (t) => {
  const { up, served, file, cluster } = await virtualProject(t)
  await up({ db: 'image: "ok:stop-400000", scale: 2' })
  let sleeps = 0
  const meanwhile = async (): Promise<void> => {
    if (++sleeps === 5) cluster.elect()
    await served.pass(20_000)
  }
  t.match(await served.swarmctl(['compose', '-f', file, 'restart', '-t', '600'], { meanwhile }), { exitCode: 0 })
  t.strictSame(stops(cluster), [600_000, 600_000])
})

t.test('a database that stops for a changed step gets the time', async (t) => {
  const { up, cluster } = await virtualProject(t)
  const data = 'volumes: ["data:/var/lib/postgresql/data"]'
  const services = (image: string) => ({
    init: `image: "${image}", restart: "no", command: [postgres, --single], ${data}`,
    db: `image: ok, command: [postgres], ${data}, depends_on: {init: {condition: service_completed_successfully}}`,
  })
  await up(services('exit-500'))
  stops(cluster)
  t.match(await up(services('exit-600'), '-t', '120'), { exitCode: 0 })
  t.strictSame(stops(cluster), [120_000])
})

t.test('a task in the network of a replaced one has the time before its worker stops it', async (t) => {
  const { up, compose, cluster } = await virtualProject(t)
  await up({ vpn: 'image: ok', db: 'image: ok, network_mode: "service:vpn"' })
  cluster.events.length = 0
  t.match(await compose('restart', '-t', '120', 'vpn'), { exitCode: 0 })
  const timed = cluster.events.flatMap(({ new: task }) => (task?.kind === 'task' && task.stopGraceMs ? task : []))
  t.match(
    timed.find(({ serviceName }) => serviceName === 'shop_db'),
    { stopGraceMs: 120_000, desiredState: 'running' },
  )
})

t.test('an older cluster refuses a time that it cannot give, and only that', async (t) => {
  const { up, compose, cluster } = await virtualProject(t, LEVELS.stopTimes - 1)
  t.match(await up(db(), '-t', '120'), { exitCode: 0 })
  t.match(await up(db(), '-t', '120'), { exitCode: 0 })
  const refusal = { exitCode: 1, stderr: `feature level ${LEVELS.stopTimes}` }
  t.match(await up(db('user: a'), '-t', '120'), refusal)
  t.match(await compose('restart', '-t', '120'), refusal)
  t.strictSame(stops(cluster), [])
  t.match(await up(db('user: a'), '-t', '30'), { exitCode: 0 })
})

t.test('restart goes on if somebody scales a service that waits for its turn', async (t) => {
  const { up, served, file, running } = await virtualProject(t)
  await up({ db: 'image: ok', web: 'image: ok, depends_on: [db]' })
  let scaling: Promise<unknown> | undefined
  const meanwhile = (): Promise<unknown> => (scaling ??= served.swarmctl(['service', 'scale', '-d', 'shop_web=2']))
  t.match(await served.swarmctl(['compose', '-f', file, 'restart'], { meanwhile }), { exitCode: 0 })
  t.strictSame(
    running('web').map(({ spec }) => spec.ForceUpdate),
    [1, 1],
  )
})
