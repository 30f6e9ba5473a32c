// Builds the list of current problems for `swarmctl status`, the web UI, notifications and metrics.

import type { Service } from '../../api/objects.ts'
import type { ProblemJson, ServiceWaitJson, StatusJson } from '../../api/observe/problems.ts'
import type { Steps } from '../../lib/async/slices.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { isJob } from '../tasks/service-settings.ts'
import { backupHints, backupProblems } from './backups.ts'
import { bindDataProblems } from './bind-data.ts'
import { userCertificateProblems, webCertificateProblems } from './certificates.ts'
import { channelProblems } from './channels.ts'
import { closedPortProblem } from './closed-ports.ts'
import { composeWriterProblems } from './compose-writers.ts'
import { copyHints, copyProblems } from './copies.ts'
import { emptyReplicaHints } from './empty-replica-hints.ts'
import { encryptionHints, encryptionProblems } from './encryption.ts'
import { externalHints } from './external-hints.ts'
import { jobProblem } from './jobs.ts'
import { lateWriteHints } from './late-write-hints.ts'
import { leftDataHints } from './left-data-hints.ts'
import { moveHints } from './move-hints.ts'
import { clockProblems, memoryProblems, nodeFaults } from './node-faults.ts'
import { absentNodes, bypassedTasks, clonedNodes, noLeader, silentNodes } from './nodes.ts'
import { otherServerProblems } from './other-servers.ts'
import { isServiceDown } from './outage.ts'
import { outdatedFolderProblems } from './outdated-folders.ts'
import { pathProblems } from './paths.ts'
import { oneLine, type ProblemFacts } from './problem.ts'
import { proxyHints } from './proxy-hints.ts'
import { refusedHostProblems } from './refused-hosts.ts'
import { type ReplicaCount, replicaCount } from './replica-count.ts'
import { rolloutHints } from './rollout-hints.ts'
import { routeSecretProblems } from './route-secrets.ts'
import { onlyFinishes, serviceWait } from './service-waits.ts'
import { routeProblems, serviceProblem } from './services.ts'
import { snapHints } from './snap-hints.ts'
import { splitHints } from './split-hints.ts'
import { spreadHints } from './spread-hints.ts'
import { storeSizeProblems } from './store-size.ts'
import { taskHints } from './task-hints.ts'
import { twoManagersHints } from './two-managers-hints.ts'
import { unkeptWriteProblems } from './unkept-writes.ts'
import { releaseProblems, updateProblem } from './updates.ts'
import { emptiedHints, problemsOfVolumes } from './volumes.ts'

/**
 * Lists the problems: critical ones first, then the oldest. Each key appears once.
 * @param view with a restricted caller's view, only that caller's problems are listed
 */
export function* findProblems(view: StoreView, facts: ProblemFacts): Steps<readonly ProblemJson[]> {
  return listed(view, facts, yield* evaluate(view, view.list('service'), facts))
}

/**
 * The list of problems, with totals of nodes, services and tasks that leave out jobs. The store may change whenever this generator yields,
 * but it never yields while it evaluates one service.
 * @param stacks if given, only problems of these stacks are listed; a missing leader is always listed
 */
export function* clusterStatus(view: StoreView, facts: ProblemFacts, stacks?: readonly string[]): Steps<StatusJson> {
  const { nowMs } = facts
  const services = stacks ? stacks.flatMap((stack) => view.servicesOfStack(stack)) : view.list('service')
  const evaluated = yield* evaluate(view, services, facts)
  const { counts, down } = evaluated
  const nodes = view.list('node')
  const inDoubt = new Set(nodes.flatMap((node) => bypassedTasks(view, node)).map(({ serviceId }) => serviceId))
  const whole = counts.filter((count) => isWhole(count) && !inDoubt.has(count.service.id))
  const problems = listed(view, facts, evaluated, stacks)
  const hints = facts.hasLeader
    ? [
        ...externalHints(view, services),
        ...leftDataHints(view, stacks),
        ...lateWriteHints(view, stacks),
        ...emptyReplicaHints(view, counts),
        ...splitHints(view, counts),
        ...(stacks
          ? []
          : [
              ...rolloutHints(view),
              ...twoManagersHints(view),
              ...encryptionHints(view),
              ...emptiedHints(view),
              ...proxyHints(view),
              ...snapHints(view),
            ]),
        ...backupHints(view, stacks),
        ...copyHints(view, stacks),
        ...taskHints(view, counts, nowMs),
        ...moveHints(view, counts, nowMs),
        ...(yield* spreadHints(view, whole, nowMs)),
      ]
    : []
  const waits = facts.hasLeader ? yield* waitsOf(view, services, evaluated, nowMs) : []
  return {
    Problems: problems,
    ...(hints.length > 0 && { Hints: hints }),
    ...(down.length > 0 && { Down: down.toSorted(compareText) }),
    ...(waits.length > 0 && { Waits: waits }),
    Nodes: { Ready: nodes.filter(({ status }) => status.state === 'ready').length, Total: nodes.length },
    Services: { Whole: whole.length, Total: counts.length },
    Tasks: {
      Running: counts.reduce((sum, { running }) => sum + running, 0),
      Desired: counts.reduce((sum, { desired }) => sum + desired, 0),
    },
  }
}

