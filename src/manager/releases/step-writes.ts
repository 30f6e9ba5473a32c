// Builds the transaction with which a step gives a service its spec, or removes it. The leader acts for the user who asked for the
// release, so the step passes the same checks and rules as that user's own request would.

import type { Release, Revision, Service } from '../../api/objects.ts'
import { ADMIN, type Rights } from '../../api/rbac/rights.ts'
import type { ReleaseCause, ReleaseStep } from '../../api/releases/records.ts'
import { changeSince, differenceOf } from '../../api/revisions/difference.ts'
import { externalHost } from '../../api/services/external-host.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { isSameSpec } from '../../api/specs/spec-equality.ts'
import { integerOf } from '../../lib/encoding/exact-json.ts'
import { assert } from '../../lib/errors.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { withStepRecord } from '../audit/step-record.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { removal } from '../orchestrator/service-controller.ts'
import { authorizeChange } from '../rbac/authorize-change.ts'
import { rightsOf } from '../rbac/rights-of.ts'
import { visibleView } from '../rbac/scoped-view.ts'
import { keepingWayBack } from '../specs/open-update.ts'
import {
  acceptedSpec,
  creationOf,
  newService,
  replacementOf,
  requireSameMode,
  updatedService,
  type Writer,
  withStopGrace,
} from '../specs/service-changes.ts'
import { requireWayBack } from '../specs/way-back.ts'
import type { StoreView, Transaction } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { isMigration, isMigrationIn, withoutRun } from '../tasks/migrations.ts'
import { loginAfterRollback } from '../tasks/next-login.ts'
import { hasEnded, isLive } from '../tasks/slots.ts'
import { withoutStop } from '../tasks/stopped-service.ts'
import { endedTasks, startAgain } from './ended-tasks.ts'
import { revisionsIn } from './history.ts'

/** The most tasks that are marked for removal together with their service. More would not fit into the transaction. */
const MAX_WITHDRAWN = 100

/**
 * @param current the service of this name in the stack
 * @throws {CodedError} the same errors as a request to create, update or remove the service
 */
export function stepWrite(
  view: StoreView,
  release: Release,
  step: ReleaseStep,
  current: Service | undefined,
  context: ReconcileContext,
): Transaction {
  const rights = actingRights(view, release, context.nowMs)
  const writer = { wallMs: context.nowMs, rights }
  const revision = revisionsIn(view, release).get(step.service)
  const seen = visibleView(view, rights)
  if (revision && isRestoring(release.cause)) requireWayBack(seen, revision.spec)
  let transaction: Transaction
  if (!revision) {
    assert(current !== undefined && step.action === 'remove', 'only a removal has no revision')
    transaction = [{ kind: 'remove', objectKind: 'service', id: current.id, expectedVersion: current.meta.version }]
  } else if (current) {
    const written = isRestoring(release.cause)
      ? restored(view, writer, release, current, revision)
      : redeployed(writer, current, withLaterScale(release, current, revision.spec), revision.registryAuth)
    // A rollback may be a part of a restore procedure, whose data is not ready before its `compose start`.
    const isRollback = release.cause === 'rollback' || release.cause === 'take-back'
    const next = isRollback ? written : withoutStop(written, context.nowMs)
    acceptedSpec(view, next.spec, step.service, current)
    requireSameMode(current, next.spec)
    transaction = replacementOf(seen, current, {
      ...keepingWayBack(view, current, withStopGrace(view, current, next, release.stopGraceMs), context.nowMs),
      releaseId: release.id,
      ...(current.scaled && { scaled: undefined }),
    })
  } else {
    const spec = acceptedSpec(view, revision.spec, step.service)
    const created = newService(writer, context.random.id(), spec, revision.registryAuth)
    transaction = creationOf(seen, {
      ...(isRestoring(release.cause) ? withoutOldRun(view, release, created) : created),
      releaseId: release.id,
    })
  }
  if (release.asker && rights.role !== 'admin')
    for (const change of transaction) authorizeChange(view, { caller: release.asker.caller, rights }, change)
  const withdrawn = current && !revision ? withdrawnMigrations(view, current) : []
  const started =
    current && revision && step.startsAgain
      ? startAgain(endedTasks(view, current, revision.spec, step.startsAgain), context.nowMs)
      : []
  // Check the release's version, so that an overtaken release changes nothing more.
  return withStepRecord(view, release, [unchanged(release), ...transaction, ...withdrawn, ...started], context)
}

