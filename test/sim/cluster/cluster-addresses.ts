// A machine gets a new address. Its node follows without counting as down, and every manager and data plane learns the address.

import type { SeededRandom } from '../../../src/lib/random.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { SimMachine } from './cluster-machine.ts'
import type { Observer, SimulatedCluster } from './simulated-cluster.ts'

const FOLLOW_MS = 20_000
const LOOK_MS = 250

/** In a cluster without faults, because managers that all change at once may not find each other. It often takes the leader. */
export async function renumberMachine(cluster: SimulatedCluster, random: SeededRandom): Promise<void> {
  const { machines } = cluster
  const machine = random.float() < 0.4 ? cluster.leader() : machines[random.below(machines.length)]
  const nodeId = machine?.files?.nodeId ?? ''
  if (!machine?.up || cluster.leader()?.manager?.store.get('node', nodeId)?.status.state !== 'ready') return
  const violation = (detail: string) => new ClusterViolation('a node follows its address', detail)
  const observer: Observer = ({ new: next }) => {
    if (next?.kind === 'node' && next.id === nodeId && next.status.state === 'down')
      throw violation(`${machine.host} is down`)
  }
  cluster.mark(`a ${machine.manager?.isLeader ? 'leader' : machine.files?.role} gets a new address`)
  cluster.trace(machine.host, 'gets a new address')
  cluster.observers.add(observer)
  await cluster.settled(machine.renumber(), `${machine.host} restarts its node`)
  for (let waitedMs = 0; ; waitedMs += LOOK_MS) {
    const store = cluster.leader()?.manager?.store
    const unaware = machines.filter((other) => machine.manager && other.up && !other.knows(machine.address))
    const open = [
      ...(store ? staleAddresses(store, machine, machines) : ['there is no leader']),
      ...unaware.map(({ host }) => `${host} does not know the manager ${machine.address}`),
    ]
    if (open.length === 0) break
    if (waitedMs >= FOLLOW_MS) throw violation(open.join('; '))
    await cluster.advance(LOOK_MS)
  }
  cluster.observers.delete(observer)
}

/** @returns texts for people; empty if all know the machine's present address */
export function staleAddresses(
  view: StoreView,
  machine: SimMachine,
  machines: readonly SimMachine[],
): readonly string[] {
  const { host, ip, address, files } = machine
  const node = view.get('node', files?.nodeId ?? '')
  if (!node) return []
  const members = machines.flatMap(({ manager }) => (manager?.isLeader ? manager.raft.status().conf.members : []))
  const tunnels = machines.flatMap(({ up, dataPlane }) => (up && dataPlane.state.peers.get(node.id)) || [])
  const known = {
    'its record': [node.status.address],
    'its record as a manager': node.manager ? [node.manager.address] : [],
    consensus: members.filter(({ id }) => id === node.manager?.raftId).map((member) => member.address),
    'a data plane': tunnels.map((peer) => (peer.address === machine.dataPathAddress ? ip : peer.address)),
  }
  return Object.entries(known).flatMap(([who, list]) =>
    list.filter((one) => one !== ip && one !== address).map((one) => `${who} has ${one} for ${host}, not ${ip}`),
  )
}
