// `swarmctl network check`: which nodes test which connections, and what their answers mean. Pure.

import { isIP } from 'node:net'
import { encryptedPortOf, sendsEncrypted, WIREGUARD_PORTS_TEXT } from '../../../api/networks/cluster-encryption.ts'
import { ADDRESS_GONE, CONNTRACK_FULL, TUNNEL_DROPPED } from '../../../api/networks/data-plane.ts'
import type { ManagerAddress } from '../../../api/networks/manager-address.ts'
import type {
  NetworkCheckJson,
  NetworkProbeJson,
  ProbeAnswer,
  ProbeRequest,
  ProbeResult,
} from '../../../api/networks/network-check.ts'
import { isEncrypted } from '../../../api/object-facts.ts'
import type { Network, Node, Task } from '../../../api/objects.ts'
import { MTU_OPTION } from '../../../api/validation/object-checks.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { usesWireguard } from '../../placement/filters.ts'
import { readdressing } from '../../problems/problem.ts'
import { find, objectName } from '../../store/lookup.ts'
import type { StoreView } from '../../store/types.ts'

export interface CheckPlan {
  readonly request: ProbeRequest
  /** the nodes that are up, which run the tests */
  readonly nodes: readonly Node[]
}

/** @param term name or id of a network; empty for all networks */
export function planCheck(view: StoreView, term: string): CheckPlan {
  const networkIds = term === '' ? [] : [find(view, 'network', term).id]
  const nodes = view.list('node').filter(({ status }) => status.state === 'ready')
  const managers = view.list('node').flatMap((node): ManagerAddress[] => {
    return node.manager ? [{ nodeId: node.id, address: node.manager.address }] : []
  })
  return {
    request: { networkIds, managers },
    nodes: [...nodes].sort((a, b) => compareText(objectName(a), objectName(b))),
  }
}

export interface CheckedNode {
  readonly node: Node
  /** the node's answer, or the reason why the node did not answer */
  readonly answer: ProbeAnswer | { readonly error: string; readonly isTimeout?: boolean }
}

export function checkResult(view: StoreView, checked: readonly CheckedNode[]): NetworkCheckJson {
  const probes: NetworkProbeJson[] = []
  const problems: string[] = []
  const causes = addressCauses(view, checked)
  for (const { node, answer } of checked) {
    const from = objectName(node)
    if ('error' in answer) {
      problems.push(`${from} tested nothing: ${answer.error}${answer.isTimeout ? timeoutHint(view, node) : ''}`)
      const full = fullTableOf(view, node.id)
      if (full) problems.push(`on ${from}, ${full}`)
      continue
    }
    problems.push(...(answer.hostProblems ?? []).map((problem) => `on ${from}, ${problem}`))
    const down = (id: string) => view.get('node', id)?.status.state !== 'ready'
    for (const result of answer.results.filter(({ to }) => !down(to))) {
      const to = objectName(view.get('node', result.to)!)
      const network = result.kind === 'network' ? view.get('network', result.networkId) : undefined
      if (network) probes.push(probeJson(result, network, from, to))
      const isRejected = result.kind === 'control' && result.state === 'refused'
      const cause =
        causes.get(result.to) ??
        (result.kind === 'network' ? causes.get(node.id) : undefined) ??
        (isRejected ? undefined : tableCause(view, [result.to, node.id]))
      const problem = problemOf(result, { from, fromId: node.id, to, network, view, results: answer.results, cause })
      if (problem !== '') problems.push(problem)
    }
  }
  // Each node tests IPv4 before IPv6. The sort is stable, so it keeps this order.
  probes.sort((a, b) => compareText(a.Network, b.Network) || compareText(a.From, b.From) || compareText(a.To, b.To))
  return {
    Nodes: checked.map(({ node, answer }) => ({
      ID: node.id,
      Hostname: objectName(node),
      Error: 'error' in answer ? answer.error : '',
    })),
    Probes: probes,
    Problems: problems,
    Untested: view
      .list('node')
      .filter(({ status }) => status.state !== 'ready')
      .map(objectName)
      .sort(compareText),
  }
}

/**
 * By node id, for nodes that no other node can reach: a text that says what is wrong with the node's announced address. A wrong address
 * breaks both directions, because other nodes drop packets that come from an unknown address.
 */