interface Evaluated {
  readonly counts: ReplicaCount[]
  /** the names of the services that are down, but have no problem for that yet */
  readonly down: string[]
  readonly ofReplicas: ProblemJson[]
  readonly ofJobs: ProblemJson[]
  readonly ofUpdates: ProblemJson[]
  readonly ofServers: ProblemJson[]
  readonly ofPorts: ProblemJson[]
}

function* evaluate(view: StoreView, services: readonly Service[], facts: ProblemFacts): Steps<Evaluated> {
  const { nowMs, hasLeader } = facts
  const evaluated: Evaluated = {
    counts: [],
    down: [],
    ofReplicas: [],
    ofJobs: [],
    ofUpdates: [],
    ofServers: [],
    ofPorts: [],
  }
  const note = (list: ProblemJson[], find: () => ProblemJson | undefined): void => {
    const problem = hasLeader && find()
    if (problem) list.push(problem)
  }
  for (const { id } of services) {
    yield
    const service = view.get('service', id)
    if (service && hasLeader)
      evaluated.ofServers.push(...otherServerProblems(view, service), ...unkeptWriteProblems(view, service))
    if (service?.stopped) continue
    if (service && runsAsJob(service)) note(evaluated.ofJobs, () => jobProblem(view, service, nowMs))
    else if (service) {
      const count = replicaCount(view, service, nowMs)
      evaluated.counts.push(count)
      const problem = hasLeader && serviceProblem(view, count, facts)
      if (problem) evaluated.ofReplicas.push(problem)
      else if (hasLeader && isServiceDown(view, count, nowMs) && !onlyFinishes(view, count, nowMs))
        evaluated.down.push(service.spec.Name ?? '')
      note(evaluated.ofPorts, () => closedPortProblem(view, service))
      note(evaluated.ofUpdates, () => updateProblem(view, service, nowMs))
    }
  }
  return evaluated
}

function* waitsOf(
  view: StoreView,
  services: readonly Service[],
  { ofReplicas }: Evaluated,
  nowMs: number,
): Steps<readonly ServiceWaitJson[]> {
  const explained = new Set(ofReplicas.map(({ Object: { ID } }) => ID))
  const waits: ServiceWaitJson[] = []
  for (const service of services) {
    yield
    const wait = explained.has(service.id) ? undefined : serviceWait(view, service, nowMs)
    if (wait) waits.push(wait)
  }
  return waits.sort((a, b) => compareText(a.Service, b.Service))
}

function listed(
  view: StoreView,
  facts: ProblemFacts,
  evaluated: Evaluated,
  stacks?: readonly string[],
): readonly ProblemJson[] {
  const { nowMs, onsets } = facts
  // Without a leader, list no other problem. The store is outdated, so it may show problems that are resolved, and tasks that seem late
  // only because they wait for a leader.
  const found = facts.hasLeader
    ? problemsOf(view, facts, evaluated).filter(({ Stack }) => stacks?.includes(Stack) ?? true)
    : [noLeader(view, facts)]
  return firstOfEachKey(found)
    .map((problem) => ({ ...(onsets?.keep(problem, nowMs) ?? problem), Cause: oneLine(problem.Cause) }))
    .sort(byUrgency)
}

/** Collects all problems, the most informative kinds first. The order matters, because only the first problem with each key is kept. */
function problemsOf(
  view: StoreView,
  facts: ProblemFacts,
  { ofReplicas, ofJobs, ofUpdates, ofServers, ofPorts }: Evaluated,
): readonly ProblemJson[] {
  const { nowMs } = facts
  return [
    ...silentNodes(view),
    ...absentNodes(view, facts),
    ...clonedNodes(view),
    ...nodeFaults(view, nowMs),
    ...clockProblems(view),
    ...encryptionProblems(view, nowMs),
    ...pathProblems(view, nowMs),
    ...memoryProblems(view, nowMs),
    ...ofReplicas.filter(({ Severity }) => Severity === 'critical'),
    ...refusedHostProblems(view),
    ...routeProblems(view),
    ...routeSecretProblems(view),
    ...ofReplicas,
    ...ofPorts,
    ...ofJobs,
    ...copyProblems(view),
    ...releaseProblems(view, nowMs),
    ...ofUpdates,
    ...problemsOfVolumes(view, nowMs),
    ...backupProblems(view, nowMs),
    ...bindDataProblems(view),
    ...outdatedFolderProblems(view),
    ...ofServers,
    ...composeWriterProblems(view),
    ...webCertificateProblems(view, nowMs),
    ...channelProblems(view),
    ...storeSizeProblems(view),
    ...userCertificateProblems(view, nowMs),
  ]
}

function isWhole({ running, desired, closedPort }: ReplicaCount): boolean {
  return running >= desired && !closedPort
}

function runsAsJob({ spec, jobStatus }: Service): boolean {
  return isJob(spec) || jobStatus !== undefined
}

function firstOfEachKey(problems: readonly ProblemJson[]): readonly ProblemJson[] {
  const byKey = new Map<string, ProblemJson>()
  for (const problem of problems) if (!byKey.has(problem.Key)) byKey.set(problem.Key, problem)
  return [...byKey.values()]
}

function byUrgency(a: ProblemJson, b: ProblemJson): number {
  return compareText(a.Severity, b.Severity) || compareText(a.Since, b.Since) || compareText(a.Key, b.Key)
}
