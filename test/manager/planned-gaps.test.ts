// When the leader tells the nodes to hold a service's connections, and when it stops.

import t from 'tap'
import { serves } from '../../src/api/convergence/slot-task.ts'
import type { ConnectionHold } from '../../src/api/networks/data-plane.ts'
import type { Cluster } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { PlannedGaps } from '../../src/manager/dispatcher/planned-gaps.ts'
import { aNetwork } from '../support/objects.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const QUICK = 'ok:listens=80:start=3000'

interface Given {
  readonly image?: string
  readonly replicas?: number
  readonly spec?: ServiceSpec
  readonly cluster?: Partial<Cluster>
}

async function started(test: Pick<typeof t, 'teardown'>, { image = QUICK, replicas = 1, ...given }: Given = {}) {
  const cluster = await SmallCluster.start(given.cluster && { cluster: given.cluster })
  test.teardown(() => cluster.stop())
  const holds: (ConnectionHold | undefined)[] = []
  const gaps = new PlannedGaps(cluster.store, cluster.clock, (_, hold) => holds.push(hold))
  const seen = { unheldGaps: 0 }
  await cluster.create('web', replicatedSpec(replicas, { image, UpdateConfig: { Parallelism: 1 }, ...given.spec }))
  await cluster.untilRunning('web', replicas)
  cluster.store.subscribe((events) => {
    gaps.observe(events)
    if (!holds.at(-1) && !cluster.tasks('web').some(serves)) seen.unheldGaps++
  })
  const untilHeld = () => cluster.until(() => holds.at(-1) !== undefined, 'connections are held')
  return { cluster, gaps, holds, seen, untilHeld }
}

const PLANNED: Readonly<Record<string, (cluster: SmallCluster) => Promise<void>>> = {
  'an update': (cluster) => cluster.force('web'),
  'a drain': (cluster) => cluster.setAvailability(cluster.running('web')[0]!.nodeId, 'drain'),
}
for (const [name, change] of Object.entries(PLANNED))
  t.test(`${name} holds connections from the stop until the successor answers`, async (t) => {
    const { cluster, holds, seen } = await started(t)
    await change(cluster)
    await cluster.clock.advance(5_000)
    const { id } = cluster.running('web')[0]!
    t.strictSame(holds, [{ id, taskIds: [id], ports: [80] }, undefined])
    t.equal(seen.unheldGaps, 0)
  })

t.test('replicas that are replaced together are held too', async (t) => {
  const { cluster, seen } = await started(t, { replicas: 3, spec: { UpdateConfig: { Parallelism: 0 } } })
  await cluster.force('web')
  await cluster.untilUpdate('web', 'completed')
  t.equal(seen.unheldGaps, 0)
})

const NOT_HELD: Readonly<Record<string, Given>> = {
  'a service whose last start was slow': { image: 'ok:listens=80:start=11000' },
  'a service with another replica': { replicas: 2 },
  'a service with the label': { spec: { Labels: { [SERVICE.plannedGap.label]: 'refuse' } } },
  'a task whose ports are not reported': { image: 'ok' },
}
for (const [name, given] of Object.entries(NOT_HELD))
  t.test(`nothing is held for ${name}`, async (t) => {
    const { cluster, holds } = await started(t, given)
    await cluster.force('web')
    await cluster.untilUpdate('web', 'completed')
    t.strictSame(holds, [])
  })

t.test('nothing is held after a crash', async (t) => {
  const { cluster, holds } = await started(t)
  await cluster.kill(cluster.running('web')[0]!)
  await cluster.untilRunning('web', 1)
  t.strictSame(holds, [])
})

t.test('a hold ends when the successor fails, or the service is scaled to 0', async (t) => {
  const ends = [
    (cluster: SmallCluster, id: string) => cluster.kill(cluster.store.get('task', id)!),
    (cluster: SmallCluster) => cluster.scale('web', 0),
  ]
  for (const end of ends) {
    const { cluster, holds, untilHeld } = await started(t)
    await cluster.force('web')
    await untilHeld()
    await end(cluster, holds[0]!.id)
    await cluster.clock.advance(200)
    t.strictSame(holds.slice(1), [undefined])
  }
})

t.test('a hold ends 10 s after the stop, also under a new leader', async (t) => {
  const { cluster, gaps, holds, untilHeld } = await started(t, { image: `${QUICK}:stop=10000` })
  await cluster.force('web')
  await untilHeld()
  await cluster.clock.advance(9_000)
  gaps.clear()
  gaps.load()
  t.strictSame(holds, [holds[0], holds[0]])
  await cluster.clock.advance(1_000)
  gaps.expire()
  t.strictSame(holds.slice(2), [undefined])
})

t.test('a port that the new version has given up delays no other', async (t) => {
  const { cluster, holds } = await started(t)
  await cluster.setImage('web', 'ok:listens=81')
  await cluster.clock.advance(3_000)
  t.equal(cluster.running('web').length, 1)
  t.strictSame(holds.at(-1)?.ports, [80])
})

t.test('the hold goes on if a second update replaces a successor that does not listen yet', async (t) => {
  const { cluster, holds } = await started(t)
  await cluster.setImage('web', 'ok:listens=0')
  await cluster.untilRunning('web', 1, 'ok:listens=0')
  await cluster.setImage('web', QUICK)
  await cluster.untilRunning('web', 1, QUICK)
  t.strictSame(
    holds.map((hold) => hold?.ports),
    [[80], [80], undefined],
  )
})

t.test('the hold goes on if a second command replaces a successor that is still starting', async (t) => {
  const { cluster, seen, untilHeld } = await started(t)
  await cluster.force('web')
  await untilHeld()
  await cluster.clock.advance(1_000)
  await cluster.setImage('web', `${QUICK}:v=3`)
  await cluster.untilRunning('web', 1, `${QUICK}:v=3`)
  t.equal(seen.unheldGaps, 0)
})

t.test('nothing is held for a successor without a node', async (t) => {
  const TaskTemplate = { Placement: { Constraints: ['node.id==n1'] } }
  const { cluster, holds } = await started(t, { spec: { TaskTemplate } })
  await cluster.setAvailability('n1', 'drain')
  await cluster.untilRunning('web', 0)
  t.strictSame(holds, [])
})

t.test('successors do not wait for each other', async (t) => {
  const { cluster, holds } = await started(t)
  const subnets = [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1', ipRange: '' }]
  await cluster.write([{ kind: 'create', object: aNetwork('net', { allocated: { vni: 4096, subnets } }) }])
  await cluster.create('api', replicatedSpec(1, { image: QUICK, TaskTemplate: { Networks: [{ Target: 'net' }] } }))
  await cluster.untilRunning('api', 1)
  for (const id of ['web', 'api']) await cluster.force(id)
  await cluster.clock.advance(6_000)
  const address = cluster.running('api')[0]?.attachments[0]?.addresses[0]?.replace('/24', '')
  t.strictSame(holds.findLast((hold) => hold?.callers)?.callers, [address])
})
