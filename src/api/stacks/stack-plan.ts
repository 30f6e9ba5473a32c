// The labels of a stack's objects, and the request and the answer of a plan for its deployment.

import type { ReleaseAnswer } from '../releases/json.ts'
import type { ConfigReference, Driver, IpamConfig, Labels, Platform, SecretReference, ServiceSpec } from '../spec.ts'
import type { FieldChange } from '../specs/spec-diff.ts'

export const STACK_LABEL = 'com.docker.stack.namespace'
export const COMPOSE_PROJECT_LABEL = 'com.docker.compose.project'
/** The image's name in the Compose file, without the digest to which the service's image is pinned. */
export const STACK_IMAGE_LABEL = 'com.docker.stack.image'
/**
 * The contents of a secret or config cannot be changed, so a changed one is created again under another name. This
 * label of the new object contains the name in the Compose file.
 */
export const VERSION_OF_LABEL = 'io.swarmctl.version-of'
/** Lists the other stacks that declare a secret or config with the same name and contents, separated by commas. */
export const SHARED_WITH_LABEL = 'io.swarmctl.shared-with'
/** On a secret or config with the label of a stack whose files call it external. Neither a clean-up nor the stack's removal deletes it. */
export const OUTLIVES_LABEL = 'io.swarmctl.outlives-stack'
/** On a secret or config with the label of a stack that `secret create` or `config create` has made, and not a deployment. */
export const BY_HAND_LABEL = 'io.swarmctl.by-hand'

export function outlivesStack(labels: Labels | undefined): boolean {
  return labels?.[OUTLIVES_LABEL] !== undefined
}

export function sharersOf(labels: Labels | undefined): readonly string[] {
  return labels?.[SHARED_WITH_LABEL]?.split(',').filter(Boolean) ?? []
}

export function withSharers(labels: Labels, stacks: readonly string[]): Labels {
  const { [SHARED_WITH_LABEL]: _before, ...rest } = labels
  const others = [...new Set(stacks)].filter((stack) => stack !== labels[STACK_LABEL]).sort()
  return others.length === 0 ? rest : { ...rest, [SHARED_WITH_LABEL]: others.join(',') }
}

/**
 * Used instead of a stack's name to plan objects without a stack. The plan then compares each wanted object with the
 * existing object of the same name, even if that object belongs to a stack.
 */
export const ANY_STACK = ''

export interface WantedNetwork {
  readonly Name: string
  readonly Driver?: string
  readonly Options?: Labels
  readonly IPAM?: { readonly Driver?: string; readonly Config?: readonly IpamConfig[] }
  readonly Internal?: boolean
  readonly Attachable?: boolean
  readonly EnableIPv6?: boolean
  readonly Labels?: Labels
}

/** A secret or config without its contents. */
export interface WantedPayload {
  readonly Name: string
  readonly Labels?: Labels
  /** SHA-256 of the contents in hexadecimal; empty if a secret driver provides the contents */
  readonly Digest: string
  readonly Driver?: Driver
  readonly Templating?: Driver
}

export interface WantedService {
  /** the service's spec without its references to secrets and configs, which are in `Secrets` and `Configs` */
  readonly Spec: ServiceSpec
  readonly Secrets: readonly SecretReference[]
  readonly Configs: readonly ConfigReference[]
  /** whether the service keeps the pinned digest of its image if the files name the same image as before */
  readonly KeepImage: boolean
  /** whether a replicated service keeps its present number of replicas, because the files state none */
  readonly KeepScale?: boolean
  /** as `ReleasedService.ContainerName` */
  readonly ContainerName?: string
}

export interface ExternalNames {
  readonly Secrets: readonly string[]
  readonly Configs: readonly string[]
}

export interface WantedStack {
  readonly Networks: readonly WantedNetwork[]
  readonly Secrets: readonly WantedPayload[]
  readonly Configs: readonly WantedPayload[]
  readonly Services: readonly WantedService[]
  /** The names of the secrets and configs that the files call external. With this field, the plan updates their OUTLIVES_LABEL. */
  readonly External?: ExternalNames
  /** whether to remove objects of the stack that are not listed here */
  readonly Prune: boolean
  /** as `DeployRequest.StartEnded` */
  readonly StartEnded?: boolean
  /** The bind sources that stay in Compose's folders, or that a copy's fill creates. The plan does not miss them on other nodes. */
  readonly Folders?: readonly string[]
}

export type StackObjectKind = 'network' | 'secret' | 'config' | 'service'

