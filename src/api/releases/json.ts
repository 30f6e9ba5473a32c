// Requests and answers below /swarmd/stacks/{name}/releases.

import type { SecretSpec, ServiceSpec } from '../spec.ts'
import type { NetworkCreateBody } from '../validation/object-decoders.ts'
import type { CleanedObject, ReleaseCause, ReleaseState, ReleaseStep } from './records.ts'

export interface ReleaseOptions {
  /** Idempotency key: any random text. A client that retries with the same id gets the release that its first request stored. */
  readonly RequestID?: string
  readonly Message?: string
  readonly RollbackOnFailure?: boolean
  /** The client will not wait for the result. */
  readonly Detach?: boolean
  /** the time limit for the release; 0 or absent: no limit */
  readonly TimeoutMs?: number
}

export interface ReleasedService {
  /** the spec, as for `POST /services/create`; a reference to a secret or config of the same request has no id */
  readonly Spec: ServiceSpec
  /** the login for the image's registry, in the format of the header X-Registry-Auth */
  readonly RegistryAuth?: string
  /** If given, the release is refused when the service's spec has changed since this version (`PlannedAction.Version`). */
  readonly Version?: number
  /** The service's `container_name` in a project; empty if it has none. Without the field, the service keeps its name. */
  readonly ContainerName?: string
}

export interface ReleasedPayload {
  /** the spec, as for `POST /secrets/create` or `/configs/create` */
  readonly Spec: SecretSpec
  /** If given, an object with this name already exists at this version, and only its labels are updated. */
  readonly Version?: number
}

/** The body of `POST /swarmd/stacks/{name}/releases`. */
export interface DeployRequest extends ReleaseOptions {
  /** Other services of the stack stay as they are, unless `Prune` is set. */
  readonly Services: readonly ReleasedService[]
  readonly Prune?: boolean
  /**
   * Networks, secrets and configs that the leader creates before it stores the release.
   */
  readonly Networks?: readonly NetworkCreateBody[]
  readonly Secrets?: readonly ReleasedPayload[]
  readonly Configs?: readonly ReleasedPayload[]
  /** The ids of the stack's networks, secrets and configs to remove once the release is live, unless they are still needed. */
  readonly CleanUp?: readonly string[]
  /** The specs are from a backup, so no job and no `pre_start` step runs. */
  readonly Restore?: boolean
  /** Starts the tasks again that have ended for good, as `docker compose up` starts stopped containers. Finished one-shot work stays. */
  readonly StartEnded?: boolean
  /** Replaces the grace period of the tasks that the release replaces or scales down. Needs `LEVELS.stopTimes`. */
  readonly StopSeconds?: number
  /**
   * How long the release's new tasks may fail their health checks, in services whose `io.swarmctl.first-start` is the default of `up`. At
   * most a day. Needs `LEVELS.firstStartTimes`.
   */
  readonly FirstStartMs?: number
  /** The names of services whose steps fail with their first failed or unhealthy task, because the client can do without them. */
  readonly Optional?: readonly string[]
}

/** The body of `POST /swarmd/stacks/{name}/rollback`. */
export interface RollbackRequest extends ReleaseOptions {
  /**
   * The release to return to. The default is the newest good release that differs from what runs. If the last release was a rollback that
   * only changed numbers of replicas, the default is its `UndoesOnlyScale.EarlierVersion`.
   */
  readonly Number?: number
}

export interface ReleaseAnswer {
  /**
   * - `new`: a new release was stored, and `Release` describes it.
   * - `unchanged`: the existing release in `Release` already has, or is about to reach, the requested state.
   * - `busy`: nothing was stored, because the release in `Release` is still running. The client plans again when that one has ended.
   */
  readonly Outcome: 'new' | 'unchanged' | 'busy'
  readonly Release: ReleaseJson
  /** the warnings for each service, keyed by the service's name */
  readonly Warnings: Readonly<Record<string, readonly string[]>>
  /** only for the outcome `unchanged`: the networks, secrets and configs that the request has cleaned up */
  readonly CleanUp?: readonly CleanedObjectJson[]
}

export interface CleanedObjectJson {
  readonly Kind: CleanedObject['kind']
  readonly Name: string
  readonly State: CleanedObject['state']
  readonly Reason?: string
}

export interface ReleaseStepJson {
  readonly Service: string
  /** the service's id; absent while the service does not exist */
  readonly ServiceID?: string
  readonly Action: ReleaseStep['action']
  readonly State: ReleaseStep['state']
  readonly Reason?: string
  readonly TimedOut?: true
  /** The service has crashed after it had converged, and the release waits to see whether it recovers. */
  readonly OnTrial?: true
  /** The service's crashes do not count for now, because this service, which it needs, has been slow to listen. */
  readonly AwaitedListener?: string
  /** the task whose output explains the failure */
  readonly TaskID?: string
}

export interface ReleaseServiceJson {
  readonly Name: string
  /** the image's name, with its digest if it was pinned */
  readonly Image: string
  /** the names of the service's secrets, including their version suffix: `shop_key.2` */
  readonly Secrets: readonly string[]
  readonly Configs: readonly string[]
  /**
   * Identifies the spec; only sent with `?specs=1`. Equal specs have equal ids, so a client can detect a difference even in values that it
   * may not see.
   */
  readonly SpecID?: string
  /** the service's spec, with names instead of ids for its networks; only sent with `?specs=1` */
  readonly Spec?: ServiceSpec
}

/** `GET /swarmd/stacks/{name}/releases` lists them oldest first and without `Services`; `GET …/releases/{number}` gives one. */
export interface ReleaseJson {
  readonly ID: string
  readonly Stack: string
  readonly Number: number
  readonly Cause: ReleaseCause
  readonly Restores?: number
  /**
   * Only on the newest release, if it is a rollback that changes nothing but numbers of replicas. `EarlierVersion`: the release to which the
   * next rollback returns, if there is one.
   */
  readonly UndoesOnlyScale?: { readonly EarlierVersion?: number }
  /** Only on an earlier release: a sentence about the external services that a rollback to it would lead to other data. */
  readonly RollbackWarning?: string
  readonly User: string
  readonly Message: string
  readonly CreatedAt: string
  readonly EndedAt?: string
  /** `superseded` means that the release was live, and that a later release exists */
  readonly State: ReleaseState | 'superseded'
  readonly Reason?: string
  readonly RollbackOnFailure: boolean
  /** by how much the time limit of a running release has grown, because it has waited for tasks to listen */
  readonly ExtraTimeMs?: number
  /** the number of the release that rolls this one back */
  readonly TakenBackBy?: number
  readonly Steps: readonly ReleaseStepJson[]
  /** the networks, secrets and configs that the release cleans up; only set once the release has become live */
  readonly CleanUp?: readonly CleanedObjectJson[]
  readonly Services?: readonly ReleaseServiceJson[]
}
