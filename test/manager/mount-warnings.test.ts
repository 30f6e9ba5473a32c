// The warnings of a plan about mounts, and the cases in which it stays silent.

import t from 'tap'
import type { BindSourceState, Driver, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { writerWarnings } from '../../src/manager/control/services/writer-warnings.ts'
import { mountWarnings, type NodeFindings, nodeQuestions } from '../../src/manager/control/stacks/mount-warnings.ts'
import { SmallCluster } from './support/small-cluster.ts'
import { DATA, spec } from './support/volume-cluster.ts'

const c = await SmallCluster.start()
const BIND: MountSpec = { Type: 'bind', Source: '/srv/db', Target: '/data' }
const NFS: Driver = { Options: { type: 'nfs', device: ':/new', o: 'password=hush' } }

function warnings(given: ServiceSpec, states: readonly BindSourceState[] = [], driver?: Driver): string {
  const path = given.TaskTemplate?.ContainerSpec?.Mounts?.[0]?.Source ?? ''
  const findings = states.map((state, at): [string, NodeFindings] => [
    `n${at + 1}`,
    { sources: { [path]: state }, drivers: new Map(driver && [[path, driver]]), imageVolumes: new Map() },
  ])
  return mountWarnings(c.store, [{ ...given, Name: 'db' }], new Map(findings)).join('\n')
}

function on(node: string, given: ServiceSpec): ServiceSpec {
  return { ...given, TaskTemplate: { ...given.TaskTemplate, Placement: { Constraints: [`node.id==${node}`] } } }
}

function defined(DriverConfig: Driver): ServiceSpec {
  return spec([{ ...DATA, VolumeOptions: { Labels: { [STACK_LABEL]: 'shop' }, DriverConfig } }])
}

t.test('a bind source that nodes lack', async (t) => {
  const some = ['local', 'missing', 'missing'] as const
  const none = ['missing', 'missing', 'missing'] as const
  const created = spec([{ ...BIND, BindOptions: { CreateMountpoint: true } }])
  t.match(warnings(spec([BIND]), some), /^service db: the bind source \/srv\/db does not exist on nodes n2.*n3, so its/)
  t.match(warnings(spec([BIND]), none), 'so its tasks wait')
  t.match(warnings(created, some), 'starts with an empty folder')
  t.equal(warnings(created, none), '')
  t.equal(warnings(on('n1', spec([BIND])), some), '')
  t.equal(warnings(spec([BIND]), ['local', 'unknown']), '')
  t.equal(warnings(spec([{ ...BIND, Source: '/etc/localtime' }]), some), '')
  t.equal(warnings(spec([{ ...BIND, Source: '/var/run/docker.sock' }]), none), '')
})

t.test('the advice for a second replica of a database says that the first would start empty too', async (t) => {
  const server = (replicas: number): ServiceSpec =>
    spec([DATA], replicas, { 'io.swarmctl.database': DATA.Target ?? '' })
  t.match(writerWarnings(c.store, server(2), server(1)), [/Task\.Slot.* empty volume, also the first/])
})

t.test('replicas with separate volumes of one name', async (t) => {
  t.match(warnings(spec([DATA], 2)), 'its 2 replicas get a separate volume data on each node')
  for (const quiet of [
    spec([DATA]),
    on('n1', spec([DATA], 2)),
    spec([{ ...DATA, ReadOnly: true }], 2),
    spec([{ ...DATA, Source: 'data-{{.Task.Slot}}' }], 2),
    spec([{ ...DATA, Source: 'shop_cache' }], 2),
    spec([{ ...DATA, VolumeOptions: { DriverConfig: NFS } }], 2),
    spec([DATA], 2, { 'io.swarmctl.volumes': 'stay' }),
  ])
    t.equal(warnings(quiet), '')
})

t.test('an anonymous volume', async (t) => {
  t.match(warnings(spec([{ Type: 'volume', Target: '/var/lib/mysql' }])), '/var/lib/mysql is an anonymous volume')
  t.equal(warnings(spec([{ Type: 'volume', Target: '/app/node_modules' }])), '')
})

t.test('options that an existing volume ignores', async (t) => {
  const text = warnings(defined(NFS), ['unknown'], { Name: 'local', Options: { ...NFS.Options, device: ':/old' } })
  t.match(text, 'volume data: it exists with another driver or other driver_opts on node n1')
  t.notMatch(text, 'hush')
  t.match(warnings(defined({}), ['unknown'], NFS), 'other driver_opts')
  t.equal(warnings(defined(NFS), ['unknown'], { Name: 'local', ...NFS }), '')
  t.equal(warnings(spec([DATA]), ['unknown'], NFS), '', 'an external volume')
  t.same(nodeQuestions(c.store, [defined({})], false), [], 'a plain volume costs no request')
  t.equal(nodeQuestions(c.store, [defined(NFS)], false).length, 3)
})

t.test('a VOLUME of the image that the service does not mount', async (t) => {
  const withImage = (mounts: readonly MountSpec[], Mode: ServiceSpec['Mode'] = {}): ServiceSpec => ({
    Name: 'db',
    Mode,
    TaskTemplate: { ContainerSpec: { Image: 'postgres', Mounts: mounts } },
  })
  const imageVolumes = new Map([['postgres', ['/var/lib/db/', '/var/cache/db']]])
  const findings = new Map([['n1', { sources: {}, drivers: new Map(), imageVolumes }]])
  const of = (given: ServiceSpec): readonly string[] => mountWarnings(c.store, [given], findings)
  t.match(of(withImage([])), { length: 1, 0: /keeps \/var\/lib\/db in an anonymous volume.*Mount a named volume/ })
  t.equal(of(withImage([{ ...DATA, Target: '/var/lib' }])).length, 1)
  t.same(of(withImage([{ ...DATA, Target: '/var/lib/db' }])), [])
  t.same(of(withImage([], { ReplicatedJob: {} })), [])
  t.equal(nodeQuestions(c.store, [withImage([])], true).length, 3)
  t.same(nodeQuestions(c.store, [withImage([])], false), [], 'a deployer asks about no image that it does not run')
})
