// A `pre_start` step runs on the data of its service, and the service starts on what the step has written.

import t from 'tap'
import { dataMounts } from '../../src/api/mounts/data-mounts.ts'
import type { Task } from '../../src/api/objects.ts'
import { expandText, templateContext } from '../../src/api/services/task-template.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { firstLineage, granted } from '../../src/api/volumes/lineage.ts'
import { withMove } from '../../src/manager/volumes/moves/moves.ts'
import { ReleasedStack, shopService } from './support/released-stack.ts'
import { deployStepped, finishStep, reasonOf, runningStep, stepped, stepRuns } from './support/stepped-stack.ts'
import { DATA, labelled, record, report, step } from './support/volume-cluster.ts'

const STAY = { 'io.swarmctl.volumes': 'stay' }
const ANYWHERE = { 'io.swarmctl.volumes': 'anywhere' }

function mounting(mount: MountSpec, Replicas = 1, Labels: Labels = STAY, Constraints: string[] = []): ServiceSpec {
  return {
    Labels,
    Mode: { Replicated: { Replicas } },
    TaskTemplate: { ContainerSpec: { Mounts: [mount] }, Placement: { Constraints } },
  }
}

const nodesOf = (shop: ReleasedStack): readonly string[] =>
  shop.cluster.running(shop.service('db').id).map(({ nodeId }) => nodeId)

const claimsOf = ({ cluster }: ReleasedStack): readonly string[] =>
  cluster.store
    .list('volume')
    .map(
      ({ nodeId, spec, slots }) => `${nodeId}/${spec.Name} ${slots.map((one) => `${one.service}.${one.slot}`).join()}`,
    )
    .sort()

/** Makes the node the last that the scheduler would choose. */
async function crowd({ cluster }: ReleasedStack, nodeId: string): Promise<void> {
  const TaskTemplate = { ContainerSpec: { Image: 'ok' }, Placement: { Constraints: [`node.id==${nodeId}`] } }
  await cluster.create('crowd', { TaskTemplate, Mode: { Replicated: { Replicas: 3 } } })
  await cluster.untilRunning('crowd', 3)
}

for (const labels of [STAY, ANYWHERE]) {
  const policy = labels['io.swarmctl.volumes']

  t.test(`with ${policy}, a new service starts on the volume that its steps have written`, async (t) => {
    const shop = await ReleasedStack.start(t)
    const { release } = await shop.submit([stepped('db', 'ok', mounting(DATA, 1, labels), [{}, {}])])
    const { nodeId } = await runningStep(shop)
    await crowd(shop, nodeId)
    await finishStep(shop)
    t.equal((await finishStep(shop)).nodeId, nodeId)
    await shop.endOf(release)
    t.same([nodesOf(shop), claimsOf(shop)], [[nodeId], [`${nodeId}/data db.1`]])
    t.equal(record(shop.cluster, nodeId).slots[0]?.serviceId, shop.service('db').id)
  })

  t.test(`with ${policy}, the step of an update goes to the data, and must find it there`, async (t) => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy([shopService('db', 'ok:v1', mounting(DATA, 1, labels, ['node.id==n3']))])
    await report(shop.cluster, 'n3', {})
    await crowd(shop, 'n3')
    const { slots } = record(shop.cluster, 'n3')
    const { task } = await deployStepped(shop, [stepped('db', 'ok:v2', mounting(DATA, 1, labels))])
    t.match(task, { nodeId: 'n3', requiredVolumes: [{ name: 'data', stamp: 's1' }] })
    t.same([nodesOf(shop), claimsOf(shop), record(shop.cluster, 'n3').slots], [['n3'], ['n3/data db.1'], slots])
  })
}

t.test('templates and lineages name the service’s first replica, not the job', async (t) => {
  const shop = await ReleasedStack.start(t)
  const mount = { ...DATA, Source: '{{.Service.Name}}-{{.Service.Labels.tier}}-{{.Task.Slot}}' }
  const spec = (image: string) => [stepped('db', image, mounting(mount, 2, { ...STAY, tier: 'a' }))]
  t.match((await shop.submit(spec('ok:v1'))).warnings.get('db'), [/runs on the volume .* of one replica only/])
  await finishStep(shop)
  await shop.untilRelease(1)
  const claims = claimsOf(shop)
  const { task } = await deployStepped(shop, spec('ok:v2'))
  const context = templateContext(task, { id: '', hostname: '', platform: {} })
  t.same([dataMounts(task)[0]?.name, expandText(mount.Source, context)], ['db-a-1', 'db-a-1'])
  t.equal(expandText('{{.Service.ID}}', context), shop.service('db').id)
  t.same(granted(firstLineage('db-a-1', 's'), task, '').writers, [{ service: 'db', slot: 1 }])
  t.ok(claims.includes(`${task.nodeId}/db-a-1 db.1`))
  t.same([claims.length, claimsOf(shop)], [2, claims])
})

