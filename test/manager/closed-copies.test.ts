// What a manager refuses a copy of a stack, and where it places its tasks.

import t from 'tap'
import { OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import type { ServiceSpec, TaskSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { planStackDeployment } from '../../src/manager/control/stacks/stack-plan.ts'
import { whyService } from '../../src/manager/control/why/why-service.ts'
import { checkCopyNetworks, requireClosable } from '../../src/manager/specs/copy-network-checks.ts'
import { creationOf, replacementOf } from '../../src/manager/specs/service-changes.ts'
import { storingCopy } from '../../src/manager/store/stack-record.ts'
import { aCopy } from '../support/a-copy.ts'
import { aNetwork, aService } from '../support/objects.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const [CLOSED, OPEN] = [{ AllowsOutside: false }, { AllowsOutside: true }]
const on = (Target: string, ...Aliases: string[]): TaskSpec => ({ Networks: [{ Target, Aliases }] })
const mounting = (Source: string): TaskSpec => ({
  ...on('staging_default'),
  ContainerSpec: { Mounts: [{ Type: 'bind', Source, Target: '/x' }] },
})

function specOf(Name: string, task: TaskSpec): ServiceSpec {
  const TaskTemplate = { ...task, ContainerSpec: { Image: 'ok', ...task.ContainerSpec } }
  return { ...replicatedSpec(1, { TaskTemplate }), Name, Labels: { [STACK_LABEL]: Name.split('_')[0]! } }
}

function mark(cluster: SmallCluster, copy: typeof CLOSED | undefined): Promise<number> {
  return cluster.write(storingCopy(cluster.store, 'staging', copy && { ...aCopy(), ...copy }, 'record', 0))
}

/** Production is on the network `edge`. */
async function start(): Promise<SmallCluster> {
  const cluster = await SmallCluster.start({ nodes: 1 })
  const lan = aNetwork('lan', { spec: { Name: 'lan', DriverConfiguration: { Name: 'macvlan' } } })
  await cluster.write([aNetwork('edge'), lan].map((object) => ({ kind: 'create', object })))
  const task = { ...on('edge', 'web', 'storefront'), ContainerSpec: { Hostname: 'www' } }
  await cluster.create('shop_web', specOf('shop_web', task))
  return cluster
}

t.test('what the data plane cannot close needs the flag', async (t) => {
  const cluster = await start()
  const cases: readonly (readonly [TaskSpec, RegExp])[] = [
    [on('host'), /staging_app is on the host's network. Change its key network_mode, or pass --allow-outside/],
    [on('bridge'), /engine's bridge.*network_mode/],
    [{}, /has no network.*key networks/],
    [on('lan'), /network lan, which is no overlay.*key networks/],
    [mounting('/var/run/docker.sock'), /Docker socket.*key volumes/],
    [mounting('/run/swarmd'), /mount of \/run\/swarmd/],
    [mounting('/'), /mount of \/\./],
  ]
  for (const [task, message] of cases) {
    const specs = [specOf('staging_app', task)]
    t.throws(() => checkCopyNetworks(cluster.store, 'staging', CLOSED, specs), message)
    for (const copy of [OPEN, undefined]) checkCopyNetworks(cluster.store, 'staging', copy, specs)
  }
  for (const task of [on('none'), on('staging_default'), mounting('/srv/data')])
    checkCopyNetworks(cluster.store, 'staging', CLOSED, [specOf('staging_app', task)])
  await cluster.stop()
})

t.test("even an open copy cannot have another stack's name on a shared network", async (t) => {
  const cluster = await start()
  const check = (name: string, task: TaskSpec) => () =>
    checkCopyNetworks(cluster.store, 'staging', OPEN, [specOf(name, task)])
  t.throws(check('staging_web', on('edge', 'web')), /name web on the shared network edge.*key networks/)
  t.throws(check('staging_app', on('edge', 'app', 'StoreFront')), /name StoreFront.*aliases, container_name/)
  t.throws(check('staging_app', { ...on('edge'), ContainerSpec: { Hostname: 'www' } }), /name www.*key hostname/)
  t.doesNotThrow(check('staging_app', on('edge', 'app')))
  t.doesNotThrow(check('staging_web', on('staging_default', 'web', 'storefront')))
  await cluster.stop()
})

t.test('the checks hold for each later plan, creation and update', async (t) => {
  const cluster = await start()
  const { store } = cluster
  await mark(cluster, CLOSED)
  await cluster.create('staging_app', specOf('staging_app', on('edge', 'app')))
  const current = cluster.service('staging_app')
  const update = (spec: ServiceSpec) => () => replacementOf(store, current, { ...current, spec })
  t.throws(update(specOf('staging_app', on('edge', 'storefront'))), /shared network edge/)
  t.throws(update(specOf('staging_app', on('host'))), /--allow-outside/)
  t.throws(update({ ...current.spec, Labels: {} }), /cannot leave or enter a stack that is a copy/)
  t.throws(() => creationOf(store, aService('new', { spec: specOf('staging_new', on('host')) })), /--allow-outside/)
  const Services = [{ Spec: specOf('staging_app', on('staging_lan')), Secrets: [], Configs: [], KeepImage: false }]
  const Networks = [{ Name: 'staging_lan', Driver: 'bridge', Scope: 'swarm' }]
  const wanted = { Networks, Secrets: [], Configs: [], Services, Prune: false }
  t.throws(() => planStackDeployment(store, 'staging', wanted), /staging_lan, which is no overlay/)
  await cluster.stop()
})

t.test("a copy can be closed only when its last task on the host's network has ended", async (t) => {
  const cluster = await start()
  await mark(cluster, OPEN)
  await cluster.create('staging_app', specOf('staging_app', on('host')))
  await cluster.untilRunning('staging_app', 1)
  const [old] = cluster.running('staging_app')
  await cluster.update('staging_app', () => specOf('staging_app', on('none')))
  t.throws(() => requireClosable(cluster.store, 'staging'), /staging_app is on the host's network.*--allow-outside/)
  await cluster.until(() => cluster.running('staging_app').some(({ id }) => id !== old?.id), 'the update')
  t.doesNotThrow(() => requireClosable(cluster.store, 'staging'))
  await cluster.stop()
})

t.test("a copy's task waits for a node that can close it, and `why` says so", async (t) => {
  const cluster = await start()
  await cluster.changeNode('n1', () => ({ olderLevel: OLDEST_LEVEL }))
  await mark(cluster, CLOSED)
  await cluster.create('staging_app', specOf('staging_app', on('none')))
  await cluster.create('staging_old', specOf('staging_old', on('host')))
  const errorOf = (name: string): string => cluster.tasks(name)[0]?.status.error ?? ''
  await cluster.until(() => errorOf('staging_app') !== '' && errorOf('staging_old') !== '', 'both wait')
  t.match(errorOf('staging_app'), 'swarmd too old for a copy of a stack on 1 node')
  t.match(errorOf('staging_old'), "without --allow-outside no task runs that is on the host's network")
  const why = (): string =>
    whyService(cluster.store, cluster.service('staging_app'), undefined, { nowMs: 0, limit: 1 }).Because.join()
  t.match(why(), /staging is a copy, whose tasks reach no address.*--allow-outside/)
  await mark(cluster, undefined)
  await cluster.untilRunning('staging_app', 1)
  t.notMatch(why(), 'is a copy')
  await cluster.stop()
})