function addressCauses(view: StoreView, checked: readonly CheckedNode[]): ReadonlyMap<string, string> {
  const results = checked.flatMap(({ answer }) => ('error' in answer ? [] : answer.results))
  // Only unencrypted networks prove that a node's announced address works, because WireGuard follows a changed address by itself.
  // A cluster that encrypts all traffic has no other proof.
  const encryptsAll = sendsEncrypted(view.cluster()?.encryption)
  const plain = results.filter((result) => (encryptsAll ? result.kind === 'network' : isUnencryptedProbe(view, result)))
  const reached = new Set(plain.filter(({ answered }) => answered > 0).map(({ to }) => to))
  return new Map(
    checked.flatMap(({ node, answer }): readonly (readonly [string, string])[] => {
      if (reached.has(node.id)) return []
      const gone = node.dataPath?.problems.find(({ code }) => code === ADDRESS_GONE)
      if (gone) return [[node.id, `${objectName(node)} reports: ${gone.message}`]]
      const lack = 'error' in answer ? undefined : answer.lacksAddress
      if (!lack) return []
      const { address, others } = lack
      const has = `${objectName(node)} announces ${address}, but has ${others.join(', ') || 'no address'}`
      const nat = `behind a NAT, ${address} must lead to it and be the source of its packets, with ${encryptsAll ? WIREGUARD_PORTS_TEXT : `UDP ${node.dataPath?.port}`} let through`
      return [
        [
          node.id,
          `${has}: if its address has changed, ${readdressing(view, node)} with the new one as --advertise-addr; ${nat}`,
        ],
      ]
    }),
  )
}

function fullTableOf(view: StoreView, nodeId: string): string | undefined {
  return view.get('node', nodeId)?.dataPath?.problems.find(({ code }) => code === CONNTRACK_FULL)?.message
}

/** Names an end whose conntrack table is full. That node's line in the result has the remedy. */
function tableCause(view: StoreView, ends: readonly string[]): string | undefined {
  const id = ends.find((end) => fullTableOf(view, end))
  return id && `the conntrack table of ${objectName(view.get('node', id)!)} is full`
}

function timeoutHint(view: StoreView, node: Node): string {
  const managers = view
    .list('node')
    .flatMap(({ id, manager, status }) => (manager && status.state === 'ready' ? id : []))
  return `; ${tableCause(view, [node.id, ...managers]) ?? "does a firewall keep it from new connections to the leader's control port?"}`
}

function probeJson(result: ProbeResult, network: Network, from: string, to: string): NetworkProbeJson {
  return {
    NetworkID: network.id,
    Network: objectName(network),
    From: from,
    To: to,
    Address: result.address,
    State: stateOf(result),
    Sent: result.sent,
    Answered: result.answered,
    RoundTripMs: result.roundTripMs,
    MTU: result.mtu,
    MTUPasses: result.mtuPasses,
  }
}

function stateOf({ sent, answered, mtuPasses }: ProbeResult): string {
  if (answered === 0) return 'unreachable'
  if (answered < sent) return 'loss'
  return mtuPasses ? 'ok' : 'mtu'
}

interface ProbeContext {
  readonly from: string
  readonly fromId: string
  readonly to: string
  readonly network: Network | undefined
  readonly view: StoreView
  readonly results: readonly ProbeResult[]
  /** what is wrong with the address or the conntrack table of one of the two nodes */
  readonly cause: string | undefined
}

/** Text for users with a hint what to check; empty if the connection works. */
function problemOf(result: ProbeResult, { from, fromId, to, network, view, results, cause }: ProbeContext): string {
  const { kind, state, address, sent, answered, mtu } = result
  if (kind === 'control') {
    if (state === 'open') return ''
    const hint =
      state === 'silent'
        ? 'a firewall seems to drop it'
        : state === 'refused'
          ? 'a firewall rejects it, or swarmd does not listen there'
          : 'there is no route'
    return `${from} cannot reach manager ${to} at ${address}/tcp: ${cause ?? hint}`
  }
  if (!network) return ''
  const by = isIP(address) === 6 ? ' by IPv6' : ''
  const where = `network ${objectName(network)}: from ${from} to ${to}${by}`
  switch (stateOf(result)) {
    case 'loss':
      return `${where} ${sent - answered} of ${sent} packets are lost${cause ? `: ${cause}` : ''}`
    case 'mtu':
      return `${where} packets of ${mtu} bytes do not pass: the hosts' network carries less than their links say; ${mtuHint(view, [fromId, result.to], network)}`
    case 'unreachable': {
      // Check the address first: a node that loses its address may briefly count as down, which also stops its tasks.
      if (cause) return `${where} nothing passes: ${cause}`
      const stopped = stoppedTaskAt(view, network.id, address)
      if (stopped) return `${where} nothing could be tested: ${stoppedHint(stopped, address)}`
      return `${where} nothing passes: ${closedInside(view, network, [result.to, fromId]) ?? unreachableHint(result, network, view, results, to)}`
    }
    default:
      return ''
  }
}

