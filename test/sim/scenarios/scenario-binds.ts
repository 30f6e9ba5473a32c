// Scenarios with bind mounts.

import { hasFeature } from '../../../src/api/feature-levels.ts'
import type { MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import { atOnce } from '../../../src/lib/async/slices.ts'
import { findProblems } from '../../../src/manager/problems/find-problems.ts'
import { isReadyAndActive } from '../../../src/manager/tasks/slots.ts'
import { COMMON_PATH, PICKY_HOST, PICKY_PATH } from '../cluster/cluster-programs.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const PLACED = 'placement'

export const BIND_SCENARIOS = {
  async 'bind source on one node'(stage: Stage): Promise<void> {
    if (hasOldNode(stage)) return
    await stage.establish(binding(stage, 'web', { Source: PICKY_PATH, ReadOnly: true }, stage.settings.replicas))
    const hosts = (): readonly unknown[] =>
      stage.view.list('task').map(({ nodeId }) => stage.view.get('node', nodeId)?.description.Hostname)
    await stage.expect(PLACED, 'no task has tried another node', 0, () => hosts().every((host) => host === PICKY_HOST))
  },

  async 'same contents in a bind mount'(stage: Stage): Promise<void> {
    if (hasOldNode(stage) || stage.view.list('node').filter(isReadyAndActive).length < 2) return
    await stage.establish(binding(stage, 'web', { Source: COMMON_PATH }, 1))
    const { machine, task } = stage.client.answering('web')[0]!
    await stage.changeNodes([stage.view.get('node', task.nodeId)!], { Availability: 'pause' })
    await stage.crash('web')
    const hasMoved = (): boolean => stage.client.answering('web').some((one) => one.machine !== machine)
    await stage.expect(PLACED, 'web answers on another node', 60_000, hasMoved)
  },

  /** Neighbours make the writer's node the scheduler's last choice. */
  async 'data in a bind mount'(stage: Stage): Promise<void> {
    if (hasOldNode(stage)) return
    await stage.establish(binding(stage, 'db', { Source: '/srv/db' }, 1))
    const { machine, task } = stage.client.answering('db')[0]!
    const Placement = { Constraints: [`node.id==${task.nodeId}`] }
    await stage.establish(stage.spec('other', 'good', 3, { Placement }))
    const isHome = (): boolean => stage.isWhole('db') && stage.client.answering('db')[0]?.machine === machine
    const isListed = (): boolean => {
      const facts = { nowMs: stage.cluster.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
      return atOnce(findProblems(stage.view, facts)).some(({ Key }) => Key === `service/db/left/${task.nodeId}`)
    }
    await stage.force('db')
    await stage.succeeds('db')
    await stage.expect(PLACED, 'db stays in an update', 0, isHome)
    await stage.crash('db')
    await stage.expect(PLACED, 'db stays in a restart', TIMEOUT_MS, isHome)
    await stage.scale('db', 0)
    await stage.cluster.advance(15_000)
    await stage.scale('db', 1)
    await stage.expect(PLACED, 'db returns after a scale to 0', TIMEOUT_MS, isHome)
    await stage.expect(PLACED, 'nothing is listed', 0, () => !isListed())
    if (stage.view.list('node').filter(({ status }) => status.state === 'ready').length < 2) return
    await stage.changeNodes([stage.view.get('node', task.nodeId)!], { Availability: 'drain' })
    await stage.expect(
      PLACED,
      'the data that stays behind is listed',
      TIMEOUT_MS,
      () => stage.isWhole('db') && isListed(),
    )
  },
}

function hasOldNode({ cluster }: Stage): boolean {
  return cluster.machines.some((machine) => !hasFeature(machine, 'bindData'))
}

function binding(stage: Stage, name: string, mount: MountSpec, replicas: number): ServiceSpec {
  return stage.spec(name, 'good', replicas, { ContainerSpec: { Mounts: [{ Type: 'bind', Target: '/d', ...mount }] } })
}
