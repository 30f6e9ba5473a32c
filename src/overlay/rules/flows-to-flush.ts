// Derives from a change of the rules or of an end point which connections must be deleted or ended. stale-flows.ts says why each kind must,
// and finds these connections in conntrack.

import { mayServe, type OverlayEndpoint } from '../../api/networks/data-plane.ts'
import type { DataPlaneConfig } from '../records/data-plane-config.ts'
import type { DesiredState } from '../records/desired-state.ts'
import { type Ending, endingOf, endsMore, isGone, isSilent } from './ending.ts'
import type { Fragment } from './fragment.ts'
import { publishedUdpPort } from './published-ports.ts'
import { addressesIn } from './service-rules.ts'
import type { FlowFlush } from './stale-flows.ts'

/**
 * The connections to delete or end after an end point's record has changed.
 * @param now undefined if the record was removed
 */
export function flowsAfterChange(
  config: DataPlaneConfig,
  state: DesiredState,
  before: OverlayEndpoint,
  now: OverlayEndpoint | undefined,
): readonly FlowFlush[] {
  return [...unreachableFlows(config, state, before, now), ...newlyEnded(config, state, before, now)]
}

export function endedFlows(
  config: DataPlaneConfig,
  { networks }: DesiredState,
  endpoint: OverlayEndpoint,
  ending: Ending,
): readonly FlowFlush[] {
  if (ending === 'none') return []
  const { networkId, nodeNumber } = endpoint
  const addresses = addressesIn(config, endpoint, networks.get(networkId) ?? { ingress: false })
  return addresses.map((address) => ({ kind: 'replaced', address, networkId, nodeNumber, ending }))
}

/**
 * UDP flows that must be deleted: those to end points that were withdrawn, and those to ports that are newly published
 * or not published any more.
 */
export function staleFlows(before: readonly Fragment[], after: readonly Fragment[]): readonly FlowFlush[] {
  const now = targets(after)
  const gone = [...targets(before)].filter((address) => !now.has(address))
  const [oldPorts, newPorts] = [udpPorts(before), udpPorts(after)]
  const changed = [...oldPorts, ...newPorts].filter(([key]) => oldPorts.has(key) !== newPorts.has(key))
  return [
    ...gone.map((address): FlowFlush => ({ kind: 'back-end', address })),
    ...[...new Set(changed.map(([, port]) => port))].map((port): FlowFlush => ({ kind: 'port', port })),
  ]
}

/** Addresses of all end points between which the chains of these fragments balance connections. */
export function targets(fragments: readonly Fragment[]): ReadonlySet<string> {
  return new Set(fragments.flatMap(({ members }) => [...members.values()].flatMap(({ addresses }) => addresses)))
}

/** Published UDP ports, by the key of their set element. */
function udpPorts(fragments: readonly Fragment[]): ReadonlyMap<string, number> {
  return new Map(
    fragments.flatMap(({ elements }) =>
      elements.flatMap((element) => {
        const port = publishedUdpPort(element)
        return port === undefined ? [] : [[element.key, port] as const]
      }),
    ),
  )
}

/** The connections to delete if the change has made an end point gone, has marked its node as down, or has brought a new doubt. */
function unreachableFlows(
  config: DataPlaneConfig,
  { networks }: DesiredState,
  before: OverlayEndpoint,
  now: OverlayEndpoint | undefined,
): readonly FlowFlush[] {
  const isOver = !now || isGone(now)
  const isDoubted = now?.doubt !== undefined && now.doubt !== before.doubt
  const isGivenUp = now?.lost === true && !mayServe(now) && (!before.lost || mayServe(before))
  if (isGone(before) || !(isOver || isDoubted || isGivenUp)) return []
  const addresses = addressesIn(config, before, networks.get(before.networkId) ?? { ingress: false })
  return addresses.map((address) => ({ kind: isOver ? 'gone' : 'doubted', address }))
}

function newlyEnded(
  config: DataPlaneConfig,
  state: DesiredState,
  before: OverlayEndpoint,
  now: OverlayEndpoint | undefined,
): readonly FlowFlush[] {
  // A silent task whose record is removed never returns, and cannot close its connections itself. All of them end now, before
  // another task gets its address.
  const ending = now ? endingOf(now) : isSilent(before) ? 'all' : 'none'
  return endsMore(ending, endingOf(before)) ? endedFlows(config, state, before, ending) : []
}
