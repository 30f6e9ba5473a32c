// The messages between a worker and a manager on a `/session` connection. Every frame is encode([DISPATCHER_PROTOCOL_VERSION, message]),
// with `encode` from src/lib/encoding/codec.ts. The worker connects and sends `hello`, then `status` and `heartbeat`. The manager answers
// with `welcome` or `redirect`. After `welcome`, the manager sends a complete set of `assignments`, without those that the worker already
// has (resumption.ts), and later only changes.

import type { AccessQuery } from '../http/access-log.ts'
import type { AnswerQuery } from '../http/answer-counts.ts'
import type { SitesMessage } from '../http/site.ts'
import type { NextImage } from '../images/next-image.ts'
import type { KeptQuery } from '../logs/kept-logs.ts'
import type { LogOptions } from '../logs/log-options.ts'
import type { DataPlaneRecord, DataPlaneReport } from '../networks/data-plane.ts'
import type { ManagerAddress } from '../networks/manager-address.ts'
import type { ProbeRequest } from '../networks/network-check.ts'
import type { NodeRanges } from '../networks/node-ranges.ts'
import type { Config, Network, Secret, TaskStatus } from '../objects.ts'
import type { UsageQuery } from '../observe/usage-report.ts'
import type { CleanUpSettings, KeptLogSettings, TaskSocketKind } from '../settings/cluster-settings.ts'
import type { NodeDescription } from '../spec.ts'
import type { AssignedTask } from '../worker-task.ts'
import type { CommandNote, NodeCommand } from './node-command.ts'
import type { Holdings, UpdateSummary } from './resumption.ts'
import type { WitnessReport } from './witness.ts'

export const DISPATCHER_PROTOCOL_VERSION = 1

/** The only message on a `/standby` connection: the manager has become the leader. The worker's `hello` then starts a session on it. */
export const STANDBY_CALL = { kind: 'leads' } as const

export interface HeartbeatPace {
  /** when the worker should send its next heartbeat, from now */
  readonly nextMs: number
  /** If set, the worker may send some unacknowledged (`quiet`) heartbeats, at this interval. */
  readonly quietMs?: number
}

/** An object that a manager sends to a worker. The worker keeps the contents of secrets in memory only, unless it `resumes`. */
export type Assigned =
  | { readonly kind: 'task'; readonly task: AssignedTask }
  | { readonly kind: 'secret'; readonly secret: Secret }
  | { readonly kind: 'config'; readonly config: Config }
  | { readonly kind: 'network'; readonly network: Network }
  /** credentials for the registry of a service's image, which the worker keeps in memory only */
  | { readonly kind: 'registry-auth'; readonly serviceId: string; readonly auth: string }
  | DataPlaneRecord

export type AssignedKind = Assigned['kind']

export interface AssignedKey {
  readonly kind: AssignedKind
  /**
   * The object's id. For `registry-auth`, the id of the service. For a DataPlaneRecord, the id from dataPlaneKey. A
   * secret from a secret driver can have another value for each task, so each task gets its own copy with the id
   * `SECRETID.TASKID`.
   */
  readonly id: string
}

/** A request to attach a plain container (`docker run --network`) to an attachable network. */
export interface AttachmentRequest {
  /** the network's id or name */
  readonly network: string
  /** name of the container, which other containers can resolve */
  readonly containerName: string
  readonly aliases: readonly string[]
  /** addresses that the user requests, at most one IPv4 and one IPv6 address; empty: the manager chooses */
  readonly addresses: readonly string[]
  /**
   * The id of an existing attachment of this node. If it is set, that attachment gets the name and aliases, and no new one is created.
   */
  readonly renames?: string
  /** Only with `renames`: the container has stopped, so its names must not resolve. */
  readonly isStopped?: boolean
}

export type AttachmentAnswer =
  | {
      readonly kind: 'attached'
      readonly attachmentId: string
      readonly network: Network
      /** the container's addresses with prefix length (`10.0.1.5/24`): IPv4, IPv6 or both, as the network has */
      readonly addresses: readonly string[]
    }
  | { readonly kind: 'detached' }
  /** `message` is for the user. It is Docker's text if Docker has the same error. */
  | { readonly kind: 'refused'; readonly code: string; readonly message: string }

/** A worker's request to get a task's image from another node. */
export interface ImageRequest {
  readonly taskId: string
  /** The pull has failed or stalled without a refusal, or the registry has refused the stored login for a digest. */
  readonly isRegistryDown?: boolean
  /** The registry has refused the image's digest, but not for the login. */
  readonly isDeleted?: boolean
  /** true: the request is for the image that the service is being updated to, not for the task's current image. */
  readonly isNext?: boolean
}

