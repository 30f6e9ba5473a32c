// Network problems: broken paths between nodes, a firewall that drops forwarded packets, a full conntrack table, and dead name servers.

import { encryptedPortOf, sendsEncrypted, WIREGUARD_PORTS_TEXT } from '../../api/networks/cluster-encryption.ts'
import {
  ADDRESS_GONE,
  type BrokenPath,
  CONNTRACK_FULL,
  FORWARD_DROPPED,
  FORWARDING_OFF,
  TUNNEL_DROPPED,
  UPSTREAM_DNS_DEAD,
} from '../../api/networks/data-plane.ts'
import type { Node } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { DEFAULT_DATA_PATH_PORT } from '../../api/validation/defaults.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import type { StoreView } from '../store/types.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { command, type Finding, isAway, ofNode, RESTORE_ADDRESS } from './problem.ts'

/** A broken path, whichever of its ends has reported it. */
interface Break extends Omit<BrokenPath, 'nodeId'> {
  readonly ends: readonly [Node, Node]
}

const NAMED_MAX = 5

/** The problems that a data plane reports, by their code. Each `Summary` continues a sentence that begins with the node's name. */
const REPORTED: Readonly<
  Record<string, Pick<Finding, 'Severity' | 'Summary' | 'Advice' | 'Command'> & { readonly part: string }>
> = {
  [FORWARD_DROPPED]: {
    part: 'forwarding',
    Severity: 'critical',
    Summary: 'has a firewall that drops the traffic of tasks',
    Advice: "Accept the packets of the data plane's link in that chain.",
    Command: command('network', 'check'),
  },
  [FORWARDING_OFF]: {
    part: 'link-forwarding',
    Severity: 'critical',
    Summary: 'does not forward the traffic of tasks',
    Advice:
      "Turn forwarding on, and correct the setting that turned it off: in sysctl.d, or in the link's network settings.",
    Command: command('network', 'check'),
  },
  [TUNNEL_DROPPED]: {
    part: 'tunnel-input',
    Severity: 'critical',
    Summary: 'has a firewall that drops the encrypted traffic from other nodes',
    Advice: 'Accept the tunnel packets of the links swc-wg* in that chain.',
    Command: command('network', 'check'),
  },
  [CONNTRACK_FULL]: {
    part: 'conntrack',
    Severity: 'critical',
    Summary: 'is running out of room for new connections',
    Advice: 'Raise the limit, also in /etc/sysctl.d, or find with `conntrack -L` who opens so many connections.',
    Command: command('network', 'check'),
  },
  [UPSTREAM_DNS_DEAD]: {
    part: 'dns',
    Severity: 'warning',
    Summary: 'has no working upstream DNS',
    Advice: 'Repair those servers, or name others in /etc/resolv.conf on that node.',
    Command: '',
  },
}

export function isOfPaths(code: string): boolean {
  return Object.hasOwn(REPORTED, code)
}

export function pathProblems(view: StoreView, nowMs: number): readonly ProblemJson[] {
  // An absent node has its own problem, and its last report is outdated.
  const present = view.list('node').filter((node) => node.status.state !== 'down' && !isAway(node, nowMs))
  const blamed = [...byCulprit(breaksAmong(present))]
  return [
    ...blamed.map(([node, breaks]) => ofNode(node, 'paths', brokenPaths(view, node, breaks))),
    ...present.flatMap((node) => reportedBy(view, node)),
  ]
}

function reportedBy(view: StoreView, node: Node): readonly ProblemJson[] {
  return (node.dataPath?.problems ?? []).flatMap(({ code, message: Cause }) => {
    if (!isOfPaths(code)) return []
    const { part, ...texts } = REPORTED[code]!
    const Summary = `node ${nodeName(view, node.id)} ${texts.Summary}`
    return ofNode(node, part, { ...texts, Kind: 'node-fault', Summary, Cause, Since: '' })
  })
}

function breaksAmong(nodes: readonly Node[]): readonly Break[] {
  const byId = new Map(nodes.map((node) => [node.id, node]))
  // Ignore the report of a data plane that is down, because it cannot update the report.
  const reporting = nodes.filter(({ dataPath }) => !dataPath?.problems.some(({ code }) => code === 'DATA_PLANE_DOWN'))
  return reporting.flatMap((node) =>
    (node.dataPath?.brokenPaths ?? []).flatMap(({ nodeId, ...path }): readonly Break[] => {
      const other = byId.get(nodeId)
      // Skip a path to a node that the leader cannot reach either, because that node is probably switched off.
      return other?.status.state === 'ready' ? [{ ...path, ends: [node, other] }] : []
    }),
  )
}

