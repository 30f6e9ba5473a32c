// The hint of `status` that two managers survive the loss of neither.

import t from 'tap'
import { atOnce } from '../../src/lib/async/slices.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

t.test('exactly two managers get a hint with the way to a third, and no problem', async (t) => {
  const c = await SmallCluster.start({ nodes: 3 })
  t.teardown(() => c.stop())
  const setRole = (id: string, Role: 'manager' | 'worker', isMember = Role === 'manager') =>
    c.changeNode(id, ({ spec }) => ({
      spec: { ...spec, Role },
      role: Role,
      manager: isMember ? { raftId: id, address: `${id}:2377`, featureLevel: OWN_FEATURE_LEVEL } : undefined,
    }))
  const status = (stacks?: readonly string[]) =>
    atOnce(
      clusterStatus(c.store, { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' }, stacks),
    )
  const commands = () => status().Hints?.map(({ Command }) => Command)

  await setRole('n1', 'manager')
  t.equal(commands(), undefined, 'one manager')
  await setRole('n2', 'manager')
  t.same(status().Problems, [])
  t.match(status().Hints, [{ Summary: 'the cluster has two managers, n1 and n2, and survives the loss of neither' }])
  t.same(commands(), ['swarmctl node promote n3'])
  t.equal(status(['shop']).Hints, undefined, 'the status of a stack')

  await c.setAvailability('n3', 'drain')
  t.same(commands(), ['swarmctl swarm join-token manager'], 'the only worker is drained')
  await c.setAvailability('n3', 'active')
  await c.takeDown('n3')
  t.same(commands(), ['swarmctl swarm join-token manager'], 'the only worker is down')
  await c.bringBack('n3')
  await c.create('db', replicatedSpec(1, { TaskTemplate: { Placement: { Constraints: ['node.role==worker'] } } }))
  await c.untilRunning('db', 1)
  t.match(
    status().Hints,
    [{ Advice: 'could no longer run the services', Command: 'join-token' }],
    'db needs the only worker',
  )
  await c.addNode('n4')
  t.same(commands(), ['swarmctl node promote n4'])

  const onN4 = { TaskTemplate: { Placement: { Constraints: ['node.role==worker', 'node.id==n4'] } } }
  await c.create('stopped', replicatedSpec(0, onN4))
  t.same(commands(), ['swarmctl swarm join-token manager'], 'a service without a task needs n4')
  await c.addNode('n5')
  t.same(commands(), ['swarmctl node promote n5'])
  const onWorkers = { TaskTemplate: { Placement: { Constraints: ['node.role==worker'] } } }
  await c.create('agent', { ...replicatedSpec(1, onWorkers), Mode: { Global: {} } })
  await c.untilRunning('agent', 3)
  t.same(commands(), ['swarmctl swarm join-token manager'], 'a global service needs every worker')

  await setRole('n3', 'manager', false)
  t.equal(commands(), undefined, 'a promotion is under way')
  await setRole('n3', 'manager')
  t.equal(commands(), undefined, 'three managers')
})