export type WorkerMessage =
  | {
      readonly kind: 'hello'
      readonly description: NodeDescription
      /**
       * address at which the worker believes it can be reached; empty: the manager uses the source address of the
       * connection
       */
      readonly address: string
      readonly dataPathAddress: string
      /** see `Node.privateRanges` */
      readonly privateRanges?: readonly string[]
      /** id of the worker's previous session; empty if there was none. Managers do not use it. */
      readonly previousSessionId: string
      readonly featureLevel: number
      /** The current report of the node's data plane. undefined while that is still starting: the worker then sends `data-path` later. */
      readonly dataPath?: DataPlaneReport
      /** Only a 0.9.0 leader reads these two. Without them, it delays stop requests, and does not use record-rows.ts. */
      readonly awaitsWithdrawals?: true
      readonly takesRows?: true
      /** digests of the assignments that the worker still has, so that the leader need not send them again */
      readonly holdings: Holdings
      /**
       * Whether the manager may answer heartbeats before it sends the assignments. A worker never sets this if it has a fenced task, which
       * may run only while a leader answers. An early answer would let that task start, although the leader may have replaced it.
       */
      readonly mayWait?: boolean
      /** identifies the worker's process across its sessions */
      readonly runId: string
    }
  /** The answer to `roll-call`; it may be sent before `welcome`. `runsMs`: time since the worker started */
  | { readonly kind: 'present'; readonly call: number; readonly runsMs: number }
  /** The only message on its connection: this machine was refused as a clone, but still runs. `address` is the same as in `hello`. */
  | { readonly kind: 'clone'; readonly address: string }
  /** The only message on its connection: asks for a `redirect`, which lists the managers. */
  | { readonly kind: 'managers' }
  /** The report of the node's data plane has changed. */
  | { readonly kind: 'data-path'; readonly report: DataPlaneReport }
  /** `quiet`: this heartbeat needs no answer; see `HeartbeatPace.quietMs`. */
  | {
      readonly kind: 'heartbeat'
      readonly sequence: number
      /** Only a 0.9.0 leader reads this. Without it, its answer has no `HeartbeatPace`. */
      readonly takesPace?: true
      readonly quiet?: boolean
      readonly wallMs: number
    }
  /**
   * The newest state of each task whose state has changed. One message contains at most 500 tasks. The manager answers
   * with `status-ack` when the states are committed in the Raft log. A status may also carry `WorkerNotes`, which no manager reads.
   */
  | {
      readonly kind: 'status'
      readonly sequence: number
      readonly updates: readonly { readonly taskId: string; readonly status: TaskStatus }[]
    }
  /** The node's description has changed (labels, resources, engine version). */
  | { readonly kind: 'describe'; readonly description: NodeDescription }
  /**
   * The worker disconnects as planned, for example to restart. For `graceMs` (at most 60 s), the manager treats the
   * node as up and leaves its tasks there. With `hasWitness`, it does so only while the witness reports.
   */
  | { readonly kind: 'goodbye'; readonly graceMs: number; readonly hasWitness?: boolean }
  /** The worker is about to stop, and its machine may shut down. The manager answers with `bypassed`. */
  | { readonly kind: 'leaving' }
  /** A report from swarmd-net while the node's swarmd is stopped (witness.ts). Its connection carries no other kind of message. */
  | { readonly kind: 'witness'; readonly sequence: number; readonly testimony: WitnessReport }
  /** The assignments up to this sequence number are on the worker's disk. Managers do not use it. */
  | { readonly kind: 'applied'; readonly sequence: number }
  /** The kernel has applied all data plane records up to this sequence number. */
  | { readonly kind: 'programmed'; readonly sequence: number }
  /**
   * Asks to attach a container of `docker run` to a network. The manager answers with `attachment`, and stores the
   * attachment as a task of this node until `detach`.
   */
  | { readonly kind: 'attach'; readonly requestId: string; readonly request: AttachmentRequest }
  | { readonly kind: 'detach'; readonly requestId: string; readonly attachmentId: string }
  /** Asks to get the task's image from another node. The manager answers with `image`. */
  | ({ readonly kind: 'image-request' } & ImageRequest)
  /** Asks for a complete set of assignments, because a message was missing or malformed. */
  | { readonly kind: 'resync' }

