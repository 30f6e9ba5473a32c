// Scenarios with bind mounts.

import type { MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import { isReadyAndActive } from '../../../src/manager/tasks/slots.ts'
import { volumeBlockers } from '../../../src/manager/volumes/removal/retirement.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import { COMMON_PATH, PICKY_HOST, PICKY_PATH } from '../cluster/cluster-programs.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const PLACED = 'placement'
const ON_ITS_DATA = 'a replica runs only on its data'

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
    const Mounts: readonly MountSpec[] = [{ Type: 'bind', Source: '/srv/pg', Target: '/var/lib/postgresql/data' }]
    // Only a worker can be cut off without an election.
    const hasWorker = stage.view.list('node').some((node) => node.role === 'worker' && isReadyAndActive(node))
    const Placement = { Constraints: hasWorker ? ['node.role==worker'] : [] }
    await stage.establish(stage.spec('pg', 'good', 1, { ContainerSpec: { Args: ['postgres'], Mounts }, Placement }))
    const { machine } = stage.client.answering('pg')[0]!
    await waitsInDrain(stage, 'pg')
    if (!hasWorker) return
    await stage.cutOff(machine, () => staysAway(stage, 'pg', machine))
    await stage.expect(ON_ITS_DATA, 'pg returns after the silence', TIMEOUT_MS, () => answersOn(stage, 'pg', machine))
  },

  /** Neighbours make the writer's node the scheduler's last choice. */
  async 'data in a bind mount'(stage: Stage): Promise<void> {
    await stage.establish(binding(stage, 'db', { Source: '/srv/db' }, 1))
    const { machine, task } = stage.client.answering('db')[0]!
    const Placement = { Constraints: [`node.id==${task.nodeId}`] }
    await stage.establish(stage.spec('other', 'good', 3, { Placement }))
    const isHome = (): boolean => stage.isWhole('db') && stage.client.answering('db')[0]?.machine === machine
    await stage.force('db')
    await stage.succeeds('db')
    await stage.expect(PLACED, 'db stays in an update', 0, isHome)
    await stage.crash('db')
    await stage.expect(PLACED, 'db stays in a restart', TIMEOUT_MS, isHome)
    await stage.scale('db', 0)
    await stage.cluster.advance(15_000)
    await stage.scale('db', 1)
    await stage.expect(PLACED, 'db returns after a scale to 0', TIMEOUT_MS, isHome)
    if (stage.hasNodeWithout('folderData')) return
    await waitsInDrain(stage, 'db')
  },
}

async function waitsInDrain(stage: Stage, name: string): Promise<void> {
  const { machine } = stage.client.answering(name)[0]!
  await stage.changeNodes([stage.nodeOf(machine)], { Availability: 'drain' })
  await staysAway(stage, name, machine)
  await stage.changeNodes([stage.nodeOf(machine)], { Availability: 'active' })
  await stage.expect(ON_ITS_DATA, `${name} returns after the drain`, TIMEOUT_MS, () => answersOn(stage, name, machine))
}

/** Lasts longer than a failover. */
async function staysAway(stage: Stage, name: string, home: SimMachine): Promise<void> {
  const { cluster, client } = stage
  for (let second = 0; second < 40; second++) {
    await cluster.advance(1_000)
    const stray = client.answering(name).find(({ machine }) => machine !== home)
    if (stray) throw new ClusterViolation(ON_ITS_DATA, `${name} answers on ${stray.machine.host}`)
  }
  const isHeld = (): boolean => volumeBlockers(stage.view, stage.nodeOf(home).id, cluster.clock.wallMs()).length > 0
  await stage.expect(ON_ITS_DATA, 'the folder keeps its node from leaving', 0, isHeld)
}

function answersOn({ client }: Stage, name: string, machine: SimMachine): boolean {
  return client.answering(name)[0]?.machine === machine
}

function binding(stage: Stage, name: string, mount: MountSpec, replicas: number): ServiceSpec {
  return stage.spec(name, 'good', replicas, { ContainerSpec: { Mounts: [{ Type: 'bind', Target: '/d', ...mount }] } })
}
