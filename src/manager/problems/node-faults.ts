// Faults of nodes that are present: engine, network, proxy, disks, certificate, backups, address family, memory and clock.

import {
  ADDRESS_NOT_HERE,
  ENGINE_RULES_LOST,
  EXTERNAL_REFUSED,
  EXTERNAL_UNKNOWN,
  FATAL_PROBLEMS,
} from '../../api/networks/data-plane.ts'
import { spaceLeftText } from '../../api/nodes/disk-pressure.ts'
import { MEMORY_KILL_NOTICE_MS } from '../../api/nodes/node-troubles.ts'
import type { Node } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { isKilledByNode } from '../../api/observe/task-cause.ts'
import { PROXY_SERVICE } from '../../api/routes/route.ts'
import { BACKDATE_MS } from '../../lib/net/x509-node.ts'
import { bytesText } from '../../lib/text/bytes-text.ts'
import { countText } from '../../lib/text/count-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { CLOCKS_DIFFER_MS } from '../../lib/time/steady-time.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { mayRun } from '../tasks/slots.ts'
import { nodeName, nodeReference, toSecond } from '../volumes/records/volume-texts.ts'
import { whyNode } from './nodes.ts'
import { isOfPaths } from './paths.ts'
import { command, type Finding, isAway, ofNode, readdressing } from './problem.ts'

/** A problem of one node. Its `Summary` continues a sentence that begins with "node <name>". */
type Fault = Omit<Finding, 'Since' | 'Command'> & { readonly Command?: string }

const FAULTS: Readonly<Record<string, (node: Node, nowMs: number, view: StoreView) => Fault | undefined>> = {
  engine,
  swarm,
  network,
  firewall,
  proxy,
  disk,
  certificate,
  backup,
  keys,
}

/** Codes of data plane problems that are reported for the service that they concern, not for the node. */
const OF_SERVICES: ReadonlySet<string> = new Set(['PORT_IN_USE', ADDRESS_NOT_HERE, EXTERNAL_REFUSED, EXTERNAL_UNKNOWN])

export function nodeFaults(view: StoreView, nowMs: number): readonly ProblemJson[] {
  // The last report of a node whose swarmd was stopped on purpose is outdated. Only its engine fault is still listed, because stopping
  // swarmd does not repair the engine.
  const up = view.list('node').filter((node) => node.status.state !== 'down')
  const present = up.filter((node) => !isAway(node, nowMs))
  const faults = up.flatMap((node) =>
    Object.entries(isAway(node, nowMs) ? { engine } : FAULTS).flatMap(([part, faultOf]) => {
      const fault = faultOf(node, nowMs, view)
      if (!fault) return []
      const Summary = `node ${node.description.Hostname || node.id} ${fault.Summary}`
      return ofNode(node, part, { ...fault, Summary, Command: fault.Command ?? whyNode(view, node), Since: '' })
    }),
  )
  return [...faults, ...otherFamilies(view, present)]
}

function engine({ id, spec, description }: Node, _nowMs: number, view: StoreView): Fault | undefined {
  const isDrained = spec.Availability === 'drain'
  // A drained node's engine fault matters only while tasks remain there.
  const holdsDrain = isDrained && wholeView(view).tasksOfNode(id).some(mayRun)
  if (!description.EngineProblem || (isDrained && !holdsDrain)) return undefined
  return {
    Kind: 'node-fault',
    Severity: isDrained ? 'warning' : 'critical',
    Summary: 'has a Docker Engine that does not answer, so it can neither start nor stop tasks',
    Cause: description.EngineProblem,
    Advice: `Restart Docker on that node${isDrained ? ', so that its drain can end' : ', or drain the node'}.`,
  }
}

function swarm({ description: { EngineSwarm } }: Node): Fault | undefined {
  if (!EngineSwarm) return undefined
  return {
    Kind: 'node-fault',
    Severity: 'warning',
    Summary: 'has a Docker Engine with a Swarm of its own, which competes for ports and networks',
    Cause: 'somebody has run "docker swarm init" or "docker swarm join" on its engine',
    Advice: 'Run `swarmctl info` on that node: its warning says how to save that Swarm and leave it.',
    Command: '',
  }
}

function network({ dataPath }: Node): Fault | undefined {
  // Every data plane reports NOT_IN_CLUSTER until it has its first records.
  const problems = (dataPath?.problems ?? []).filter(
    ({ code }) => !OF_SERVICES.has(code) && !isOfPaths(code) && code !== 'NOT_IN_CLUSTER' && code !== ENGINE_RULES_LOST,
  )
  if (problems.length === 0) return undefined
  return {
    Kind: 'node-fault',
    Severity: problems.some(({ code }) => FATAL_PROBLEMS.has(code)) ? 'critical' : 'warning',
    Summary: 'has a fault in its network',
    Cause: problems.map(({ message }) => message).join('; '),
    Advice: 'Remove the cause on that node; swarmd-net then repairs the network.',
  }
}