/**
 * If the removed service is a migration, marks its tasks for removal in the transaction that removes the service. Otherwise a waiting task
 * could still be assigned and start, only to be killed.
 */
function withdrawnMigrations(view: StoreView, service: Service): Transaction {
  if (!isMigration(view, service)) return []
  return view
    .tasksOfService(service.id)
    .filter((task) => isLive(task) && !hasEnded(task))
    .slice(0, MAX_WITHDRAWN)
    .map(removal)
}

/**
 * The rights with which the leader acts for the user who asked for the release: normally that user's current rights. An automatic rollback
 * uses the rights from the time of the request. So if a user loses their rights, their release fails but is still rolled back.
 * @throws {CodedError} FORBIDDEN if the user has no access any more
 */
export function actingRights(view: StoreView, { asker, cause }: Release, wallMs: number): Rights {
  if (!asker) return ADMIN
  return rightsFor(cause, cause === 'take-back' ? asker.rights : rightsOf(view, asker.caller, wallMs))
}

/** The role operator may roll back, but not deploy. A rollback deploys earlier specs, so it is checked with the rights of a deployer. */
export function rightsFor(cause: ReleaseCause, rights: Rights): Rights {
  return isRestoring(cause) && rights.role === 'operator' ? { ...rights, role: 'deployer' } : rights
}

export function isRestoring(cause: ReleaseCause): boolean {
  return cause === 'rollback' || cause === 'restore' || cause === 'take-back'
}

/**
 * The service after it is deployed with `spec`. If that spec is unchanged, `previousSpec` is kept, so that a rollback still has a target.
 */
export function redeployed(writer: Writer, current: Service, spec: ServiceSpec, registryAuth: string): Service {
  const next = updatedService(writer, current, spec, { registryAuth, registryAuthFrom: '' })
  const { previousSpec, previousSpecVersion, previousRegistryAuth } = current
  if (!previousSpec || !isSameSpec(current.spec, spec)) return next
  return { ...next, previousSpec, previousSpecVersion, previousRegistryAuth }
}

/** Returns `next` with the job status of `current`, so that the update starts no new run of a job. */
function keepingRun(current: Service, next: Service): Service {
  return next.jobStatus ? { ...next, jobStatus: current.jobStatus } : next
}

/** Makes a job or a one-shot migration idle, because a rollback must not run its old spec again. Other services are returned unchanged. */
function withoutOldRun(view: StoreView, release: Release, service: Service): Service {
  return service.jobStatus || isMigrationIn(view, release, service.spec) ? withoutRun(service) : service
}

/** Returns `spec` with the service's current number of replicas, if a user has scaled the service after the release was requested. */
function withLaterScale(release: Release, current: Service, spec: ServiceSpec): ServiceSpec {
  if (externalHost(spec)) return spec
  const { Mode } = current.spec
  return Mode?.Replicated && changeSince(release, current) === 'scale' ? { ...spec, Mode } : spec
}

function restored(view: StoreView, writer: Writer, release: Release, current: Service, revision: Revision): Service {
  const { Mode, TaskTemplate: { ForceUpdate: _forced, ...template } = {} } = revision.spec
  const spec: ServiceSpec =
    differenceOf(current, revision) === 'other'
      ? { ...revision.spec, TaskTemplate: { ...template, ...integerOf(current.spec.TaskTemplate, 'ForceUpdate') } }
      : { ...current.spec, ...(Mode && { Mode }) }
  const offered = { ...current, previousRegistryAuth: revision.registryAuth }
  const login = loginAfterRollback(offered, spec, view.tasksOfService(current.id))
  const next = withoutOldRun(view, release, keepingRun(current, redeployed(writer, current, spec, login)))
  if (release.cause !== 'take-back') return next
  // Use `rollback_config` only if the spec has one. Its default order is stop-first, which would lose requests for a service whose updates
  // are start-first.
  const updateStatus: Service['updateStatus'] =
    spec.RollbackConfig && !next.jobStatus
      ? { State: 'rollback_started', StartedAt: formatTime(writer.wallMs), Message: 'its release was taken back' }
      : undefined
  // If this update fails too, it must not roll back to the spec that has failed.
  return { ...next, previousSpec: undefined, previousSpecVersion: undefined, previousRegistryAuth: '', updateStatus }
}
