// What the store keeps about releases. A release is one state of a whole stack, with the steps that lead there. Its specs are stored as
// separate objects (revisions), because one transaction cannot hold a large stack, and because most releases share most specs.

import type { Caller } from '../rbac/caller.ts'
import type { Rights } from '../rbac/rights.ts'
import type { ServiceSpec } from '../spec.ts'

/** One spec of one service. It never changes. */
export interface RevisionRecord {
  readonly stack: string
  /** the spec, in the same form as in a stored service */
  readonly spec: ServiceSpec
  /** The X-Registry-Auth header; empty: the service keeps its login. The API never shows it. */
  readonly registryAuth: string
}

/**
 * - `deploy`, `rollback`: a user has asked for the release.
 * - `restore`: a user has brought services back from a backup.
 * - `take-back`: an automatic rollback, because the previous release has failed.
 * - `change`, `scale`: services were changed one by one, and the leader has recorded the result. `scale` changes only numbers of replicas.
 * - `found`: the stack existed before its first release, and the leader has recorded its state.
 */
export type ReleaseCause = 'deploy' | 'rollback' | 'restore' | 'take-back' | 'change' | 'scale' | 'found'

/** A release that has become `live` keeps this state even when later releases follow, so that it stays a target for rollbacks. */
export type ReleaseState = 'running' | 'live' | 'failed' | 'overtaken'

export interface ReleaseStep {
  /** the service's full name */
  readonly service: string
  /** `keep`: the service has its spec already, and only has to be healthy */
  readonly action: 'create' | 'update' | 'keep' | 'remove'
  /** `waiting`: the service is still unchanged. `applied`: it has its new spec, and its tasks are being updated. */
  readonly state: 'waiting' | 'applied' | 'done' | 'failed'
  /** The service's `pre_start` steps run before it gets its spec. */
  readonly runsPreStart?: true
  /** The step starts the tasks again that have ended for good: all of them, only those that have failed, or a migration whose data was replaced. */
  readonly startsAgain?: 'ended' | 'failed' | 'migration'
  /**
   * The id of the job that runs the most recently started `pre_start` step. It is stored so that this step does not run again, even if
   * somebody removes the job.
   */
  readonly preStartJobId?: string
  /** The step failed in a `pre_start` step, and not after those had succeeded. A leader before 0.10.0 does not note it. */
  readonly hasFailedPreStart?: true
  /** The store's index when the step's migration had ended. A leader before 0.10.0 does not note it. */
  readonly migratedIndex?: number
  /** The wall times between which the step has waited for a backup. While it waits, `untilMs` is the latest end. */
  readonly backupWait?: { readonly sinceMs: number; readonly untilMs: number }
  /** The step failed because its new tasks returned too many 5xx responses. This failure is final. */
  readonly hasTooMany5xx?: true
  /** The step failed only because a task does not listen yet. That task may be migrating data, so the release does not roll back. */
  readonly mayBeMigrating?: true
  /** When the step was opened again, because its service had crashed while the others converged (RFC 3339). */
  readonly recheckedAt?: string
  /** When those crashes began (RFC 3339). The task history soon forgets that. */
  readonly crashingSince?: string
  /** The crashes have gone on after `recheckedAt`, so the release's time limit no longer grows for a trial. */
  readonly keepsCrashing?: true
  /** A needed service that has been slow to listen. So crashes do not count for now, or a `pre_start` step waits. */
  readonly awaitedListener?: string
  /** for users: what the step waits for, why it has failed, or a warning once it is done */
  readonly reason?: string
  /** The step has failed after it had created its service. If the service is missing, somebody has removed it. */
  readonly hasCreated?: true
  /** The step failed because the release timed out. */
  readonly timedOut?: true
  /** the task whose output explains the failure */
  readonly taskId?: string
}

/** A network, secret or config that a release removes when it is live. */
export interface CleanedObject {
  readonly kind: 'network' | 'secret' | 'config'
  readonly id: string
  readonly name: string
  readonly state: 'waiting' | 'removed' | 'kept'
  /** a text for users that says why the object was not removed */
  readonly reason?: string
}

/** The `container_name` that a service has in its project. */
export interface ContainerName {
  /** the service's full name */
  readonly service: string
  /** empty if the service has none */
  readonly name: string
}

export interface ReleaseRecord {
  readonly stack: string
  /** the release's number, counted from 1 in each stack; the stored history may have gaps */
  readonly number: number
  readonly cause: ReleaseCause
  /** for `rollback` and `take-back` (automatic rollback): the number of the release that this release restores */
  readonly restores?: number
  /** the user who asked for the release; empty if the cluster acted by itself, or if the user is unknown */
  readonly user: string
  readonly message: string
  /** The user on whose behalf the leader acts, with the rights at the time of the request. undefined if the release changes nothing. */
  readonly asker?: { readonly caller: Caller; readonly rights: Rights }
  /** the ids of the revisions of all services of the stack, sorted by the services' names */
  readonly revisionIds: readonly string[]
  /** One step for each service that the request names or removes, in the order of execution. */
  readonly steps: readonly ReleaseStep[]
  readonly cleanUp?: readonly CleanedObject[]
  /** Sorted by service. A service is missing until an `up` has told its name. */
  readonly containerNames?: readonly ContainerName[]
  /** The version of the live release before its `containerNames` changed. None of its steps has run since. */
  readonly stepsVersion?: number
  readonly state: ReleaseState
  /** for users: why the release failed or what superseded it, unless a step gives the reason */
  readonly reason: string
  /** when the release ended (RFC 3339); empty while it runs */
  readonly endedAt: string
  /** the store's index when the release was made; a service with a higher `specVersion` was changed later */
  readonly baseIndex: number
  readonly rollsBackOnFailure: boolean
  /** No client waits for the result. */
  readonly isDetached: boolean
  /** While the release waits for the data of a copy: `CopyFill.ID`. */
  readonly awaitsFill?: string | undefined
  /** the release's time limit; with 0, it times out only if its services make no progress */
  readonly timeoutMs: number
  /** replaces the grace period of the tasks that the release replaces or scales down */
  readonly stopGraceMs?: number
  /** as `DeployRequest.FirstStartMs` */
  readonly firstStartMs?: number
  /** as `DeployRequest.Optional` */
  readonly optional?: readonly string[]
}
