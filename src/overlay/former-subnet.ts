// Tells the operator which containers keep this node's former subnet in use after the cluster's address ranges have changed.

import type { DataPlaneProblem } from '../api/networks/data-plane.ts'
import { compareText } from '../lib/text/compare-text.ts'
import type { EngineView } from './dns/dns-clients.ts'
import { EGRESS_NETWORK_ID, type LocalAttachment } from './records/desired-state.ts'

/** Maximum number of container names in a problem's message. */
const NAMED_MAX = 20

export function formerSubnetProblem(
  subnet: string,
  locals: Iterable<LocalAttachment>,
  containers: EngineView,
): DataPlaneProblem {
  const plain = [...locals]
    .filter(({ networkId }) => networkId === EGRESS_NETWORK_ID)
    .flatMap(({ endpointId }) => containers.names.containerOf(endpointId) ?? [])
    .flatMap(({ isTask, attachments: [first] }) => (isTask ? [] : (first?.names[0] ?? [])))
    .sort(compareText)
  const names = `${plain.slice(0, NAMED_MAX).join(' ')}${plain.length > NAMED_MAX ? ' ...' : ''}`
  const remedy = plain.length > 0 ? `, then run "docker stop ${names}" there and start them again` : ' to move them'
  const message = `containers on this node still have addresses in ${subnet}, from the former node subnet: drain the node${remedy}`
  return { code: 'OLD_NODE_SUBNET', message, subject: '' }
}