/**
 * Advice for an MTU problem. If the network has an MTU option, it must be created again, because the option cannot be changed. Otherwise
 * the network follows the smallest MTU of the nodes, so lowering one node's MTU is enough.
 */
function mtuHint(view: StoreView, ends: readonly string[], network: Network): string {
  if (Number(network.spec.DriverConfiguration?.Options?.[MTU_OPTION]) > 0)
    return `create the network again with a smaller ${MTU_OPTION}, or without it`
  const measured = ends
    .flatMap((id) => view.get('node', id)?.dataPath?.brokenPaths ?? [])
    .find(({ nodeId, mtu }) => mtu > 0 && ends.includes(nodeId))
  const size = measured ? '' : ', and "swarmctl status" tells the size within a minute'
  return `run "ip link set LINK mtu ${measured?.mtu ?? 'SIZE'}" on one of the two; running containers follow${size}`
}

/** The task that has this address, if that task does not run. A missing answer then does not mean that the network is broken. */
function stoppedTaskAt(view: StoreView, networkId: string, address: string): Task | undefined {
  const tasks = view
    .list('task')
    .filter(({ attachments }) =>
      attachments.some((one) => one.networkId === networkId && one.addresses.some((cidr) => hostOf(cidr) === address)),
    )
  return tasks.some(({ status }) => status.state === 'running') ? undefined : tasks.at(-1)
}

const hostOf = (cidr: string) => cidr.split('/')[0]

function stoppedHint(task: Task, address: string): string {
  const { state, error } = task.status
  const why = error === '' ? state : `${state}, "${error}"`
  const name = task.slot > 0 ? `${task.serviceName}.${task.slot}` : task.serviceName
  return `task ${name} at ${address} is not running (${why}); "swarmctl service ps ${task.serviceName}" shows why, check again when it runs`
}

/** Names a node whose own firewall drops what comes out of WireGuard. That node's line in the result has the rule. */
function closedInside(view: StoreView, network: Network, ends: readonly string[]): string | undefined {
  if (!usesWireguard(view, network.id)) return undefined
  const node = ends
    .map((id) => view.get('node', id))
    .find((end) => end?.dataPath?.problems.some(({ code }) => code === TUNNEL_DROPPED))
  return node && `the firewall of ${objectName(node)} drops tunnel packets on its links swc-wg*`
}

function unreachableHint(
  { to: id, address }: ProbeResult,
  network: Network,
  view: StoreView,
  results: readonly ProbeResult[],
  to: string,
): string {
  const port = view.get('node', id)?.dataPath?.port ?? view.cluster()?.dataPathPort
  const other = results.find(
    (one) => one.kind === 'network' && one.networkId === network.id && one.to === id && one.address !== address,
  )
  if (other && other.answered > 0) {
    const [passes, closed] = isIP(address) === 6 ? ['IPv4', 'IPv6'] : ['IPv6', 'IPv4']
    return `${passes} passes between the same two containers, ${closed} does not: the container at ${address} has it switched off, or a rule of its own drops it`
  }
  const host = results.find((one) => one.kind === 'host' && one.to === id)
  const between = results.find((one) => one.to === id && isUnencryptedProbe(view, one))
  if (usesWireguard(view, network.id)) {
    const inner = isEncrypted(network) && port !== undefined ? encryptedPortOf(port) : port
    return `is UDP 51833 and 51834 (WireGuard) let through between the nodes, and UDP ${inner} in and out on their links swc-wg*? ${view.get('node', id)?.dataPath?.encryptionProblem ?? ''}`.trim()
  }
  if (between && between.answered > 0)
    return `the nodes can reach each other, but the container at ${address} does not answer`
  if (host && host.answered > 0)
    return `${to} answers at ${host.address} otherwise; is UDP ${port} let through both ways?`
  return `${to} does not answer at ${host?.address ?? 'its address'} at all; is its data path address right, and UDP ${port} let through?`
}

function isUnencryptedProbe(view: StoreView, { kind, networkId }: ProbeResult): boolean {
  const network = view.get('network', networkId)
  return kind === 'network' && network !== undefined && !usesWireguard(view, network.id)
}