export type ManagerMessage =
  | {
      readonly kind: 'welcome'
      readonly sessionId: string
      readonly heartbeatMs: number
      /** time without a message after which the worker looks for another manager */
      readonly silenceMs: number
      readonly managers: readonly ManagerAddress[]
      /** the manager's feature level; undefined from the first release, which a worker declines */
      readonly featureLevel?: number
      /** Only a 0.9.0 worker reads these three. Without them, it does not await `withdrawn`, send `leaving`, or dial `/standby`. */
      readonly tellsWithdrawals?: true
      readonly takesDepartures?: true
      readonly takesStandbys?: true
      /** number of nodes, from which the worker estimates how long a new leader may keep it waiting */
      readonly nodes: number
    }
  /**
   * This manager is not the leader. If `leader` is undefined or has an empty address, the leader is unknown, and the
   * worker tries another manager after a moment.
   */
  | {
      readonly kind: 'redirect'
      readonly leader: ManagerAddress | undefined
      readonly managers: readonly ManagerAddress[]
    }
  /** only for workers that run the HTTP proxy */
  | SitesMessage
  /** Without `nextMs`, the worker chooses its own heartbeat interval. */
  | ({ readonly kind: 'heartbeat-ack'; readonly sequence: number } & Partial<HeartbeatPace>)
  /** Two workers claim to be this node. The leader asks each to answer with `present`, to find out whether both are running. */
  | { readonly kind: 'roll-call'; readonly call: number }
  | { readonly kind: 'status-ack'; readonly sequence: number }
  | {
      readonly kind: 'assignments'
      /** true: `set` replaces all earlier assignments; false: `set` and `removed` change them */
      readonly complete: boolean
      /**
       * true: more messages of this update follow. The worker applies all of them together, after the last one, in
       * which `more` is false.
       */
      readonly more: boolean
      /**
       * true: the manager does not wait for these assignments to take effect, so the worker need not answer with `applied` or `programmed`.
       * The next message without `quiet` asks for these answers, even if it is empty.
       */
      readonly quiet?: boolean
      /** number of this `assignments` message in the session, counted from 1 */
      readonly sequence: number
      readonly set: readonly Assigned[]
      readonly removed: readonly AssignedKey[]
      /** digests for resuming the session later; only in the last message of an update */
      readonly summary?: UpdateSummary
    }
  /**
   * The worker may now stop these tasks, because they get no new connections any more. Every live node that knew their
   * addresses has confirmed the change with `programmed`, or has not answered for a minute.
   */
  | { readonly kind: 'withdrawn'; readonly taskIds: readonly string[] }
  /** No node sends new connections to these tasks any more. This is the answer to `leaving`. */
  | { readonly kind: 'bypassed'; readonly taskIds: readonly string[] }
  | { readonly kind: 'attachment'; readonly requestId: string; readonly answer: AttachmentAnswer }
  /** `problem` is why the node still lacks the task's image; '' if it has it now. */
  | { readonly kind: 'image'; readonly taskId: string; readonly problem: string }
  /** The images that the node should prefetch for updates. The list replaces the previous one. */
  | { readonly kind: 'next-images'; readonly images: readonly NextImage[] }
  /**
   * Tells the worker to open a `/bulk` connection, and to answer `request` there with StreamFrames. The connection goes
   * to this manager, or to `manager` if set. If the worker does not know the kind of request, it answers with an error
   * frame.
   */
  | {
      readonly kind: 'open-stream'
      readonly streamId: string
      readonly request: StreamRequest
      readonly manager?: ManagerAddress
    }
  /** The managers, the cluster's settings, or this node's role, availability or labels have changed. */
  | {
      readonly kind: 'cluster'
      readonly managers: readonly ManagerAddress[]
      readonly role: 'worker' | 'manager'
      readonly availability: 'active' | 'pause' | 'drain'
      readonly nodeLabels: Readonly<Record<string, string>>
      /** Only a 0.9.0 worker reads this, and only without `trust`. */
      readonly rootDigest: string
      /** `issuer`: digest of the root certificate that signs new certificates. `roots`: digests of all trusted root certificates. */
      readonly trust?: { readonly issuer: string; readonly roots: readonly string[] }
      /** which API a task gets when it mounts the Docker socket */
      readonly taskSocket: TaskSocketKind
      /** when the worker removes unused images and containers */
      readonly cleanUp: CleanUpSettings
      /**
       * The images that the worker's clean-up must not remove. While the clean-up is off, only images from `stack deploy --build` are
       * listed.
       */
      readonly keptImages: readonly string[]
      /** The images that `backup recover` has loaded. A worker asks for them even if a registry refuses them. */
      readonly recoveredImages?: readonly string[]
      /** the paths on which the worker reports in `NodeDescription.BindSources`; undefined if there are none */
      readonly bindSources?: readonly string[]
      /** those of `bindSources` on which the worker also reports in `NodeDescription.BindContents` */
      readonly comparedSources?: readonly string[]
      /** undefined below the feature level at which tasks wait for a missing disk */
      readonly diskWaits?: DiskWaits
      /** limits for the logs of ended tasks */
      readonly keptLogs: KeptLogSettings
      /** the cluster's UDP port for unencrypted VXLAN packets */
      readonly dataPathPort: number
      /** the address ranges for the data plane's own use */
      readonly nodeRanges: NodeRanges
      /** set while the cluster's label `io.swarmctl.resume` is on */
      readonly resumes?: true
      /** only with `resumes`: ids of the services that have that label with `false` */
      readonly unresumedServices?: readonly string[]
    }

