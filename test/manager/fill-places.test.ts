// A volume is filled once, on a node where its services can run, and their tasks start on it.

import t from 'tap'
import type { Service } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import type { MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { claimVolume } from '../../src/manager/control/volumes/volume-claims.ts'
import { fillPlaces } from '../../src/manager/volumes/placement/fill-places.ts'
import { aService } from '../support/objects.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import { DATA, places, random, report, spec, start } from './support/volume-cluster.ts'

const volume = (Source: string, ReadOnly = false): MountSpec => ({ ...DATA, Source, Target: `/${Source}`, ReadOnly })
const planned = (Name: string, given: ServiceSpec): Service => aService(Name, { spec: { ...given, Name } })
const on = (given: ServiceSpec, node: string): ServiceSpec => ({
  ...given,
  TaskTemplate: { ...given.TaskTemplate, Placement: { Constraints: [`node.id==${node}`] } },
})
const nodesOf = (c: SmallCluster, services: readonly Service[], ...names: readonly string[]): string =>
  fillPlaces(c.store, services, names)
    .map(({ NodeID }) => NodeID)
    .join(' ')

t.test('volumes that services connect are filled on one node that suits them all, and others spread', async (t) => {
  const c = await start(spec([]))
  const services = [
    planned('one', spec([volume('aa'), volume('shared')])),
    planned('two', on(spec([volume('shared'), volume('bb')]), 'n3')),
    planned('three', spec([volume('cc')])),
    planned('four', spec([volume('dd')])),
  ]
  t.equal(nodesOf(c, services, 'aa', 'bb', 'cc', 'dd', 'unmounted'), 'n3 n3 n2 n1', 'n1 has a task already')
  const member = planned('five', spec([volume('ee')], 1, { [SERVICE.networkOf.label]: 'two' }))
  t.equal(nodesOf(c, [...services, member], 'ee'), 'n3')
})

t.test('a new volume goes to the other volumes of its service, or is refused', async (t) => {
  const c = await start(spec([DATA]))
  const services = [planned('db', spec([DATA, volume('more')]))]
  t.equal(nodesOf(c, services, 'data', 'more'), 'n1')
  await c.takeDown('n1')
  t.equal(nodesOf(c, services, 'data'), '', 'a volume on a node that is down is not filled again')
  t.throws(() => nodesOf(c, services, 'more'), /no node that has the other volumes .*n1: it is down/)
})

t.test('an interrupted client claims what it has filled, and the task starts there even if it is empty', async (t) => {
  const c = await start(spec([]))
  const services = [planned('app', spec([DATA])), planned('reader', spec([volume('data', true)]))]
  await report(c, 'n3', { sizeBytes: 0 })
  const Slots = [{ Service: 'app', Slot: 1 }]
  t.strictSame(fillPlaces(c.store, services, ['data']), [
    { Name: 'data', NodeID: 'n3', Node: 'n3', IsFilled: true, Slots },
  ])
  const context = { view: c.store, proposer: c.log, clock: c.clock, random, objectId: '' }
  await c.clock.wait(claimVolume(context, { Name: 'data', Node: 'n3', Slots }), 1_000, 'the claim')
  await c.create('app', spec([DATA]))
  t.equal(await places(c, 'app'), 'n3')
  await c.write([{ kind: 'remove', objectKind: 'service', id: 'app' }])
  await c.clock.advance(90_000)
  t.equal(nodesOf(c, services, 'data'), '', 'nor is it filled after the service is removed')
})

t.test('a fill is refused if the tasks would not get the data', async (t) => {
  const c = await start(spec([]))
  const fill = (given: ServiceSpec) => () => nodesOf(c, [planned('app', given)], 'data')
  t.throws(fill({ ...spec([DATA]), Mode: { Global: {} } }), /the global service app has a volume on each node/)
  t.throws(fill(spec([DATA], 1, { 'io.swarmctl.volumes': 'anywhere' })), /app does not follow its volumes/)
  t.throws(fill(on(spec([DATA]), 'n9')), /no node can take it; n1: app cannot run there/)
  await c.changeNode('n1', ({ description }) => ({
    description: { ...description, Engine: { EngineVersion: '25.0.5' } },
  }))
  t.equal(fill(spec([{ ...DATA, VolumeOptions: { Subpath: 'acme.json' } }]))(), 'n2')
})
