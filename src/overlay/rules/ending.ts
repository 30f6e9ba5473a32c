// Decides which connections with a task on a node that is down must end. They stay until another task does its work and this node's own
// probes fail, because the task may return with its process and all its sessions. Those to a single replica end even if the probes return,
// or its clients would be split between two copies with different data. Pure.

import { leastSuspected, type OverlayEndpoint } from '../../api/networks/data-plane.ts'

/**
 * Which connections to end; each level includes the previous ones. `balanced`: those through a virtual address, a published port or the
 * proxy, whose clients another task can serve at once. `incoming`: also those to the task's own address. `all`: also the task's own
 * connections to others.
 */
const ENDINGS = ['none', 'balanced', 'incoming', 'all'] as const
export type Ending = (typeof ENDINGS)[number]

export function endingOf(endpoint: OverlayEndpoint): Ending {
  if (endpoint.replaced && endpoint.contact === 'long-silent') return 'all'
  if (endpoint.superseded) return 'incoming'
  return isSilent(endpoint) && (endpoint.replaced || endpoint.hasSiblings) ? 'balanced' : 'none'
}

export function endsMore(ending: Ending, than: Ending): boolean {
  return ENDINGS.indexOf(ending) > ENDINGS.indexOf(than)
}

/**
 * Whether this node prefers the successor of a single replica. The original counts as answering, so that a few lost probes do not end its
 * connections in favour of a successor that this node cannot use.
 * @param ofService all end points of the service on the original's network
 */
export function isSuperseded(original: OverlayEndpoint, ofService: readonly OverlayEndpoint[]): boolean {
  const answering: OverlayEndpoint = { ...original, contact: 'answers' }
  const chosen = leastSuspected(ofService.map((one) => (one === original ? answering : one)))
  return chosen.length > 0 && !chosen.includes(answering)
}

export function isSilent({ contact }: OverlayEndpoint): boolean {
  return contact === 'silent' || contact === 'long-silent'
}

/** Whether conntrack must forget the connections to the end point. Without probes, only the leader's word counts. */
export function isGone(endpoint: OverlayEndpoint): boolean {
  return endpoint.contact === undefined ? endpoint.lost === true : endingOf(endpoint) !== 'none'
}