/** Both ends report a broken path. It is listed under the node with more broken paths; in a tie, under the one that joined later. */
function byCulprit(breaks: readonly Break[]): ReadonlyMap<Node, readonly Break[]> {
  const peers = new Map<Node, Set<Node>>()
  for (const { ends } of breaks)
    for (const [at, end] of ends.entries()) peers.set(end, (peers.get(end) ?? new Set<Node>()).add(ends[1 - at]!))
  const blamed = new Map<Node, Break[]>()
  for (const one of breaks) {
    const [culprit] = one.ends.toSorted((a, b) => peers.get(b)!.size - peers.get(a)!.size || b.number - a.number)
    const known = blamed.get(culprit!) ?? []
    known.push(one)
    blamed.set(culprit!, known)
  }
  return blamed
}

function brokenPaths(view: StoreView, node: Node, breaks: readonly Break[]): Finding {
  const name = nodeName(view, node.id)
  const others = new Set(breaks.flatMap(({ ends }) => ends.filter((end) => end !== node)))
  const names = [...others].map(({ id }) => nodeName(view, id)).sort(compareText)
  return {
    Kind: 'path-broken',
    Severity: 'critical',
    Peers: [...others].map(({ id }) => id).sort(compareText),
    Summary: `the tunnel between node ${name} and ${someOf(names, NAMED_MAX)} does not work`,
    ...(lostAddress(view, breaks) ?? fullTable(view, breaks) ?? diagnosis(view, node, name, breaks)),
    Command: command('network', 'check'),
    Since: '',
  }
}

/** A node without its address looks like one behind a firewall: no packet passes. */
function lostAddress(view: StoreView, breaks: readonly Break[]): Pick<Finding, 'Cause' | 'Advice'> | undefined {
  for (const end of breaks.flatMap(({ ends, mtu }) => (mtu === 0 ? ends : []))) {
    const gone = end.dataPath?.problems.find(({ code }) => code === ADDRESS_GONE)
    if (!gone) continue
    return {
      Cause: `node ${nodeName(view, end.id)} has lost its address ${gone.subject}`,
      Advice: RESTORE_ADDRESS,
    }
  }
  return undefined
}

/** So does a node whose conntrack table is full. */
function fullTable(view: StoreView, breaks: readonly Break[]): Pick<Finding, 'Cause' | 'Advice'> | undefined {
  const full = breaks
    .flatMap(({ ends, mtu }) => (mtu === 0 ? ends : []))
    .find(({ dataPath }) => dataPath?.problems.some(({ code }) => code === CONNTRACK_FULL))
  return (
    full && {
      Cause: `the conntrack table of node ${nodeName(view, full.id)} is full`,
      Advice: 'Raise net.netfilter.nf_conntrack_max on that node.',
    }
  )
}

/** Describes only the worst fault among the broken paths. A lesser fault is shown once the worst is repaired. */
function diagnosis(
  view: StoreView,
  node: Node,
  name: string,
  breaks: readonly Break[],
): Pick<Finding, 'Cause' | 'Advice'> {
  const dead = breaks.filter(({ mtu }) => mtu === 0)
  const isPlainDead = dead.some(({ encrypted }) => !encrypted)
  if (isPlainDead && sendsEncrypted(view.cluster()?.encryption))
    return {
      Cause: 'no packet passes through WireGuard',
      Advice: `Let ${WIREGUARD_PORTS_TEXT} through in both directions between these nodes, and UDP ${node.dataPath?.port} in and out on their links swc-wg*.`,
    }
  if (isPlainDead)
    return {
      Cause: `no packet passes on UDP ${node.dataPath?.port}`,
      Advice: 'Let that port through in both directions, in the firewalls of these nodes and of their network.',
    }
  if (dead.length > 0)
    return {
      Cause: 'no packet of an encrypted network passes',
      Advice: `Let UDP 51833 and 51834 (WireGuard) through in both directions between these nodes, and UDP ${encryptedPortOf(node.dataPath?.port || DEFAULT_DATA_PATH_PORT)} in and out on their links swc-wg*.`,
    }
  const mtu = breaks.reduce((least, one) => Math.min(least, one.mtu), Number.POSITIVE_INFINITY)
  return {
    Cause: `packets of more than ${mtu} bytes are lost, although the nodes' links allow them`,
    Advice: `Lower the MTU of the link that ${name} uses for the cluster: "ip link set LINK mtu ${mtu}" there; running containers follow.`,
  }
}
