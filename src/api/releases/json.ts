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
  /** 0 or absent: no limit */
  readonly TimeoutMs?: number
}

export interface ReleasedService {
  /** as for `POST /services/create`; a reference to a secret or config of the same request has no id */
  readonly Spec: ServiceSpec
  /** as the header X-Registry-Auth */
  readonly RegistryAuth?: string
  /** If given, the release is refused when the service's spec has changed since this version (`PlannedAction.Version`). */
  readonly Version?: number
}

export interface ReleasedPayload {
  /** as for `POST /secrets/create` or `/configs/create` */
  readonly Spec: SecretSpec
  /** If given, an object with this name already exists at this version, and only its labels are updated. */
  readonly Version?: number
}

/** The body of `POST /swarmd/stacks/{name}/releases`. */
export interface DeployRequest extends ReleaseOptions {
  /** Other services of the stack stay as they are, unless `Prune` is set. */
  readonly Services: readonly ReleasedService[]
  readonly Prune?: boolean
  /** The leader creates these before it stores the release. This field and those below need `LEVELS.releaseObjects`. */
  readonly Networks?: readonly NetworkCreateBody[]
  readonly Secrets?: readonly ReleasedPayload[]
  readonly Configs?: readonly ReleasedPayload[]
  /** The ids of the stack's networks, secrets and configs to remove once the release is live, unless they are still needed. */
  readonly CleanUp?: readonly string[]
  /** The specs are from a backup, so no job and no `pre_start` step runs. */
  readonly Restore?: boolean
}

/** The body of `POST /swarmd/stacks/{name}/rollback`. */
export interface RollbackRequest extends ReleaseOptions {
  /** default: the newest good release that differs from what runs; after a rollback that only undid a scale, `EarlierVersion` */
  readonly Number?: number
}

export interface ReleaseAnswer {
  /**
   * - `new`: `Release` is stored.
   * - `unchanged`: `Release` already has, or is about to reach, the requested state.
   * - `busy`: nothing is stored, because `Release` runs and must end first. The client plans again after its end.
   */
  readonly Outcome: 'new' | 'unchanged' | 'busy'
  readonly Release: ReleaseJson
  /** keyed by service name */
  readonly Warnings: Readonly<Record<string, readonly string[]>>
  /** only for `unchanged`: what the request has cleaned up */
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
  /** absent while the service does not exist */
  readonly ServiceID?: string
  readonly Action: ReleaseStep['action']
  readonly State: ReleaseStep['state']
  readonly Reason?: string
  readonly TimedOut?: true
  /** the task whose output explains the failure */
  readonly TaskID?: string
}

export interface ReleaseServiceJson {
  readonly Name: string
  /** with its digest, if it was pinned */
  readonly Image: string
  /** names, which end with the version: `shop_key.2` */
  readonly Secrets: readonly string[]
  readonly Configs: readonly string[]
  /** Only with `?specs=1`. Equal specs have equal ids, so a client can detect a difference even in values that it may not see. */
  readonly SpecID?: string
  /** only with `?specs=1`; networks are named, not given by id */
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
  readonly User: string
  readonly Message: string
  readonly CreatedAt: string
  readonly EndedAt?: string
  /** `superseded`: it was live, and a later release exists */
  readonly State: ReleaseState | 'superseded'
  readonly Reason?: string
  readonly RollbackOnFailure: boolean
  /** the number of the release that rolls this one back */
  readonly TakenBackBy?: number
  readonly Steps: readonly ReleaseStepJson[]
  /** only for a release that was live */
  readonly CleanUp?: readonly CleanedObjectJson[]
  readonly Services?: readonly ReleaseServiceJson[]
}