function firewall({ dataPath }: Node): Fault | undefined {
  const lost = dataPath?.problems.find(({ code }) => code === ENGINE_RULES_LOST)
  if (!lost) return undefined
  return {
    Kind: 'node-fault',
    Severity: 'warning',
    Summary: 'has lost the firewall rules of its Docker Engine',
    Cause: lost.message,
    Advice:
      'Restart Docker on that node with `systemctl restart docker`; it then writes its rules again. Without live-restore, this stops the containers there: tasks are replaced, other containers follow their restart policy.',
  }
}

/** The proxy's message may quote other users' routes, so only `swarmctl why` shows it. */
function proxy({ description }: Node): Fault | undefined {
  if (!description.Proxy?.Problem) return undefined
  return {
    Kind: 'node-fault',
    Severity: 'critical',
    Summary: 'has an HTTP proxy that does not serve all routes',
    Cause: '',
    Advice: 'Read what the proxy reports.',
    Command: command('why', '--type', 'service', PROXY_SERVICE),
  }
}

function disk({ description: { DiskPressure: full = [] } }: Node): Fault | undefined {
  if (full.length === 0) return undefined
  const refusesWrites = full.some(({ RefusesWrites }) => RefusesWrites)
  const cacheBytes = full.map(({ BuildCacheBytes }) => BuildCacheBytes).find(Number.isFinite)
  const ofBytes = cacheBytes
    ? `The build cache takes ${bytesText(cacheBytes)}: free it with \`docker builder prune\` on that node. \`docker system df\` shows the rest.`
    : 'See what takes the space with `docker system df` on that node, and free some.'
  return {
    Kind: 'disk-full',
    Severity: refusesWrites ? 'critical' : 'warning',
    Summary: `is short of disk and ${refusesWrites ? 'refuses writes as a manager' : 'gets no new tasks'}`,
    Cause: full.map(spaceLeftText).join('; '),
    Advice: full.some(({ FreeInodes }) => FreeInodes !== undefined)
      ? 'Find the folders with the most files with `du --inodes -x` on that node, and delete some.'
      : ofBytes,
  }
}

function certificate({ description: { CertificateExpires } }: Node, nowMs: number): Fault | undefined {
  if (!CertificateExpires) return undefined
  return {
    Kind: 'certificate',
    Severity: parseTime(CertificateExpires) - nowMs < 24 * 3_600_000 ? 'critical' : 'warning',
    Summary: 'has not renewed its certificate',
    Cause: `it is valid until ${toSecond(CertificateExpires)}`,
    Advice: 'Look for "could not renew the certificate" in the log of its swarmd, and check its clock.',
    Command: '',
  }
}

function keys({ description: { ClearKeys } }: Node): Fault | undefined {
  if (!ClearKeys) return undefined
  return {
    Kind: 'node-fault',
    Severity: 'warning',
    Summary: 'has earlier keys on its disk that autolock does not protect',
    Cause: `they were set aside in ${ClearKeys}`,
    Advice: 'Move these folders to a safe place, or delete them if the cluster has all that it needs.',
  }
}

function backup({ description: { BackupProblem } }: Node): Fault | undefined {
  if (!BackupProblem) return undefined
  return {
    Kind: 'backup',
    Severity: 'warning',
    Summary: 'writes no backups of the cluster',
    Cause: BackupProblem,
    Advice: 'Remove the cause on that manager; it tries again by itself.',
  }
}

const addressOf = (node: Node): string => node.dataPathAddress || node.status.address
const familyOf = (node: Node): string => (addressOf(node).includes(':') ? 'IPv6' : 'IPv4')

/**
 * Reports nodes whose address has another family than the cluster's. They can join, but the kernel has no tunnels between IPv4 and IPv6.
 * The cluster's family is that of most nodes; in a tie, that of the node with the lowest number.
 */
function otherFamilies(view: StoreView, present: readonly Node[]): readonly ProblemJson[] {
  const nodes = present.filter((node) => addressOf(node) !== '')
  const [six, four] = ['IPv6', 'IPv4'].map((family) => nodes.filter((node) => familyOf(node) === family))
  if (!six?.length || !four?.length) return []
  const first = (some: readonly Node[]): number => Math.min(...some.map(({ number }) => number))
  const isSix = (six.length - four.length || first(four) - first(six)) > 0
  const family = isSix ? 'IPv6' : 'IPv4'
  return (isSix ? four : six).map((node) =>
    ofNode(node, 'address', {
      Kind: 'node-fault',
      Severity: 'critical',
      Summary: `node ${node.description.Hostname || node.id} has no tunnels to the nodes that use ${family}`,
      Cause: `its address ${addressOf(node)} is ${familyOf(node)}, and all nodes need the same family`,
      Advice: `Drain the node, and ${readdressing(view, node)} with an ${family} address as --advertise-addr or --data-path-addr.`,
      Command: whyNode(view, node),
      Since: '',
    }),
  )
}

