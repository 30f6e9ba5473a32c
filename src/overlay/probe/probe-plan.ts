// Plans the probes of `swarmctl network check` on one node: the targets, and the network namespace from which each is probed.

import { isIP } from 'node:net'
import type { Peer } from '../../api/networks/data-plane.ts'
import type { ProbeRequest, ProbeResult } from '../../api/networks/network-check.ts'
import { completeRanges } from '../../api/networks/node-ranges.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { overlayMtu, underlayMtu } from '../kernel/mtu.ts'
import { closureOf } from '../records/copy-closure.ts'
import { gatewayBlock, gatewayNetwork } from '../records/data-plane-config.ts'
import type { DesiredState, LocalAttachment } from '../records/desired-state.ts'
import { encryptionStage } from '../records/desired-state.ts'

export interface ProbeTarget {
  readonly subject: Pick<ProbeResult, 'kind' | 'networkId' | 'to'>
  readonly host: string
  readonly port: number
  readonly count: number
  /** Size of the packet that is sent to test the MTU; 0: the MTU is not tested. */
  readonly mtu: number
}

export interface ProbeSpace {
  /** Path of the network namespace from which the targets are probed; empty: the host's. */
  readonly namespace: string
  readonly targets: readonly ProbeTarget[]
}

export interface ProbePlanInput {
  readonly request: ProbeRequest
  readonly state: DesiredState
  readonly locals: readonly LocalAttachment[]
  /** Path of the data plane's network namespace. */
  readonly namespace: string
}

/** Port of the discard service, where normally nothing listens. Any answer shows that the target can be reached, even a refusal. */
const CLOSED_PORT = 9
const COUNT = 10
const HOST_COUNT = 2
const FAMILIES = [4, 6]

export function planProbes({ request, state, locals, namespace }: ProbePlanInput): readonly ProbeSpace[] {
  const { self } = state
  if (!self) return []
  const wanted = (id: string) => request.networkIds.length === 0 || request.networkIds.includes(id)
  const peers = [...state.peers.values()]
    .filter(({ nodeId, port }) => nodeId !== self.nodeId && port > 0)
    .sort((a, b) => a.number - b.number)
  const gateway = gatewayNetwork(state.networks.values())
  const spaces: ProbeSpace[] = [
    { namespace: '', targets: [...peers.map(hostTarget), ...managerTargets(request, self.nodeId)] },
  ]
  const mtuOf = (network: Parameters<typeof overlayMtu>[0]) =>
    overlayMtu(network, underlayMtu(state.peers.values()), self.address, encryptionStage(state))
  if (gateway && wanted(gateway.id)) {
    const mtu = mtuOf(gateway)
    const targets = peers.flatMap((peer) => {
      const block = gatewayBlock(completeRanges(self.ranges), gateway, peer.number)
      return block ? [networkTarget(gateway.id, peer, block.address, mtu)] : []
    })
    spaces.push({ namespace, targets })
  }
  const byNetwork = groupBy(state.endpoints.values(), ({ networkId }) => networkId)
  for (const network of [...state.networks.values()].sort((a, b) => compareText(a.id, b.id))) {
    const all = (byNetwork.get(network.id) ?? []).sort((a, b) => compareText(a.taskId, b.taskId))
    // A closed container is refused by its own node, which would count as an answer from the other.
    const closure = (local: LocalAttachment) =>
      closureOf(local, (id) => all.filter(({ taskId }) => taskId === id), state)
    const sources = locals.filter(({ networkId, sandbox }) => networkId === network.id && sandbox)
    const source = sources.find((local) => !closure(local)) ?? sources[0]
    if (network.ingress || !wanted(network.id) || !source?.sandbox) continue
    const closed = closure(source)
    const endpoints = all.filter(({ copy }) => !closed || (copy !== undefined && copy === closed.copy))
    const targets = peers.flatMap((peer) => {
      const there = endpoints.filter(({ nodeNumber }) => nodeNumber === peer.number)
      const chosen = there.find(({ serving }) => serving) ?? there[0]
      return FAMILIES.flatMap((family) => {
        const address = chosen?.addresses.find((one) => isIP(one) === family)
        return address === undefined ? [] : [networkTarget(network.id, peer, address, mtuOf(network))]
      })
    })
    if (targets.length > 0) spaces.push({ namespace: source.sandbox, targets })
  }
  return spaces.filter(({ targets }) => targets.length > 0)
}

function networkTarget(networkId: string, peer: Peer, host: string, mtu: number): ProbeTarget {
  return { subject: { kind: 'network', networkId, to: peer.nodeId }, host, port: CLOSED_PORT, count: COUNT, mtu }
}

function hostTarget({ nodeId, address }: Peer): ProbeTarget {
  return {
    subject: { kind: 'host', networkId: '', to: nodeId },
    host: address,
    port: CLOSED_PORT,
    count: HOST_COUNT,
    mtu: 0,
  }
}

function managerTargets({ managers }: ProbeRequest, selfId: string): readonly ProbeTarget[] {
  return managers
    .filter(({ nodeId }) => nodeId !== selfId)
    .map(({ nodeId, address }) => {
      const colon = address.lastIndexOf(':')
      return {
        subject: { kind: 'control', networkId: '', to: nodeId },
        host: address.slice(0, colon).replace(/^\[|\]$/g, ''),
        port: Number(address.slice(colon + 1)),
        count: HOST_COUNT,
        mtu: 0,
      }
    })
}
