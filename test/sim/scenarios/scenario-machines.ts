// Scenarios with a machine that is half broken: its engine is away, or it exists twice.

import type { Run } from '../checks/cluster-client.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import { type ClusterProperty, ClusterViolation } from '../world/cluster-violation.ts'
import type { Stage } from './scenario-stage.ts'

const LIVE_ON = 'containers that outlive their engine keep serving'
const REPLACED = 'tasks that end with their engine are replaced'
const FIRST_STAYS = 'the first machine stays, and its clone is refused'

export const MACHINE_SCENARIOS = {
  async 'stopped engine'(stage: Stage): Promise<void> {
    const machine = await establish(stage)
    await stage.create({ ...stage.spec('everywhere', 'good'), Mode: { Global: {} } })
    await stage.cluster.advance(5_000)
    await stage.withFault(machine, 'the engine stops, and stays off', async () => {
      machine.engine.goDown()
      await expectNoTrafficToEnded(stage)
      await stage.create(stage.spec('new', 'good'))
      await stage.expect('no new task without an engine', 'new answers', 5_000, () => stage.isWhole('new'))
      await stage.expect(REPLACED, 'all replicas answer', 22_000, () => stage.isWhole('web'))
      await stage.expect(REPLACED, 'the node is down', 0, () => stage.nodeOf(machine).status.state === 'down')
      await stage.elect()
      await stage.cluster.advance(5_000)
      await expectNoTrafficToEnded(stage)
      await stage.expect(REPLACED, 'it is listed', 0, () => /Docker Engine/.test(stage.listed(machine)))
      await stage.changeNodes([stage.nodeOf(machine)], { Availability: 'drain' })
      await stage.expect(REPLACED, 'a drained node is not listed', 0, () => stage.listed(machine) === '')
      await stage.changeNodes([stage.nodeOf(machine)], { Availability: 'active' })
      machine.engine.goUp()
      const isBack = (): boolean => stage.client.answering('everywhere').some((run) => run.machine === machine)
      await stage.expect(REPLACED, 'the global service returns', 10_000, isBack)
    })
  },

  async 'stopped engine with live-restore'(stage: Stage): Promise<void> {
    const machine = await establish(stage)
    await stage.withFault(machine, 'the engine stops, its containers go on', async () => {
      machine.engine.goDown({ liveRestore: true })
      await outliveEngine(stage, machine)
      machine.engine.goUp()
    })
  },

  async 'frozen engine'(stage: Stage): Promise<void> {
    const machine = await establish(stage)
    await stage.withFault(machine, 'the engine hangs', async () => {
      machine.engine.freeze()
      await outliveEngine(stage, machine)
      machine.engine.thaw()
    })
  },

  async 'drain without an engine'(stage: Stage): Promise<void> {
    const VolumeOptions = { DriverConfig: { Options: { type: 'nfs' } } }
    const db = stage.spec('db', 'good', 1, {
      ContainerSpec: { Mounts: [{ Source: 'nfs', Target: '/d', VolumeOptions }] },
    })
    await stage.establish({ ...db, UpdateConfig: { Order: 'stop-first' } })
    const [first] = stage.client.answering('db')
    const { machine } = first!
    await stage.withFault(machine, 'the engine stops, its containers go on', async () => {
      machine.engine.goDown({ liveRestore: true })
      await stage.changeNodes([stage.nodeOf(machine)], { Availability: 'drain' })
      await stage.cluster.advance(100_000)
      await stage.expect(LIVE_ON, 'db has one writer', 0, () => stage.isWhole('db'))
      machine.engine.goUp()
      const hasMoved = (): boolean => stage.isWhole('db') && !stage.client.works(first!.task.id)
      await stage.expect(REPLACED, 'db has moved', 30_000, hasMoved)
    })
  },

  /** The clone boots beside a session, and again while the first swarmd restarts, and in an election. */
  async clone(stage: Stage): Promise<void> {
    const { cluster } = stage
    const machine = await establish(stage)
    const before = stage.client.answering('web')
    const clone = cluster.cloneOf(machine)
    const boots = async (): Promise<void> => {
      clone.start()
      await stage.expect(FIRST_STAYS, 'the clone is refused', 5_000, () => clone.isRefusedClone)
      const isNamed = (): boolean => stage.listed(machine).includes(`runs at ${clone.ip}`)
      await stage.expect(FIRST_STAYS, 'the clone is named', 15_000, isNamed)
    }
    await stage.withFault(machine, `has a clone, ${clone.host}`, async () => {
      await boots()
      await stage.elect()
      await cluster.settled(machine.terminate(), 'swarmd stops')
      if (machine.files?.role === 'worker') {
        clone.kill()
        await boots()
      }
      machine.start()
      await cluster.advance(40_000)
      await stage.expect(FIRST_STAYS, 'the clone is still named', 0, () => stage.listed(machine) !== '')
      clone.kill()
      await stage.expect(FIRST_STAYS, 'a clone that is gone is not named', 35_000, () => stage.listed(machine) === '')
      await stage.elect()
      await boots()
      await expectUntouched(stage, FIRST_STAYS, before)
      const isAsBefore = stage.nodeOf(machine).status.address === machine.ip && clone.engine.containers().length === 0
      await stage.expect(FIRST_STAYS, 'the node is where it was', 0, () => isAsBefore)
      clone.powerOff()
      await cluster.advance(15_000)
    })
  },
}

/** @returns the machine that is to break; it runs two replicas of `web` */
async function establish(stage: Stage): Promise<SimMachine> {
  const { cluster, settings, view } = stage
  await stage.establish(stage.spec('web', 'good', 2 * view.count('node')))
  const members = cluster.machines.filter(({ up }) => up)
  const follower = members.find(({ manager }) => manager && !manager.isLeader)
  const worker = members.find(({ manager }) => !manager)
  return { leader: undefined, follower, worker }[settings.victim] ?? cluster.leader()!
}

async function outliveEngine(stage: Stage, machine: SimMachine): Promise<void> {
  const before = stage.client.answering('web')
  await stage.cluster.advance(30_000)
  await expectUntouched(stage, LIVE_ON, before)
  await stage.create(stage.spec('new', 'good'))
  await stage.expect('no new task without an engine', 'new answers', 5_000, () => stage.isWhole('new'))
  const crashed = before.find((run) => run.machine === machine)!
  machine.engine.crash(crashed.task.id, 1)
  await expectNoTrafficToEnded(stage)
  await stage.expect(REPLACED, 'all replicas answer', 27_000, () => stage.isWhole('web'))
  await expectUntouched(
    stage,
    LIVE_ON,
    before.filter((run) => run !== crashed),
  )
}

function expectNoTrafficToEnded(stage: Stage): Promise<void> {
  const isClean = (): boolean => stage.client.endedWithTraffic().length === 0
  return stage.expect('no traffic to a container that has ended', 'on any node', 3_000, isClean)
}

async function expectUntouched(stage: Stage, property: ClusterProperty, runs: readonly Run[]): Promise<void> {
  const { id, spec } = stage.service('web')
  const ended = runs.find(({ task }) => !stage.client.works(task.id))
  if (ended) throw new ClusterViolation(property, `${ended.task.id} on ${ended.machine.host} was stopped`)
  const serves = (): boolean => stage.client.servingCount(id) === spec.Mode?.Replicated?.Replicas
  await stage.expect(property, 'each replica gets connections, and no further one', 1_000, serves)
}