const NAMED = 3

export function memoryProblems(view: StoreView, nowMs: number): readonly ProblemJson[] {
  return view.list('node').flatMap((node) => {
    const finding = node.status.state === 'down' || isAway(node, nowMs) ? undefined : memoryShortage(view, node, nowMs)
    return finding ? [ofNode(node, 'memory', finding)] : []
  })
}

/**
 * Reports a node that is out of memory; a task that reaches its own limit does not count. The tasks' statuses are checked besides the
 * node's report, because a node may be unable to read its kernel's log.
 */
export function memoryShortage(view: StoreView, { id, description }: Node, nowMs: number): Finding | undefined {
  const reported = description.MemoryShortage
  const killed = wholeView(view)
    .tasksOfNode(id)
    .filter(({ status }) => isKilledByNode(status.cause))
    .filter(({ status }) => Math.abs(nowMs - parseTime(status.timestamp)) < MEMORY_KILL_NOTICE_MS)
  if (!reported && killed.length === 0) return undefined
  const names = new Set(killed.flatMap(({ serviceId }) => view.get('service', serviceId)?.spec.Name ?? []))
  const services = [...names].sort().map((name) => `service ${name}`)
  const victims = names.size > 0 ? `, also of ${someOf(services, NAMED)}` : ''
  return {
    Kind: 'out-of-memory',
    Severity: 'warning',
    Summary: `node ${nodeName(view, id)} is out of memory`,
    Cause:
      reported?.HasKilled || killed.length > 0
        ? `its kernel has killed processes that had not reached their own memory limit${victims}`
        : 'almost no memory is available, and its programs stall',
    Advice: 'See what uses its memory. Give services memory limits and reservations, or give the node more memory.',
    Command: command('stats', '--node', nodeReference(view, id)),
    Since: reported?.Since ?? killed.map(({ status }) => status.timestamp).sort()[0] ?? '',
  }
}

const UNITS: readonly (readonly [name: string, ms: number])[] = [
  ['year', 365.25 * 86_400_000],
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
]

export function clockProblems(view: StoreView): readonly ProblemJson[] {
  const nodes = view
    .list('node')
    .filter(({ status, clockAheadMs }) => status.state === 'ready' || clockAheadMs !== undefined)
  if (nodes.every(({ clockAheadMs }) => clockAheadMs === undefined)) return []
  const usual = usualNode(nodes)
  return nodes.flatMap((node) => {
    const byMs = aheadMs(node) - aheadMs(usual)
    if (Math.abs(byMs) <= CLOCKS_DIFFER_MS) return []
    const endsConnections = Math.abs(byMs) >= BACKDATE_MS
    return ofNode(node, 'clock', {
      Kind: 'clock',
      Severity: endsConnections ? 'critical' : 'warning',
      Summary: `the clock of node ${nodeName(view, node.id)} is ${spanText(Math.abs(byMs))} ${byMs > 0 ? 'ahead of' : 'behind'} that of node ${nodeName(view, usual.id)}`,
      Cause: endsConnections ? "nodes may refuse each other's certificates" : '',
      Advice:
        'Compare `date -u` on both, and synchronize the wrong clock, for example with `timedatectl set-ntp true`.',
      Command: '',
      Since: '',
    })
  })
}

/**
 * The node with the median clock, with which the others are compared, because the leader's own clock may be the wrong one. Of two nodes in
 * the middle, it is the one whose clock is closer to the leader's.
 */
function usualNode(nodes: readonly Node[]): Node {
  const sorted = nodes.toSorted((a, b) => aheadMs(a) - aheadMs(b))
  const [low, high] = [sorted[Math.floor((sorted.length - 1) / 2)]!, sorted[Math.floor(sorted.length / 2)]!]
  return Math.abs(aheadMs(low)) <= Math.abs(aheadMs(high)) ? low : high
}

function aheadMs({ clockAheadMs = 0 }: Node): number {
  return clockAheadMs
}

function spanText(spanMs: number): string {
  const [name, unitMs] = UNITS.find(([, ms]) => spanMs >= 1.5 * ms) ?? ['second', 1_000]
  return countText(Math.round(spanMs / unitMs), name)
}
