// Scenarios with single services.

import { PRE_START_LABEL } from '../../../src/api/hooks/pre-start.ts'
import type { Node } from '../../../src/api/objects.ts'
import { DEPENDS_ON_LABEL } from '../../../src/api/stacks/depends-on.ts'
import { atOnce } from '../../../src/lib/async/slices.ts'
import { createNetwork } from '../../../src/manager/control/networks/networks.ts'
import { createSecret, removeUnused } from '../../../src/manager/control/secrets-configs.ts'
import { findProblems } from '../../../src/manager/problems/find-problems.ts'
import { PICKY_HOST } from '../cluster/cluster-programs.ts'
import { registryChange } from '../users/cluster-disruptions.ts'
import { rebalancing } from '../users/cluster-operator.ts'
import { WaitingCommand } from '../users/waiting-command.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { SECOND_NS, type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const ON_ONE_HOST = { Constraints: [`node.hostname==${PICKY_HOST}`] }

export const SERVICE_SCENARIOS = {
  async 'update and rollback'(stage: Stage): Promise<void> {
    await stage.establish(stage.spec('web', stage.settings.program))
    await stage.updateTo('web', stage.settings.program)
    await stage.succeeds('web')
    await stage.update('web', {}, 'previous')
    await stage.succeeds('web')
  },

  async 'late crash'(stage: Stage): Promise<void> {
    const spec = stage.spec('web', 'good', 6)
    await stage.establish({ ...spec, UpdateConfig: { ...spec.UpdateConfig, Delay: 3 * SECOND_NS } })
    await stage.updateTo('web', 'dying')
    await stage.exit('web')
    await stage.cluster.advance(15_000)
  },

  /** The only replica gets a version that needs minutes to become healthy. */
  async 'scales in an outage'(stage: Stage): Promise<void> {
    const Healthcheck = { Test: ['CMD', 'true'], Interval: SECOND_NS, Retries: 999 }
    const spec = stage.spec('web', 'good', 1, { ContainerSpec: { Healthcheck } })
    await stage.establish({ ...spec, UpdateConfig: { Order: 'stop-first' } })
    const { clock } = stage.cluster
    const before = stage.service('web')
    await stage.updateTo('web', 'tardy')
    const command = new WaitingCommand(stage.service('web'), before)
    const hasFailed = (): boolean => command.look(stage.view, stage.service('web'), clock.nowMs()).kind === 'failed'
    await stage.expect('missing replicas are listed', 'web is critical', 75_000, () => {
      const problems = atOnce(
        findProblems(stage.view, { nowMs: clock.wallMs(), hasLeader: true, reachability: () => 'reachable' }),
      )
      return problems.some(({ Key, Severity }) => Key === 'service/web' && Severity === 'critical')
    })
    await stage.expect('exit code 0 is true', 'the command still waits', 0, () => !hasFailed())
    await stage.updateTo('web', 'tardy')
    await stage.expect('exit code 0 is true', 'the overtaken command fails', 0, hasFailed)
    for (const replicas of [0, 1]) {
      await stage.cluster.advance(3_000)
      await stage.scale('web', replicas)
    }
    await stage.update('web', {}, 'previous')
    await stage.succeeds('web')
    await stage.expect('exit code 0 is true', 'web answers', 0, () => stage.client.answering('web').length === 1)
  },

  async 'missing image'(stage: Stage): Promise<void> {
    await stage.establish(stage.spec('web', stage.settings.program))
    await stage.updateTo('web', 'missing')
    await stage.exit('web')
    await stage.cluster.advance(10_000)
    await stage.expect('availability during an update', 'the old version answers', 0, () => stage.isWhole('web'))
  },

  async 'paused update'(stage: Stage): Promise<void> {
    const { cluster } = stage
    const spec = stage.spec('web', 'good', stage.view.count('node'))
    await stage.establish({ ...spec, UpdateConfig: { ...spec.UpdateConfig, FailureAction: 'pause' } })
    await stage.updateTo('web', 'missing')
    await stage.exit('web')
    const recovers = (what: string): Promise<void> =>
      stage.expect('availability during an update', `the old version answers after ${what}`, 60_000, () =>
        stage.isWhole('web'),
      )
    await stage.crash('web')
    await recovers('a crash')
    const { machine } = stage.client.answering('web').find((run) => !run.machine.manager) ?? {}
    if (machine)
      await stage.withFault(machine, 'reboots', async () => {
        machine.powerOff()
        await cluster.advance(30_000)
        machine.powerOn()
      })
    await recovers('a reboot')
    const { nodeId } = stage.client.answering('web')[0]!.task
    await stage.changeNodes([stage.view.get('node', nodeId)!], { Availability: 'drain' })
    await cluster.advance(10_000)
    await recovers('a drain')
  },

  async 'removed secret'(stage: Stage): Promise<void> {
    const Name = 'retired'
    await stage.ask({
      text: `create secret ${Name}`,
      perform: (context) => createSecret(context, { Name, Data: 'eA==' }),
    })
    const File = { Name, UID: '0', GID: '0', Mode: 0o444 }
    const Secrets = [{ File, SecretName: Name, SecretID: stage.view.byName('secret', Name)!.id }]
    await stage.establish(stage.spec('web', 'good', undefined, { ContainerSpec: { Secrets } }))
    await stage.update('web', { TaskTemplate: stage.spec('web', 'dying').TaskTemplate! })
    await stage.ask({ text: `remove secret ${Name}`, perform: (context) => removeUnused(context, 'secret', Name) })
    await stage.exit('web')
    await stage.cluster.advance(15_000)
  },

  async 'dead registry'(stage: Stage): Promise<void> {
    await establishOnOneNode(stage)
    await stage.ask(registryChange(stage.cluster, true))
    await stage.force('web')
    await stage.exit('web')
    await stage.expect('availability during an update', 'all replicas answer', 60_000, () => stage.isWhole('web'))
  },

  async drain(stage: Stage): Promise<void> {
    const node = await establishOnOneNode(stage)
    await stage.changeNodes([node], { Availability: 'drain' })
    const hasLeft = (): boolean => stage.client.running().every(({ task }) => task.nodeId !== node.id)
    await stage.expect('a good change succeeds', 'web has moved', TIMEOUT_MS, () => hasLeft() && stage.isWhole('web'))
  },

  async rebalancing(stage: Stage): Promise<void> {
    await establishOnOneNode(stage)
    await stage.ask(rebalancing('web', { Services: [stage.service('web').id] }))
    const isOver = (): boolean => (stage.service('web').rebalance?.state ?? 'completed') === 'completed'
    await stage.expect('a good change succeeds', 'web is spread', TIMEOUT_MS, () => isOver() && stage.isWhole('web'))
  },

  /** The only node that can run the task is the scheduler's last choice. */
  async rejection(stage: Stage): Promise<void> {
    await stage.establish(stage.spec('other', 'good', 3, { Placement: ON_ONE_HOST }))
    await stage.create(stage.spec('web', 'picky', 1))
    // Each other node may cost one restart delay.
    const withinMs = 6_000 * stage.view.list('node').length
    await stage.expect('a rejected task reaches a node that can run it', 'web', withinMs, () => stage.isWhole('web'))
  },

  async 'lost dependency'(stage: Stage): Promise<void> {
    await stage.establish(stage.spec('db', 'good', 1))
    const web = stage.spec('web', 'needy', 2, { ContainerSpec: { Env: ['NEEDS=db'] } })
    await stage.establish({ ...web, Labels: { [DEPENDS_ON_LABEL]: 'db:healthy' } })
    await stage.scale('db', 0)
    await stage.cluster.advance(95_000)
    await stage.scale('db', 1)
    await stage.expect('a good change succeeds', 'db answers', 10_000, () => stage.isWhole('db'))
    await stage.expect('a service returns after its dependency', 'web answers', 30_000, () => stage.isWhole('web'))
  },

  /** The same spec is deployed at a moment in which the task runs. */
  async 'deployment in a crash loop'(stage: Stage): Promise<void> {
    await stage.create(stage.spec('web', 'dying', 1))
    const loops = (): boolean => stage.client.crashLoop(stage.service('web'), () => true, Infinity) !== undefined
    await stage.cluster.until(() => loops() && stage.isWhole('web'), TIMEOUT_MS, 'web runs in its crash loop')
    await stage.update('web', {})
    await stage.exit('web')
  },

  /** The new task takes its time before it fails too. */
  async 'restart in a crash loop'(stage: Stage): Promise<void> {
    await stage.create(stage.spec('web', 'needy', 1, { ContainerSpec: { Env: ['NEEDS=nothing'] } }))
    await stage.cluster.advance(20_000)
    const steps = [{ command: ['sh', '-c', 'sleep 8'], per_replica: true }]
    await stage.update('web', { Labels: { [PRE_START_LABEL]: JSON.stringify(steps) } })
    await stage.cluster.advance(12_000)
  },

  async 'crash beside a waiting neighbour'(stage: Stage): Promise<void> {
    const task = { Placement: ON_ONE_HOST, Resources: { Reservations: { NanoCPUs: 3e9 } } }
    await stage.establish(stage.spec('db', 'good', 1, task))
    await stage.create(stage.spec('neighbour', 'good', 1, task))
    await stage.cluster.advance(2_000)
    await stage.crash('db')
    await stage.expect('a slot keeps its room', 'db answers', 15_000, () => stage.isWhole('db'))
    const isNamed = (): boolean => {
      const facts = { nowMs: stage.cluster.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
      const holder = `held by service ${stage.service('db').spec.Name} (3)`
      return atOnce(findProblems(stage.view, facts)).some(({ Cause }) => Cause.includes(holder))
    }
    await stage.expect('who holds the room is named', 'status names db', 45_000, isNamed)
  },

  async 'updates in two zones'(stage: Stage): Promise<void> {
    const zoneOf = (nodeId: string): string | undefined => stage.view.get('node', nodeId)?.spec.Labels?.zone
    for (const [at, node] of stage.view.list('node').entries())
      await stage.changeNodes([node], { Labels: { zone: at % 2 === 0 ? 'a' : 'b' } })
    const Placement = { Preferences: [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }] }
    await stage.establish(stage.spec('web', 'good', 2, { Placement }))
    for (let round = 1; round <= 3; round++) {
      await stage.force('web')
      await stage.succeeds('web')
      const zones = new Set(stage.client.answering('web').map(({ task }) => zoneOf(task.nodeId)))
      if (zones.size < 2) throw new ClusterViolation('an update keeps the spread', `one zone after update ${round}`)
    }
  },

  async 'small network'(stage: Stage): Promise<void> {
    const network = {
      Name: 'small',
      DriverConfiguration: { Name: 'overlay' },
      IPAMOptions: { Configs: [{ Subnet: '10.99.0.0/28' }] },
    }
    await stage.ask({ text: 'create network small', perform: (context) => createNetwork(context, network) })
    const Networks = [{ Target: stage.view.byName('network', 'small')?.id ?? '' }]
    await stage.establish(stage.spec('web', 'good', 1, { Networks }))
    await stage.create(
      stage.spec('nowhere', 'good', 16, { Networks, Placement: { Constraints: ['node.hostname==none'] } }),
    )
    await stage.cluster.advance(2_000)
    await stage.scale('web', 3)
    await stage.expect('tasks without a node use up no network', 'web grows', 15_000, () => stage.isWhole('web'))
  },
}

/** All other nodes are free, and lack the image. */
async function establishOnOneNode(stage: Stage): Promise<Node> {
  const [node, ...others] = stage.view.list('node')
  await stage.changeNodes(others, { Availability: 'pause' })
  await stage.establish(stage.spec('web', stage.settings.program))
  await stage.changeNodes(others, { Availability: 'active' })
  return node!
}