/** WebSocket close codes of a session, from the range for private use. */
export const SESSION_CLOSE = {
  /** this manager is no longer the leader: look for the new one */
  leadershipLost: 4001,
  /** another session of the same node replaced this one */
  replaced: 4002,
  /** the node was removed from the cluster, or its role has changed */
  removed: 4003,
  /** protocol error, with details in the reason */
  malformed: 4004,
  /** no heartbeat arrived in time */
  expired: 4005,
  /** another machine has this node's identity */
  clone: 4006,
} as const

/**
 * Announces that each later line has the log driver's details after its timestamp. It is an empty frame with the stream
 * number 0, which logs never use.
 */
export const DETAILS_FRAME: Uint8Array = new Uint8Array(8)

/** Requests about the logs that a node keeps of ended tasks. */
export type KeptLogsRequest =
  /** Reads the kept logs that match the query. KEPT_STREAM describes the metadata frames in the answer. */
  | { readonly kind: 'kept-logs'; readonly query: KeptQuery; readonly options: LogOptions }
  /** Answered with the number of deleted logs, as text. `stack` means all services of that stack; a node of 0.9.0 ignores it. */
  | { readonly kind: 'delete-logs'; readonly serviceName: string; readonly stack?: string }

export type StreamRequest =
  | KeptLogsRequest
  | { readonly kind: 'task-logs'; readonly taskId: string; readonly options: LogOptions }
  /** the access log of a proxy task, as `accessLogStream` sends it */
  | { readonly kind: 'access-log'; readonly taskId: string; readonly query: AccessQuery }
  /** counts of one service's responses through a proxy task, as `answerCountStream` sends them */
  | { readonly kind: 'answer-counts'; readonly taskId: string; readonly query: AnswerQuery }
  /** answered with an encoded UsageReport */
  | { readonly kind: 'usage'; readonly query: UsageQuery }
  /** a test for `swarmctl network check`, answered with a ProbeAnswer in JSON */
  | { readonly kind: 'probe'; readonly request: ProbeRequest }
  /**
   * A connection to the Docker API of the node. Both sides may send only as many bytes as the other side has allowed
   * (see Tunnel).
   */
  | { readonly kind: 'tunnel' }
  /** Opens a tunnel for one NodeCommand. Despite the name `volume`, the command may be of any kind. */
  | { readonly kind: 'volume'; readonly order: NodeCommand }

/**
 * Frames on a `/bulk` connection, each encode([DISPATCHER_PROTOCOL_VERSION, frame]). The worker sends `open` first. It
 * sends only as many bytes of data as `credit` frames have allowed, so that a slow reader never fills a manager's
 * memory. Either side may end the stream.
 */
export type StreamFrame =
  | { readonly kind: 'open'; readonly streamId: string }
  /**
   * The manager allows the worker to send this many more bytes; the first `credit` is the answer to `open`. In a
   * tunnel, the worker sends `credit` too.
   */
  | { readonly kind: 'credit'; readonly bytes: number }
  /**
   * Logs are in the engine's multiplexed format, with timestamps. The engine sends the output of a container with a
   * terminal without frames, so the worker puts it into stdout frames.
   */
  | { readonly kind: 'data'; readonly data: Uint8Array }
  /** an out-of-band message, which needs no credit */
  | { readonly kind: 'note'; readonly note: CommandNote }
  | { readonly kind: 'end' }
  | { readonly kind: 'error'; readonly code: string; readonly message: string }

export const STREAM_CREDIT_BYTES = 256 * 1024

export interface DiskWaits {
  /** ids of the services that start without their folders' data */
  readonly exceptServices: readonly string[]
}