export interface PlannedAction {
  readonly Kind: StackObjectKind
  readonly Name: string
  /**
   * `rotate`: the contents have changed, so a new object replaces `From`. `keep`: the object differs from the wanted
   * one, but cannot be changed. Secrets, configs and networks are removed last, when no service uses them any more.
   */
  readonly Action: 'create' | 'update' | 'rotate' | 'none' | 'keep' | 'remove'
  /** id of the existing object */
  readonly ID?: string
  /** version of the existing object at the time of planning */
  readonly Version?: number
  readonly From?: string
  /** for secrets and configs: the name in the Compose file; `Name` may have a version number at its end */
  readonly Base?: string
  /** for an update of a shared or external secret or config: all its labels, including those that are not in the Compose file */
  readonly Labels?: Labels
  readonly Changes: readonly FieldChange[]
  /** for services: how many running tasks are replaced or stopped */
  readonly Tasks?: number
  /** for services: one line that says whether the service counts as a database, and what follows from that */
  readonly Role?: string
  /** for services: one line that names the folders for whose node the replicas wait */
  readonly NoFailover?: string
  /**
   * For services: what the deployment will say about two writers of one mount. A newer image alone can cause these, so they are not among
   * the plan's warnings, which go to standard error: the Git timer takes a new line there for a failed search for images.
   */
  readonly Warnings?: readonly string[]
  /** for services: set if the service asks for `start-first`, but is a database server */
  readonly StopsFirst?: true
  /**
   * For services: `job` if the release runs the job again; `start` if it starts ended tasks again; `retry` if it retries the failed update
   * of an unchanged service.
   */
  readonly Again?: 'job' | 'start' | 'retry'
  /** for services: the release does not change this service until the listed services are updated */
  readonly WaitsFor?: readonly string[]
  /** for services: the `pre_start` steps that the release runs first, each as its image (if it has its own) and its command */
  readonly PreStart?: readonly string[]
  /** for services: the database servers that stop while this one-shot service, or a `pre_start` step of this service, runs */
  readonly StopsServers?: readonly string[]
  /**
   * For a service that is removed: when that happens. Either `last`, or before the service that `Before` names. `Frees` then says what that
   * service needs from the removed one, such as "port 80/tcp".
   */
  readonly Goes?: 'last' | { readonly Before: string; readonly Frees: string }
  /** for services: values that the files do not set, and that the service therefore keeps */
  readonly Kept?: {
    readonly ForceUpdate?: number
    readonly Image?: string
    readonly Platforms?: readonly Platform[]
    readonly Replicas?: number
  }
}

/** A change of a service's `container_name`. An empty name means none. */
export interface Renaming {
  readonly Service: string
  readonly From: string
  readonly To: string
}

export interface StackPlan {
  /** name of the stack, or ANY_STACK */
  readonly Stack: string
  /** Raft index of the store for which the plan was made; undefined if swarmctl made the plan */
  readonly StoreVersion?: number
  /** the release that the deployment would create or find; undefined if the cluster would deploy without a release */
  readonly Release?: {
    /** the outcome that the deployment would return */
    readonly Outcome: ReleaseAnswer['Outcome']
    /** the number of the release that runs now */
    readonly Running?: number
  }
  /** Ids of the objects to remove (`DeployRequest.CleanUp`). undefined for ANY_STACK, and if swarmctl made the plan. */
  readonly Surplus?: readonly string[]
  /** the actions, in the order of execution */
  readonly Actions: readonly PlannedAction[]
  /** the changed `container_name`s, which alone make no release */
  readonly Renamings?: readonly Renaming[]
  /** references of services to missing objects: `service st_web: secret not found: x` */
  readonly Missing: readonly string[]
  /** warnings about labels without effect: `service st_web: label … has no effect` */
  readonly Warnings?: readonly string[]
  /** The unmounted `VOLUME`s of each service whose image a node has. undefined if swarmctl made the plan. */
  readonly ImageVolumes?: Readonly<Record<string, readonly string[]>>
  /** The same for the image that a service leaves, if its spec does not list them, as after a first `up --detach`. */
  readonly UnlistedVolumes?: Readonly<Record<string, readonly string[]>>
  /** The cluster's feature level, which determines the labels that it accepts. undefined if swarmctl made the plan. */
  readonly FeatureLevel?: number
  /** All existing objects that the plan depends on. If one of them has changed, the plan must not be applied. */
  readonly Base: readonly BaseObject[]
}

export interface BaseObject {
  readonly Kind: StackObjectKind
  readonly Name: string
  readonly ID: string
  readonly Version: number
}

/** The exit code of a plan if there are changes, the same as of `terraform plan -detailed-exitcode`. */
export const CHANGES_EXIT_CODE = 2

/** Whether the secret or config with these labels was created by hand, and not by a deployment. */
export function isHandMade(labels: Labels | undefined): boolean {
  return labels?.[STACK_LABEL] === undefined || labels[BY_HAND_LABEL] !== undefined
}
