// Scenarios with what is older than 0.9.0: a node that is refused while its containers run, and the stored state of a whole cluster.

import { OLDEST_VERSION } from '../../../src/api/cluster/oldest-version.ts'
import { PIN_LABEL } from '../../../src/api/cluster/rollout.ts'
import { OLDEST_LEVEL } from '../../../src/api/feature-levels.ts'
import { ACCESS_LABEL_PREFIX } from '../../../src/api/rbac/remote-access.ts'
import type { MountSpec } from '../../../src/api/spec.ts'
import { COPIES_LABEL, COPY_EVERY_LABEL, VOLUMES_LABEL, WAIT_LABEL } from '../../../src/api/volumes/labels.ts'
import { removeNode } from '../../../src/manager/control/cluster/nodes.ts'
import { removeVolume } from '../../../src/manager/control/volumes/volume-maintenance.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import { proposeCurrent } from '../../../src/manager/store/propose-current.ts'
import { type StoreView, type Transaction, updateTo } from '../../../src/manager/store/types.ts'
import type { Run } from '../checks/cluster-client.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import { clusterUpdate } from '../users/cluster-operator.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const NO_SUCCESSOR = 'a writer on a refused node gets no successor'
const NAMED = 'a refused node is listed'
const RETURNS = 'the services of a refused node return'
const OPENS = 'an old cluster opens at the floor'
/** the levels of 0.8.0 and 0.2.0 */
const [LAST_REFUSED_LEVEL, STORED_LEVEL] = [OLDEST_LEVEL - 1, 5]
const ACCESS = 'serial=0A,root=r,until=2100-01-01T00:00:00Z,address=tcp://m1:2376'

/** If their node were only silent, each of these would start on another one within seconds. */
const FOLDER = '/srv/bound'
const WRITERS: Readonly<Record<string, MountSpec>> = {
  copied: {
    Source: 'copied',
    Target: '/d',
    VolumeOptions: { Labels: { [COPIES_LABEL]: '1', [COPY_EVERY_LABEL]: '5s' } },
  },
  shared: { Source: 'shared', Target: '/d', VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } } },
  bound: { Type: 'bind', Source: FOLDER, Target: '/d' },
}
const NAMES = Object.keys(WRITERS)

