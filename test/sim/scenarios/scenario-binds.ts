// Scenarios with bind mounts.

import type { MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import { atOnce } from '../../../src/lib/async/slices.ts'
import { findProblems } from '../../../src/manager/problems/find-problems.ts'
import { isReadyAndActive } from '../../../src/manager/tasks/slots.ts'
import { volumeBlockers } from '../../../src/manager/volumes/removal/retirement.ts'
import { COMMON_PATH, PICKY_HOST, PICKY_PATH } from '../cluster/cluster-programs.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const PLACED = 'placement'
const ON_ITS_DATA = 'a database runs only on its data'

export const BIND_SCENARIOS = {
  async 'bind source on one node'(stage: Stage): Promise<void> {
    await stage.establish(binding(stage, 'web', { Source: PICKY_PATH, ReadOnly: true }, stage.settings.replicas))
    const hosts = (): readonly unknown[] =>
      stage.view.list('task').map(({ nodeId }) => stage.view.get('node', nodeId)?.description.Hostname)
    await stage.expect(PLACED, 'no task has tried another node', 0, () => hosts().every((host) => host === PICKY_HOST))
  },

  async 'same contents in a bind mount'(stage: Stage): Promise<void> {
    if (stage.view.list('node').filter(isReadyAndActive).length < 2) return
    await stage.establish(binding(stage, 'web', { Source: COMMON_PATH }, 1))
    const { machine, task } = stage.client.answering('web')[0]!
    await stage.changeNodes([stage.view.get('node', task.nodeId)!], { Availability: 'pause' })
    await stage.crash('web')
    const hasMoved = (): boolean => stage.client.answering('web').some((one) => one.machine !== machine)
    await stage.expect(PLACED, 'web answers on another node', 60_000, hasMoved)
  },

  async 'database in a bind mount'(stage: Stage): Promise<void> {
    const { cluster, client } = stage
    const Mounts: readonly MountSpec[] = [{ Type: 'bind', Source: '/srv/pg', Target: '/var/lib/postgresql/data' }]
    // Only a worker can be cut off for minutes without an election.
    const hasWorker = stage.view.list('node').some((node) => node.role === 'worker' && isReadyAndActive(node))
    const Placement = { Constraints: hasWorker ? ['node.role==worker'] : [] }
    await stage.establish(stage.spec('pg', 'good', 1, { ContainerSpec: { Args: ['postgres'], Mounts }, Placement }))
    const { machine, task } = client.answering('pg')[0]!
    const setAvailability = (Availability: 'drain' | 'active'): Promise<void> =>
      stage.changeNodes([stage.view.get('node', task.nodeId)!], { Availability })
    const waitsFor = async (seconds: number): Promise<void> => {
      for (let second = 0; second < seconds; second++) {
        await cluster.advance(1_000)
        const stray = client.answering('pg').find((one) => one.machine !== machine)
        if (stray) throw new ClusterViolation(ON_ITS_DATA, `pg answers on ${stray.machine.host}`)
      }
      const isHeld = (): boolean =>
        volumeBlockers(stage.view, task.nodeId, cluster.clock.wallMs()).some(({ IsDatabase }) => IsDatabase)
      await stage.expect(ON_ITS_DATA, 'the folder keeps its node from leaving', 0, isHeld)
    }
    const isHome = (): boolean => client.answering('pg')[0]?.machine === machine
    await setAvailability('drain')
    await waitsFor(40)
    await setAvailability('active')
    await stage.expect(ON_ITS_DATA, 'pg returns after the drain', TIMEOUT_MS, isHome)
    if (!hasWorker) return
    await stage.cutOff(machine, () => waitsFor(360))
    await stage.expect(ON_ITS_DATA, 'pg returns after the silence', TIMEOUT_MS, isHome)
  },

  /** Neighbours make the writer's node the scheduler's last choice. */
  async 'data in a bind mount'(stage: Stage): Promise<void> {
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

function binding(stage: Stage, name: string, mount: MountSpec, replicas: number): ServiceSpec {
  return stage.spec(name, 'good', replicas, { ContainerSpec: { Mounts: [{ Type: 'bind', Target: '/d', ...mount }] } })
}
