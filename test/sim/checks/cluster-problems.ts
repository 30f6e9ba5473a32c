// Checks the list of problems. While no fault is active, it has what the client suffers from. In a converged cluster, each problem has a
// reason, and no lack of replicas stays out of it. Nothing here draws a random number or lets time pass, so it changes no run.

import { allObjects, OBJECT_KINDS } from '../../../src/api/kinds/kinds.ts'
import type { Service, Task } from '../../../src/api/objects.ts'
import type { ProblemJson } from '../../../src/api/observe/problems.ts'
import { atOnce } from '../../../src/lib/async/slices.ts'
import { parseTime } from '../../../src/lib/time/clock.ts'
import type { Manager } from '../../../src/manager/manager.ts'
import { clusterStatus, findProblems } from '../../../src/manager/problems/find-problems.ts'
import { Onsets } from '../../../src/manager/problems/onsets.ts'
import { Store } from '../../../src/manager/store/store.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { lossyBeginning, lossyStepOf } from '../../support/lossy-advice.ts'
import { completes, isSound } from '../cluster/cluster-programs.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { CHILD_KILLED } from './cluster-causes.ts'
import type { Client } from './cluster-client.ts'

/** longer than every timeout, and than a repaired mishap is shown */
const LATER_MS = 2 * 3_600_000

/** less than the minute for which a task has to run to end a crash loop */
const LOOP_LASTS_MS = 55_000

export class ProblemWatch {
  readonly #client: Client
  /** by the ids of services that are listed for a crash loop: their image and replicas when that began */
  readonly #looping = new Map<string, string>()

  constructor(client: Client) {
    this.#client = client
  }

