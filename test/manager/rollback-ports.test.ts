// No kind of rollback changes the nodes on which a service's ports are open.

import t from 'tap'
import { limitedPorts } from '../../src/api/projects/limited-ports.ts'
import { rollbackSpec } from '../../src/api/revisions/rollback-spec.ts'
import { updateOf } from '../../src/api/revisions/update-of.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { updateService } from '../../src/manager/control/services/services.ts'
import { limitedPortsOf } from '../../src/manager/tasks/port-nodes.ts'
import { ReleasedStack, shopService } from './support/released-stack.ts'

const LABEL = 'io.swarmctl.publish-on'

function web(image: string, on?: string, over: ServiceSpec = {}): ServiceSpec {
  const EndpointSpec = { Ports: [{ PublishedPort: 80, TargetPort: 80, PublishMode: 'host' }] } as const
  const Mode = { Replicated: { Replicas: 1 } }
  return shopService('web', image, { Mode, EndpointSpec, Labels: on ? { [LABEL]: on } : {}, ...over })
}

const stateOf = (shop: ReleasedStack) => [shop.images.web, shop.service('web').spec.Labels?.[LABEL]]

t.test('`stack rollback` keeps the label, and skips a release that differs only by it', async (t) => {
  for (const [before, now] of [
    [undefined, 'n1'],
    [undefined, 'every-node'],
    ['every-node', undefined],
  ]) {
    const shop = await ReleasedStack.start(t)
    for (const spec of [web('ok:v1', before), web('ok:v2', before), web('ok:v2', now)]) await shop.deploy([spec])
    t.match(await shop.rollBack(), { state: 'live', restores: 1 })
    t.same(stateOf(shop), ['ok:v1', now])
  }
})

t.test('a removed service returns with the label that it had last', async (t) => {
  const shop = await ReleasedStack.start(t)
  const side = shopService('side', 'ok')
  for (const on of [undefined, 'n1']) await shop.deploy([side, web('ok:v1', on)])
  await shop.deploy([side], { Prune: true })
  t.equal(shop.images.web, undefined)
  await shop.rollBack({ Number: 1 })
  t.same(stateOf(shop), ['ok:v1', 'n1'])
})

t.test('the automatic rollbacks of a release and of an update keep the label', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([web('ok:v1')])
  await shop.deploy([web('broken', 'n1')], { RollbackOnFailure: true })
  t.equal((await shop.untilRelease(3)).state, 'live')
  t.same(stateOf(shop), ['ok:v1', 'n1'])
  await shop.update('web', () => web('broken', 'every-node', { UpdateConfig: { FailureAction: 'rollback' } }))
  await shop.cluster.until(() => shop.images.web === 'ok:v1', 'the rollback')
  t.same(stateOf(shop), ['ok:v1', 'every-node'])
})

t.test('`service rollback` keeps the label, says so, and needs no right to deploy', async (t) => {
  const shop = await ReleasedStack.start(t)
  for (const spec of [web('ok:v1'), web('ok:v2', 'n1')]) await shop.deploy([spec])
  const before = shop.service('web')
  const request = { service: 'web', version: before.meta.version, spec: before.spec, rollback: 'previous' }
  const warnings = await shop.request((context) =>
    updateService(context, { ...request, registryAuth: '', registryAuthFrom: '' }),
  )
  t.same(stateOf(shop), ['ok:v1', 'n1'])
  t.match(warnings.join(), 'the ports of web stay on their nodes')
  t.equal(updateOf(before, shop.service('web')).kind, 'roll back')
})

t.test('ports that are all closed now return with their limit', async (t) => {
  for (const now of [undefined, 'every-node'])
    t.equal(rollbackSpec(web('ok', 'n1'), web('ok', now, { EndpointSpec: {} })).Labels?.[LABEL], 'n1')
  t.equal(rollbackSpec(web('ok'), web('ok', 'n1', { EndpointSpec: {} })).Labels?.[LABEL], 'n1')
})

const WITH_ADMIN: ServiceSpec = {
  EndpointSpec: { Ports: [80, 9000].map((one) => ({ PublishedPort: one, TargetPort: one, PublishMode: 'host' })) },
}

const limitsIn = (limited: ReturnType<typeof limitedPorts>): readonly string[] =>
  limited.flatMap(({ ports, pins }) => ports.map(({ PublishedPort }) => `${PublishedPort} on ${pins[0]!.name}`))

t.test('a port that returns beside an open one gets its limit back, and the open one stays open', async (t) => {
  for (const now of [undefined, 'every-node']) {
    const shop = await ReleasedStack.start(t)
    for (const spec of [web('ok:v1', 'n1', WITH_ADMIN), web('ok:v2', now)]) await shop.deploy([spec])
    await shop.rollBack()
    const { spec } = shop.service('web')
    t.same(limitsIn(limitedPortsOf(shop.cluster.store, spec, spec.EndpointSpec!.Ports!)), ['9000 on n1'])
    await shop.update('web', (own) => ({ ...own, Labels: { ...own.Labels, 'com.example': 'the label is valid' } }))
  }
})

t.test("a port from Compose returns to Compose's node, although the others were opened meanwhile", async (t) => {
  const taken = [{ Protocol: 'tcp', First: 80, Last: 9000, Service: '', Hostname: 'n2', NodeID: 'n2' }]
  const [earlier, deployed] = [web('ok:v1', undefined, WITH_ADMIN), web('ok:v2', 'every-node')]
  const spec = rollbackSpec(earlier, deployed)
  t.same(limitsIn(limitedPorts(spec, spec.EndpointSpec!.Ports!, taken)), ['9000 on n2'])
  t.same(rollbackSpec(earlier, spec), spec, 'a second rollback changes nothing')
})
