// Checks releases by what the pipelines have asked for and what tasks have done. It uses none of the product's code for releases.

import { PRE_START_LABEL } from '../../../src/api/hooks/pre-start.ts'
import type { Release, Service, Task } from '../../../src/api/objects.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { dependenciesOf } from '../../../src/api/stacks/depends-on.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { mayWait } from '../cluster/cluster-dependencies.ts'
import { completes, failsEarly } from '../cluster/cluster-programs.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { type ClusterProperty, ClusterViolation } from '../world/cluster-violation.ts'
import type { Client } from './cluster-client.ts'
import { MigrationWatch } from './cluster-migrations.ts'

export const STACK = 'app'
/** ten, and the last good one */
const MOST_RELEASES = 11

export class ReleaseWatch {
  readonly #cluster: SimulatedCluster
  readonly #client: Client
  readonly #migrations: MigrationWatch
  /** by the ids of releases */
  readonly #asked = new Map<string, readonly ServiceSpec[]>()
  /** the last state that each task has had, which outlives its removal */
  readonly #tasks = new Map<string, Task>()
  /** by the ids of tasks of `pre_start` steps */
  readonly #hooks = new Map<string, NonNullable<Service['preStartOf']>>()

  constructor(cluster: SimulatedCluster, client: Client) {
    this.#cluster = cluster
    this.#client = client
    this.#migrations = new MigrationWatch(cluster, client, (id) => this.#asked.get(id) ?? [])
    cluster.observers.add((event, view) => this.#observe(event, view))
  }

  asked(id: string, specs: readonly ServiceSpec[]): void {
    this.#asked.set(id, specs)
  }

  /** A user removes the stack, and with it what runs. */
  removing<T>(removal: () => Promise<T>): Promise<T> {
    return this.#migrations.excusing(removal)
  }

  /** The pipeline was told that this release is what it has asked for. */
  joined(release: Release, specs: readonly ServiceSpec[], view: StoreView): void {
    const held = specsOf(release, view)
    for (const spec of specs) {
      const image = imageOf(held.find(({ Name }) => Name === spec.Name))
      if (image !== imageOf(spec))
        violate('a live release is what was asked for', `${release.number} has ${image}, not ${imageOf(spec)}`)
    }
  }

  /** What must still settle when the faults are over. */
  complaints(): readonly string[] {
    const view = this.#cluster.leader()?.manager?.store
    if (!view) return []
    const history = view.releasesOf(STACK)
    const services = view.servicesOfStack(STACK).filter(({ preStartOf, oneOff }) => !preStartOf && !oneOff)
    const newest = history.at(-1)
    if (!newest) return services.length > 0 ? ['the stack has no release'] : []
    if (view.servicesOfStack(STACK).length === 0) return ['a removed stack has a history']
    // A release waits for half an hour for a dependency that it does not deploy itself.
    const deployed = new Set(newest.steps.map(({ service }) => service))
    const waitsForOther = services.some(
      (one) =>
        deployed.has(one.spec.Name ?? '') &&
        mayWait(view, one) &&
        !deployed.has(dependenciesOf(one.spec.Labels)[0]?.service ?? ''),
    )
    const isOpen = newest.state === 'overtaken' || (newest.state === 'running' && !waitsForOther)
    const describe = (specs: readonly ServiceSpec[]): string =>
      specs
        .map((spec) => `${spec.Name} ${imageOf(spec)} ${spec.Mode?.Replicated?.Replicas}`)
        .sort()
        .join()
    const [is, should] = [describe(services.map(({ spec }) => spec)), describe(specsOf(newest, view))]
    return [
      ...(isOpen && services.length > 0 ? [`release ${newest.number} is ${newest.state}`] : []),
      ...(history.length > MOST_RELEASES ? [`${history.length} releases are kept`] : []),
      ...(newest.state === 'live' && services.length > 0 && is !== should
        ? [`release ${newest.number} is ${should}, and the stack is ${is}`]
        : []),
    ]
  }

  #observe({ old, new: next }: StoreEvent, view: StoreView): void {
    if (next?.kind === 'task') this.#followTask(next, old === undefined, view)
    if (next?.kind === 'service') this.#checkWrite(old?.kind === 'service' ? old : undefined, next, view)
    if (old?.kind === 'revision' && view.releasesOf(STACK).some(({ revisionIds }) => revisionIds.includes(old.id)))
      violate('a kept release can be restored', `the revision of ${old.spec.Name} is removed`)
    if (old?.kind === 'release' && !next) this.#cluster.mark('releases: one is removed')
    if (next?.kind === 'release') checkFailedJobs(next, old?.kind === 'release' ? old : undefined, view)
    if (next?.kind === 'release' && old?.kind === 'release') this.#checkDoneSteps(next, old, view)
    if (next?.kind !== 'release' || (old?.kind === 'release' && old.state === next.state)) return
    this.#cluster.mark(
      `releases: ${next.cause} ${old?.kind === 'release' && old.state === 'failed' ? 'recovers' : next.state}`,
    )
    const history = view.releasesOf(STACK)
    if (history.slice(0, -1).some(({ state }) => state === 'running'))
      violate('one release runs at a time', `beside ${next.number}`)
    if (next.revisionIds.some((id) => !view.get('revision', id)))
      violate('a kept release can be restored', `${next.number} lacks a revision`)
    if (next.state === 'live' && old) this.#checkLive(next, view)
    if (next.state === 'failed' && next.rollsBackOnFailure) checkRolledBack(next, history)
  }

  #followTask(task: Task, isNew: boolean, view: StoreView): void {
    const service = view.get('service', task.serviceId)
    this.#tasks.set(task.id, task)
    if (isNew && service?.jobStatus?.isIdle && service.meta.version < task.meta.version)
      violate('a rollback runs no job', `${task.serviceName} gets the task ${task.id}`)
    if (!isNew || !service?.preStartOf) return
    const { releaseId } = service.preStartOf
    if ([...this.#hooks].some(([id, hook]) => hook.releaseId === releaseId && this.#tasks.get(id)?.status.container))
      violate('a step runs once', `${task.serviceName} gets a second task`)
    this.#hooks.set(task.id, service.preStartOf)
  }

  #checkWrite(old: Service | undefined, next: Service, view: StoreView): void {
    if (next.releaseId === undefined || next.releaseId === old?.releaseId) return
    const name = next.spec.Name
    // The same entry may hold a later release, or remove this one.
    const release = view.get('release', next.releaseId)
    if (!release) return
    if (
      view.releasesOf(STACK).some(({ number, meta }) => number > release.number && meta.createdAt < next.meta.updatedAt)
    )
      violate('one release runs at a time', `${release.number} writes ${name} after a later one`)
    if (release.cause !== 'deploy') {
      if (
        next.jobStatus &&
        (!next.jobStatus.isIdle || (old?.jobStatus && old.jobStatus.iteration !== next.jobStatus.iteration))
      )
        violate('a rollback runs no job', `${release.number} runs ${name}`)
      return
    }
    if (imageOf(old?.spec) === imageOf(next.spec)) return
    const completed = [...this.#tasks.values()].filter(({ status }) => status.state === 'complete')
    const migration = this.#asked.get(release.id)?.find(({ Name }) => Name === `${STACK}_migrate`)
    if (old && migration && (name === `${STACK}_web` || name === `${STACK}_worker`)) {
      this.#cluster.mark('releases: an update follows a migration')
      // A job runs in each release, a one-shot service once for each spec.
      const isOfRelease = (task: Task): boolean =>
        migration.Mode?.ReplicatedJob
          ? task.specVersion > release.baseIndex
          : task.spec.ContainerSpec?.Image === imageOf(migration)
      if (!completed.some((task) => task.serviceName === migration.Name && isOfRelease(task)))
        violate('a release keeps its order', `${name} is updated before the migration of release ${release.number}`)
    }
    if (next.spec.Labels?.[PRE_START_LABEL] === undefined) return
    this.#cluster.mark('releases: a service follows its pre_start')
    if (!completed.some(({ id }) => this.#hooks.get(id)?.releaseId === release.id))
      violate('a release keeps its order', `${name} gets its spec before its pre_start in release ${release.number}`)
  }

  /** A release is live when all its steps are done, and it watches no step after that. */
  #checkDoneSteps(next: Release, old: Release, view: StoreView): void {
    if (!this.#client.isCalm()) return
    for (const [at, { service: name, state }] of next.steps.entries()) {
      const service = state === 'done' && old.steps[at]?.state !== 'done' ? view.byName('service', name) : undefined
      const isExempt = !service || service.specVersion === view.index || completes(service.spec.TaskTemplate)
      const lack = isExempt ? undefined : this.#client.lackOf(service)
      if (lack) violate('a live release serves', `release ${next.number} is done with it, but ${lack}`)
    }
  }

  #checkLive(release: Release, view: StoreView): void {
    // An automatic rollback records the services that the failed release did not name, and leaves them as they are.
    const isNamed = ({ Name }: ServiceSpec): boolean =>
      release.cause !== 'take-back' || release.steps.some(({ service }) => service === Name)
    const wanted = this.#asked.get(release.id) ?? specsOf(release, view).filter(isNamed)
    for (const spec of wanted) {
      const service = view.byName('service', spec.Name ?? '')
      // A change in the same entry comes after the release.
      if (!service || service.specVersion === view.index) continue
      const wrong = (why: string): never =>
        violate('a live release is what was asked for', `${release.number}: ${spec.Name} ${why}`)
      if (imageOf(service.spec) !== imageOf(spec)) wrong(`has the image ${imageOf(service.spec)}`)
      if (failsEarly(spec.TaskTemplate) && service.spec.Mode?.Replicated?.Replicas !== 0) wrong('cannot run')
      if (release.cause === 'deploy' && service.jobStatus && !completes(spec.TaskTemplate)) wrong('cannot complete')
    }
  }
}

/** A report that was on its way when the leader decided does not count, nor does the release's time limit. */
function checkFailedJobs(next: Release, old: Release | undefined, view: StoreView): void {
  for (const [at, { service: name, state, reason = '' }] of next.steps.entries()) {
    const job = view.byName('service', name)
    if (
      state !== 'failed' ||
      old?.steps[at]?.state === 'failed' ||
      job?.releaseId !== next.id ||
      reason.startsWith('not converged')
    )
      continue
    const isComplete = view
      .tasksOfService(job.id)
      .filter(
        ({ jobIteration, status }) =>
          job.jobStatus && jobIteration === job.jobStatus.iteration && status.state === 'complete',
      )
      .some(({ meta }) => Date.parse(next.meta.updatedAt) - Date.parse(meta.updatedAt) > 20_000)
    if (isComplete) violate('a completed job fails no release', `${name} in release ${next.number}: ${reason}`)
  }
}

function checkRolledBack(failed: Release, history: readonly Release[]): void {
  const good = history.findLast(({ state, number }) => state === 'live' && number < failed.number)
  const next = history.find(({ number }) => number === failed.number + 1)
  if (good && (next?.cause !== 'take-back' || next.restores !== good.number))
    violate(
      'a failed release is taken back',
      `${failed.number} is followed by ${next?.cause} to ${next?.restores}, not to ${good.number}`,
    )
}

function specsOf({ revisionIds }: Release, view: StoreView): readonly ServiceSpec[] {
  return revisionIds.flatMap((id) => view.get('revision', id)?.spec ?? [])
}

function imageOf(spec: ServiceSpec | undefined): string | undefined {
  return spec?.TaskTemplate?.ContainerSpec?.Image
}

function violate(property: ClusterProperty, detail: string): never {
  throw new ClusterViolation(property, detail)
}
