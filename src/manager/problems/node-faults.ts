// What nodes report about themselves: engine, network, proxy, disks, certificate and backups.

import { ADDRESS_NOT_HERE, ENGINE_RULES_LOST, FATAL_PROBLEMS } from '../../api/data-plane.ts'
import { spaceLeftText } from '../../api/disk-pressure.ts'
import type { Node } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { PROXY_SERVICE } from '../../api/routes/route.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { mayRun } from '../tasks/slots.ts'
import { toSecond } from '../volumes/volume-texts.ts'
import { otherFamilies } from './address-families.ts'
import { whyNode } from './nodes.ts'
import { isOfPaths } from './paths.ts'
import { command, type Finding, isAway, ofNode } from './problem.ts'

/** A problem of one node. Its `Summary` continues a sentence that begins with "node <name>". */
type Fault = Omit<Finding, 'Since' | 'Command'> & { readonly Command?: string }

const FAULTS: Readonly<Record<string, (node: Node, nowMs: number, view: StoreView) => Fault | undefined>> = {
  engine,
  network,
  firewall,
  proxy,
  disk,
  certificate,
  backup,
  keys,
}

/** These problems are reported for the service that publishes the port, not for the node. */
const OF_PORTS: ReadonlySet<string> = new Set(['PORT_IN_USE', ADDRESS_NOT_HERE])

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
  // A drained node's engine fault matters only while tasks remain there. That is unknown for an older worker, which has no `EngineOutage`.
  const holdsDrain = isDrained && description.EngineOutage !== undefined && wholeView(view).tasksOfNode(id).some(mayRun)
  if (!description.EngineProblem || (isDrained && !holdsDrain)) return undefined
  return {
    Kind: 'node-fault',
    Severity: isDrained ? 'warning' : 'critical',
    Summary: 'has a Docker Engine that does not answer, so it can neither start nor stop tasks',
    Cause: description.EngineProblem,
    Advice: `Restart Docker on that node${isDrained ? ', so that its drain can end' : ', or drain the node'}.`,
  }
}

function network({ dataPath }: Node): Fault | undefined {
  // Every data plane reports NOT_IN_CLUSTER until it has its first records.
  const problems = (dataPath?.problems ?? []).filter(
    ({ code }) => !OF_PORTS.has(code) && !isOfPaths(code) && code !== 'NOT_IN_CLUSTER' && code !== ENGINE_RULES_LOST,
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
  return {
    Kind: 'disk-full',
    Severity: refusesWrites ? 'critical' : 'warning',
    Summary: `is short of disk and ${refusesWrites ? 'refuses writes as a manager' : 'gets no new tasks'}`,
    Cause: full.map(spaceLeftText).join('; '),
    Advice: 'See what takes the space with `docker system df` on that node, and free some.',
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