t.test('a step waits for the node with the data, and borrows no other replica’s volume', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('db', 'ok:v1', mounting(DATA, 2))])
  const { nodeId } = shop.cluster.store.volumesOfSlot('db', 1)[0]!
  await shop.cluster.takeDown(nodeId)
  await shop.submit([stepped('db', 'ok:v2', mounting(DATA, 2))])
  t.match(
    await reasonOf(shop, 'db'),
    `pre_start step 1 cannot start yet: waiting for node ${nodeId}, which has the volume data`,
  )
  await shop.cluster.bringBack(nodeId)
  t.equal((await runningStep(shop)).nodeId, nodeId)
})

t.test('a step waits for a choice if several nodes have data that nobody claims', async (t) => {
  const shop = await ReleasedStack.start(t)
  for (const id of ['n2', 'n3']) await report(shop.cluster, id, { stamp: id })
  await shop.submit([stepped('db', 'ok', mounting(DATA))])
  t.match(await reasonOf(shop, 'db'), /waiting for a choice: 2 nodes have data under the name data/)
})

t.test('a step of a renamed service finds the data of the old one', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('old', 'ok', mounting(DATA, 1, STAY, ['node.id==n3']))])
  await crowd(shop, 'n3')
  await shop.submit([stepped('db', 'ok', mounting(DATA))], { Prune: true })
  t.equal((await finishStep(shop)).nodeId, 'n3')
  await shop.untilRelease(2)
  t.same(nodesOf(shop), ['n3'])
})

t.test('a move stops no task while a step writes to the volume', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { cluster } = shop
  for (const id of ['n1', 'n2'])
    await cluster.changeNode(id, ({ description }) => ({ description: { ...description, VolumeProblem: '' } }))
  await shop.deploy([shopService('db', 'ok:v1', mounting(DATA))])
  await report(cluster, 'n1', {})
  await shop.submit([stepped('db', 'ok:v2', mounting(DATA))])
  await runningStep(shop)
  await cluster.write(withMove([record(cluster)], { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'stopping' }))
  t.equal(step(cluster).kind, 'rest')
  await finishStep(shop)
  t.equal(step(cluster).kind, 'write')
})

t.test('a volume for one writer takes a step only while the service has no task', async (t) => {
  const shop = await ReleasedStack.start(t)
  const spec = (image: string, replicas = 1) => [stepped('db', image, mounting(labelled({ writers: '1' }), replicas))]
  t.match((await shop.submit(spec('ok:v1'))).warnings.get('db'), [/allows one writer, so pre_start of db can run only/])
  await finishStep(shop)
  await shop.untilRelease(1)
  await t.rejects(shop.submit(spec('ok:v2')), /update service db: .*the volume data allows one writer .*per_replica/)
  await shop.deploy(spec('ok:v1', 0))
  await deployStepped(shop, spec('ok:v2'))
  t.same(shop.summary, ['1 deploy live', '2 deploy live', '3 deploy live'])
})

t.test('a step that could not see the data is refused', async (t) => {
  const shop = await ReleasedStack.start(t)
  const submit = (over: ServiceSpec) => shop.submit([stepped('db', 'ok', over)])
  await t.rejects(
    submit({ ...mounting(DATA), Mode: { Global: {} } }),
    /a global service has a volume data on every node/,
  )
  await t.rejects(submit(mounting({ ...DATA, Source: 'd{{.Service.ID}}' })), /the service has no id yet/)
  t.same(shop.history, [])
})

t.test('a step leaves no volume that is named after it, and no files of another image', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.submit([stepped('db', 'ok', mounting({ ...DATA, Source: 'd{{.Task.ID}}' }), [{ image: 'ok:tool' }])])
  await runningStep(shop)
  const mountsOf = ({ spec }: Task) => spec.ContainerSpec?.Mounts
  t.same(stepRuns(shop).map(mountsOf), [[{ Type: 'volume', Target: '/data', VolumeOptions: { NoCopy: true } }]])
})