  /** @throws {ClusterViolation} */
  look(leader: Manager, wallMs: number): void {
    const problems = problemsOf(leader, wallMs, Onsets.of(leader.store))
    const listed = new Map(problems.map(({ Key, Kind }) => [Key, Kind]))
    checkMemory(leader.store, listed, wallMs)
    checkTexts(leader.store, problems)
    checkDownServices(leader.store, listed, wallMs)
    for (const service of leader.store.list('service')) {
      const { id, spec } = service
      const replicas = spec.Mode?.Replicated?.Replicas
      if (!replicas || spec.TaskTemplate?.RestartPolicy?.Condition === 'none') continue
      const kind = listed.get(`service/${spec.Name}`)
      const wish = `${spec.TaskTemplate?.ContainerSpec?.Image} ×${replicas}`
      if (kind === 'crash-loop' && !this.#looping.has(id)) this.#looping.set(id, wish)
      if (kind) continue
      // A user who changes the service may have repaired the cause, so the count begins again.
      const loop = this.#client.crashLoop(service, (task) => task.specVersion === service.specVersion, LOOP_LASTS_MS)
      if (loop) throw new ClusterViolation('a crash loop is listed', loop)
      const isDown = this.#client.placesAtWork(service).size + this.#client.servingCount(id) === 0
      if (this.#looping.get(id) === wish && isDown)
        throw new ClusterViolation('a problem lasts while nothing serves', `${spec.Name} is no longer listed`)
      this.#looping.delete(id)
    }
  }
}

/** A server of which no task runs or has passed a check is a problem, or the summary names it, unless a user has stopped it. */
function checkDownServices(store: StoreView, listed: ReadonlyMap<string, string>, nowMs: number): void {
  const isExcuse = ({ status }: Task): boolean =>
    ['running', 'complete'].includes(status.state) || status.isUnconfirmed === true
  const names = store
    .list('service')
    .filter(
      ({ id, spec, jobStatus, stopped }) =>
        !jobStatus && !stopped && spec.Mode?.Replicated?.Replicas && !store.tasksOfService(id).some(isExcuse),
    )
    .flatMap(({ spec: { Name = '' } }) => (listed.has(`service/${Name}`) ? [] : Name))
  if (names.length === 0) return
  const { Down = [] } = atOnce(clusterStatus(store, { nowMs, hasLeader: true, reachability: () => 'reachable' }))
  const unnamed = names.find((name) => !Down.includes(name))
  if (unnamed) throw new ClusterViolation('missing replicas are listed', `${unnamed} is down, and not named`)
}

/** Programs that are killed for memory exit with a code of their own, and without a limit it is their node that has none left. */
function checkMemory(store: StoreView, listed: ReadonlyMap<string, string>, wallMs: number): void {
  for (const { id, status, awayUntil } of store.list('node')) {
    const agesMs = store
      .tasksOfNode(id)
      .filter((task) => task.status.container?.ExitCode === CHILD_KILLED && !task.spec.Resources?.Limits?.MemoryBytes)
      .flatMap((task) => (task.status.state === 'failed' ? [wallMs - parseTime(task.status.timestamp)] : []))
    const isListed = listed.has(`node/${id}/memory`)
    if (isListed && agesMs.length === 0)
      throw new ClusterViolation('each listed problem has a reason', `memory of ${id}`)
    if (!isListed && status.state === 'ready' && !awayUntil && agesMs.some((ageMs) => Math.abs(ageMs) < 300_000))
      throw new ClusterViolation('a node without memory is listed', id)
  }
}

function checkTexts(store: StoreView, problems: readonly ProblemJson[]): void {
  const lossy =
    problems.find(lossyStepOf) ?? store.list('task').find(({ status }) => lossyBeginning(status.error))?.status
  if (lossy) throw new ClusterViolation('advice begins without a loss', JSON.stringify(lossy))
}

/** The running sums are those of a store that has just loaded the same objects. */
function checkSize(store: StoreView): void {
  const fresh = new Store()
  fresh.restore(0, structuredClone(allObjects(store)))
  const kind = OBJECT_KINDS.find((one) => store.sizeBytes(one) !== fresh.sizeBytes(one))
  if (kind)
    throw new ClusterViolation(
      'the store knows its size',
      `${kind}: ${store.sizeBytes(kind)}, not ${fresh.sizeBytes(kind)}`,
    )
}

function problemsOf(leader: Manager, nowMs: number, onsets?: Onsets): readonly ProblemJson[] {
  const facts = { nowMs, hasLeader: true, reachability: (id: string) => leader.reachability(id) }
  return atOnce(findProblems(leader.store, { ...facts, ...(onsets && { onsets }) }))
}

export function checkProblems(leader: Manager, wallMs: number): void {
  const { store } = leader
  const problems = problemsOf(leader, wallMs + LATER_MS)
  checkTexts(store, problems)
  checkSize(store)
  checkSpreadHint(store, wallMs)
  const unexplained = problems.find((problem) => !isExplained(store, problem))
  if (unexplained) throw new ClusterViolation('each listed problem has a reason', JSON.stringify(unexplained))
  const keys = new Set(problems.map(({ Key }) => Key))
  const unlisted = store.list('service').find((one) => isShort(store, one) && !keys.has(`service/${one.spec.Name}`))
  if (unlisted) throw new ClusterViolation('missing replicas are listed', `service ${unlisted.spec.Name}`)
}

function checkSpreadHint(store: StoreView, nowMs: number): void {
  const { Hints = [] } = atOnce(clusterStatus(store, { nowMs, hasLeader: true, reachability: () => 'reachable' }))
  const names = Hints.flatMap(({ Command }) => /^swarmctl service rebalance (.+)/.exec(Command)?.[1]?.split(' ') ?? [])
  const usable = store
    .list('node')
    .filter(({ status, spec }) => status.state === 'ready' && (spec.Availability ?? 'active') === 'active')
  for (const name of names) {
    const tasks = store.tasksOfService(store.byName('service', name)!.id)
    const nodes = tasks
      .filter(({ desiredState, status }) => desiredState === 'running' && status.state === 'running')
      .map(({ nodeId }) => nodeId)
    if (nodes.length < 2 || new Set(nodes).size > 1 || usable.length < 2)
      throw new ClusterViolation('each listed problem has a reason', `the hint to spread ${name}`)
  }
}

function isExplained(store: StoreView, { Kind, Object: { Type, ID } }: ProblemJson): boolean {
  if (Type === 'cluster') return false
  if (Kind === 'out-of-memory')
    return store.tasksOfNode(ID).some(({ status }) => status.container?.ExitCode === CHILD_KILLED)
  // A record stays behind when a machine never learns that its join was granted.
  if (Type === 'node') return store.get('node', ID)?.description.Hostname === undefined
  if (Type === 'stack' && Kind === 'volume') return store.byName('stack', ID)?.copy?.Fill.HasData === false
  if (Type === 'stack') return store.releasesOf(ID).at(-1)?.state === 'failed'
  if (Type === 'volume') {
    const { problem, rivals, presence, copies } = store.get('volume', ID)!
    // No copy is made in the time that the check skips.
    return Boolean(problem ?? rivals) || presence === 'missing' || (Kind === 'volume-copy' && copies.length > 0)
  }
  const service = store.get('service', ID)
  if (!service) return true
  const { spec, problem, updateStatus, updateProgress, jobStatus } = service
  const tasks = store.tasksOfService(ID)
  const hasFailures = tasks.some(({ status, failures }) => failures || ['failed', 'rejected'].includes(status.state))
  const isDeaf = tasks.some(({ status }) => status.missedPorts)
  if (Kind === 'service-stuck') return problem !== undefined || updateProgress?.waitsSince !== undefined || isDeaf
  if (Kind === 'update-paused') return /paused$|^rollback/.test(updateStatus?.State ?? '')
  if (Kind === 'crash-loop') return hasFailures || tasks.some((task) => !isSound(task.spec))
  if (jobStatus) return tasks.length === 0 || tasks.some(({ status }) => status.state !== 'complete')
  const wanted = spec.Mode?.Replicated?.Replicas
  const running = runningPlaces(store, service)
  return wanted === undefined ? tasks.some(({ nodeId }) => !running.has(nodeId)) : running.size < wanted
}

/**
 * A task may be absent by design if its volume is moving, or if its program is one-shot work. The servers here exit with 0 only when they
 * are stopped, which excuses nothing.
 */
function isShort(store: StoreView, service: Service): boolean {
  const { id, spec, schedule, jobStatus } = service
  const mayBeDone = (task: Task): boolean =>
    task.status.state === 'complete' &&
    completes(task.spec) &&
    !(task.spec.RestartPolicy?.Condition === 'on-failure' && spec.EndpointSpec?.Ports?.length)
  if (schedule || jobStatus?.isIdle || store.tasksOfService(id).some(mayBeDone)) return false
  if (store.volumesOfService(spec.Name ?? '').some(({ move }) => move)) return false
  return runningPlaces(store, service).size < (spec.Mode?.Replicated?.Replicas ?? 0)
}

function runningPlaces(store: StoreView, { id }: Service): ReadonlySet<string> {
  const running = store
    .tasksOfService(id)
    .filter(({ desiredState, status }) => desiredState === 'running' && status.state === 'running')
  return new Set(running.map(({ slot, nodeId }) => (slot > 0 ? String(slot) : nodeId)))
}