export const FLOOR_SCENARIOS = {
  async 'refused node that is upgraded'(stage: Stage): Promise<void> {
    const machine = await establish(stage)
    if (!machine) return
    const writers = NAMES.flatMap((name) => stage.client.answering(name))
    await stage.withFault(machine, 'gets an old swarmd', async () => {
      await refuse(stage, machine)
      await install(stage, machine, OWN_FEATURE_LEVEL)
      await expectReturn(stage, machine)
      await stage.cluster.advance(10_000)
      expectRunning(stage, RETURNS, writers)
    })
  },

  async 'refused node that is drained and upgraded'(stage: Stage): Promise<void> {
    const machine = await establish(stage)
    if (!machine) return
    await stage.withFault(machine, 'gets an old swarmd', async () => {
      await refuse(stage, machine)
      await drainAndUpdate(stage, machine)
      await install(stage, machine, OLDEST_LEVEL)
      await expectReturn(stage, machine, ['copied', 'shared'])
      // The folder does not leave in a drain.
      await stage.changeNodes([stage.nodeOf(machine)], { Availability: 'active' })
      await expectReturn(stage, machine)
    })
  },

  async 'refused node that is removed'(stage: Stage): Promise<void> {
    const machine = await establish(stage)
    if (!machine) return
    const { id } = stage.nodeOf(machine)
    await stage.withFault(machine, 'gets an old swarmd', async () => {
      await refuse(stage, machine)
      await drainAndUpdate(stage, machine)
      await stage.ask({ text: `node rm --force ${machine.host}`, perform: (context) => removeNode(context, id, true) })
      const folder = stage.view.volumeAt(id, FOLDER)
      if (folder)
        await stage.ask({ text: 'volume rm --force', perform: (context) => removeVolume(context, folder.id, true) })
      const hasMoved = (name: string): boolean => stage.isWhole(name) && isElsewhere(stage, name, machine)
      await stage.expect(RETURNS, 'all run on other nodes', TIMEOUT_MS, () => NAMES.every(hasMoved))
      await install(stage, machine, OWN_FEATURE_LEVEL)
    })
  },

  /** The way past the floor: swarmd is stopped on all nodes at once. A follower, if there is one, has died under the old version. */
  async 'stored cluster of an old version'(stage: Stage): Promise<void> {
    const { cluster, client, settings } = stage
    const followers = cluster.machines.filter(({ manager }) => manager && !manager.isLeader)
    const dead = followers.length > 1 && settings.victim === 'follower' ? followers[0] : undefined
    const isPinned = !dead || settings.replicas % 2 === 1
    const Placement = { Constraints: dead ? [`node.hostname!=${dead.host}`] : [] }
    await stage.establish(stage.spec('web', 'good', settings.replicas, { Placement }))
    const before = client.answering('web')
    const expectLevel = (level: number, withinMs: number): Promise<void> =>
      stage.expect(OPENS, `the level is ${level}`, withinMs, () => levelOf(stage) === level)
    await stage.withFault(cluster.leader()!, 'stores the state of an old version', async () => {
      await stage.ask({
        text: `store the level ${STORED_LEVEL}${isPinned ? ' with a pin' : ''}`,
        perform: (context) => proposeCurrent(context, (view) => oldState(view, isPinned)),
      })
      for (const machine of cluster.machines) machine.kill()
      dead?.powerOff()
      for (const machine of cluster.machines) machine.featureLevel = machine === dead ? STORED_LEVEL : OWN_FEATURE_LEVEL
      for (const machine of cluster.machines) machine.start()
      await cluster.advance(30_000)
      await expectLevel(OLDEST_LEVEL, 0)
      const serial = (): string | undefined => stage.view.byName('user', 'ann')?.certificate?.serial
      await stage.expect(OPENS, 'the access label has become a user', 0, () => serial() === '0A')
      if (isPinned) await stage.ask(FINISH)
      if (dead) {
        await cluster.advance(15_000)
        await expectLevel(OLDEST_LEVEL, 0)
        await staysOutside(stage, dead)
        await removeManager(stage, dead)
      }
      await expectLevel(OWN_FEATURE_LEVEL, 15_000)
      expectRunning(stage, OPENS, before)
    })
  },
}

const FINISH = clusterUpdate('cluster upgrade --finish', ({ Labels: { [PIN_LABEL]: _, ...Labels } = {}, ...spec }) => ({
  ...spec,
  Labels,
}))

/** @returns the worker that runs all writers and a replica of `web`; undefined if the cluster has no worker */
async function establish(stage: Stage): Promise<SimMachine | undefined> {
  const machine = stage.cluster.machines.find(({ up, manager }) => up && !manager)
  if (!machine) return undefined
  const others = stage.view.list('node').filter(({ id }) => id !== machine.files?.nodeId)
  await stage.changeNodes(others, { Availability: 'pause' })
  await stage.establish(stage.spec('web', 'good', 1))
  for (const [name, mount] of Object.entries(WRITERS)) {
    const spec = stage.spec(name, 'good', 1, { ContainerSpec: { Mounts: [mount] } })
    await stage.establish({ ...spec, Labels: { [VOLUMES_LABEL]: 'stay', [WAIT_LABEL]: '5s' } })
  }
  await stage.changeNodes(others, { Availability: 'active' })
  const hasCopy = (): boolean => stage.view.volumesNamed('copied').some(({ copies }) => copies.length > 0)
  await stage.expect('volumes', 'the volume has a copy', TIMEOUT_MS, hasCopy)
  return machine
}

async function install(stage: Stage, machine: SimMachine, featureLevel: number): Promise<void> {
  stage.cluster.trace(machine.host, `gets the level ${featureLevel}`)
  await stage.cluster.settled(machine.terminate(), 'swarmd stops')
  machine.featureLevel = featureLevel
  machine.start()
}

/** The refusal holds through an election, and while the old swarmd no longer asks. */
async function refuse(stage: Stage, machine: SimMachine): Promise<void> {
  await install(stage, machine, LAST_REFUSED_LEVEL)
  await stage.expect(NAMED, `status names ${machine.host}`, 5_000, () => isNamed(stage, machine))
  await stage.expect(RETURNS, 'web, which has no data, moves', 60_000, () => isElsewhere(stage, 'web', machine))
  await staysRefused(stage, machine, 30)
  machine.kill()
  await stage.elect()
  await staysRefused(stage, machine, 30)
  machine.start()
}

