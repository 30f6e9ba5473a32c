// Stacks come and go on a whole simulated cluster. Afterwards no manager and no worker may hold their names or ids, in any map, timer or
// listener. The simulator has no API server, usage, kept logs or real data plane: `make bench ARGS="--only churn"` covers those.

import t, { type Test } from 'tap'
import type { StoreObject } from '../../../src/api/objects.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { updateTo } from '../../../src/manager/store/types.ts'
import { type ClusterProfile, drawClusterProfile } from '../../sim/cluster/cluster-profile.ts'
import { SimulatedCluster } from '../../sim/cluster/simulated-cluster.ts'
import { ClusterFaults } from '../../sim/faults/cluster-faults.ts'
import { formCluster } from '../../sim/users/cluster-formation.ts'
import { Previews } from '../../sim/users/cluster-previews.ts'
import { Requests } from '../../sim/users/cluster-requests.ts'
import { heapHolders } from '../../support/heap-holders.ts'
import { runUntraced } from '../../support/untraced.ts'

/** Longer than the store keeps the revisions of a removed stack. */
const REST_MS = 630_000
const LIMIT_MS = 3_600_000

/** A process that starts again would forget what it has kept. */
const NO_RESTARTS: Partial<ClusterProfile> = {
  ...{ crashEveryMs: Infinity, powerEveryMs: Infinity, restartEveryMs: Infinity },
  ...{ blackoutEveryMs: Infinity, shutdownEveryMs: Infinity },
}

/** These keep their newest entries, up to a fixed number. */
const BOUNDED = ['LogTable', 'ObjectTable.#sorted', 'ObjectTable.#unmerged', 'NodeInfo.#failures']
const OF_THE_TEST = [
  ...['Traces', 'Transcript', 'ClusterCheckers', 'SessionWatch', 'ManagerPart.#accepted'],
  ...['SimulatedDisk', 'SimulatedEngine', 'SimulatedDataPlane', 'SimulatedVolumes'],
]

/** Tells which stack a text names, also by the id of one of its objects. */
class Traces {
  readonly #stacks = new Map<string, string>()

  note(object: StoreObject): void {
    const stack = this.ownerOf(nameOf(object))
    if (stack) this.#stacks.set(object.id, stack)
  }

  ownerOf(text: string): string | undefined {
    return /gone\d+/.exec(text)?.[0] ?? text.match(/[0-9a-z]{25}/g)?.flatMap((id) => this.#stacks.get(id) ?? [])[0]
  }
}

function nameOf(object: StoreObject): string {
  if (object.kind === 'task') return object.serviceName
  if (object.kind === 'release' || object.kind === 'revision') return object.stack
  return 'spec' in object && 'Name' in object.spec ? (object.spec.Name ?? '') : ''
}

interface Churn extends Partial<ClusterProfile> {
  readonly seed: number
  readonly waves: number
  readonly hasFaults: boolean
}

async function churn(t: Test, { seed, waves, hasFaults, ...given }: Churn): Promise<void> {
  const random = new SeededRandom(seed)
  const cluster = new SimulatedCluster({ ...drawClusterProfile(random), lateWorkers: 0, ...given }, random)
  const { clock, network, machines, profile } = cluster
  t.teardown(() => {
    for (const machine of machines) machine.powerOff()
  })
  const formation = { cluster, requests: new Requests(cluster, random.fork()), random: random.fork() }
  const faults = new ClusterFaults({ clock, random: random.fork(), profile, network, machines, trace: () => {} })
  await formCluster(formation)
  // Schedules count from the cluster's last update, and a simulated cluster begins without that time.
  const leader = cluster.leader()!
  await cluster.settled(formation.requests.propose(leader, [updateTo(leader.manager!.store.cluster()!)]), 'an update')
  const traces = new Traces()
  cluster.observers.add((event) => event.new && traces.note(event.new))
  const previews = new Previews(formation)
  if (hasFaults) faults.begin()
  for (let wave = 0; wave < waves; wave++) {
    const lives = ['good', 'good', 'broken', 'broken'].map((image, at) => previews.live(`gone${wave}${at}`, image))
    await clock.wait(Promise.all(lives), LIMIT_MS, 'the removal of the stacks')
  }
  faults.heal()
  // This one takes the place of the others in whatever remembers only the latest change.
  await clock.wait(previews.live('latest', 'good'), LIMIT_MS, 'the removal of the last stack')
  await cluster.advance(REST_MS)
  const exempt = new Set([...BOUNDED, ...OF_THE_TEST])
  const holders = await heapHolders({ ownerOf: (text) => traces.ownerOf(text), exempt })
  // A few stacks may be the last ones that have had some failure on some machine. What grows has more than one of each wave.
  t.same(
    [...holders].flatMap(([holder, stacks]) => (stacks.size > waves ? `${holder}: ${stacks.size} stacks` : [])),
    [],
  )
}

runUntraced(t)

t.test('nothing is kept of removed stacks', (t) =>
  churn(t, { seed: 1, waves: 1, hasFaults: false, managers: 1, workers: 1 }),
)

t.test('nor on followers, nor after faults', { timeout: 600_000 }, (t) =>
  churn(t, {
    seed: Number(process.env.SEED ?? 2),
    waves: 4,
    hasFaults: true,
    managers: 3,
    workers: 2,
    ...NO_RESTARTS,
  }),
)