/** Lasts longer than a drain waits for a task. */
async function drainAndUpdate(stage: Stage, machine: SimMachine): Promise<void> {
  await stage.changeNodes([stage.nodeOf(machine)], { Availability: 'drain' })
  await staysRefused(stage, machine, 30)
  for (const name of NAMES) await stage.updateTo(name, 'good')
  await staysRefused(stage, machine, 360)
}

async function staysRefused(stage: Stage, machine: SimMachine, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second += 5) {
    await stage.cluster.advance(5_000)
    const stray = NAMES.find((name) => !stage.isWhole(name) || isElsewhere(stage, name, machine))
    if (stray) throw new ClusterViolation(NO_SUCCESSOR, `${stray} does not run on ${machine.host} alone`)
    await stage.expect(NAMED, `status still names ${machine.host}`, 0, () => isNamed(stage, machine))
  }
}

async function expectReturn(stage: Stage, machine: SimMachine, names = NAMES): Promise<void> {
  await stage.expect(NAMED, `status no longer names ${machine.host}`, 30_000, () => stage.listed(machine) === '')
  const isDone = (name: string): boolean => !stage.client.lackOf(stage.service(name)) && stage.isWhole(name)
  await stage.expect(RETURNS, 'each runs once, in its newest version', TIMEOUT_MS, () => names.every(isDone))
}

function expectRunning(stage: Stage, property: typeof RETURNS | typeof OPENS, runs: readonly Run[]): void {
  const ended = runs.find(({ task }) => !stage.client.works(task.id))
  if (ended) throw new ClusterViolation(property, `${ended.task.serviceName} (${ended.task.id}) was stopped`)
}

function isNamed(stage: Stage, machine: SimMachine): boolean {
  return stage.listed(machine).includes(OLDEST_VERSION)
}

function isElsewhere({ client }: Stage, name: string, machine: SimMachine): boolean {
  return client.running().some((run) => run.task.serviceName === name && run.machine !== machine)
}

function levelOf({ cluster }: Stage): number | undefined {
  return cluster.leader()?.manager?.store.cluster()?.featureLevel
}

function oldState(view: StoreView, isPinned: boolean): Transaction {
  const cluster = view.cluster()!
  const Labels = {
    ...cluster.spec.Labels,
    [`${ACCESS_LABEL_PREFIX}ann`]: ACCESS,
    ...(isPinned && { [PIN_LABEL]: '1' }),
  }
  const managers = view
    .list('node')
    .flatMap(({ manager, ...node }) =>
      manager ? { ...node, manager: { ...manager, featureLevel: STORED_LEVEL } } : [],
    )
  return [{ ...cluster, featureLevel: STORED_LEVEL, spec: { ...cluster.spec, Labels } }, ...managers].map(updateTo)
}

/** The old manager returns as it was, and gets neither a session nor an entry. */
async function staysOutside(stage: Stage, machine: SimMachine): Promise<void> {
  const { index } = stage.view
  machine.powerOn()
  await stage.expect(NAMED, `status names ${machine.host}`, 15_000, () => isNamed(stage, machine))
  await stage.elect()
  await stage.cluster.advance(15_000)
  await stage.expect(OPENS, `${machine.host} gets no entry`, 0, () => (machine.manager?.store.index ?? 0) < index)
  machine.powerOff()
}

/** The machine returns without its state, and with this version. */
async function removeManager(stage: Stage, machine: SimMachine): Promise<void> {
  const { id } = stage.nodeOf(machine)
  await stage.changeNodes([stage.nodeOf(machine)], { Role: 'worker' })
  await stage.expect(OPENS, `${machine.host} is demoted`, 60_000, () => !stage.nodeOf(machine).manager)
  await stage.ask({ text: `node rm --force ${machine.host}`, perform: (context) => removeNode(context, id, true) })
  machine.loseState()
  machine.featureLevel = OWN_FEATURE_LEVEL
  machine.powerOn()
}
