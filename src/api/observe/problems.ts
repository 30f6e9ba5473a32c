// The answer of `GET /swarmd/status`: what is wrong now. `swarmctl status`, the web UI, notifications and metrics all show this one list.

import { someOf } from '../../lib/text/some-of.ts'
import type { TaskWait } from './task-wait.ts'

export type ProblemKind =
  | 'no-leader'
  | 'manager-unreachable'
  | 'nodes-silent'
  | 'node-down'
  | 'node-fault'
  | 'clock'
  | 'path-broken'
  | 'disk-full'
  | 'out-of-memory'
  | 'store-full'
  | 'replicas-missing'
  | 'crash-loop'
  | 'route-failing'
  | 'route-secret'
  | 'external-refused'
  | 'port-closed'
  | 'service-stuck'
  | 'update-paused'
  | 'release-failed'
  | 'job-failed'
  | 'volume'
  | 'volume-copy'
  | 'certificate'
  | 'backup'
  | 'notification'

/** A problem is `critical` if users of an application notice it, or if data is in danger. */
export type Severity = 'critical' | 'warning'

export interface ProblemObject {
  readonly Type: 'cluster' | 'node' | 'stack' | 'service' | 'volume' | 'host' | 'user' | 'channel'
  readonly ID: string
  readonly Name: string
}

export interface ProblemJson {
  /** identifies the problem; it stays the same while the problem lasts, and is the same on every manager */
  readonly Key: string
  readonly Kind: ProblemKind
  readonly Severity: Severity
  readonly Object: ProblemObject
  /** only for the kind `path-broken`: the ids of the nodes at the other ends of this node's broken tunnels */
  readonly Peers?: readonly string[]
  /** the name of the object's stack; empty if it belongs to none */
  readonly Stack: string
  /** one sentence that names the object: "shop_web runs 1 of 3 replicas" */
  readonly Summary: string
  /**
   * The problem's cause in one line; empty if `Summary` already gives it. It never quotes a container's output, because it is shown to
   * users who may not read logs, and is sent to chat rooms.
   */
  readonly Cause: string
  /** only for a task that waits for a lost volume: the cause, and then a line for each way back to the data */
  readonly CauseLines?: readonly string[]
  /** what to do, in one sentence */
  readonly Advice: string
  /** a command that helps, quoted for a shell; may be empty */
  readonly Command: string
  /** when the problem began (RFC 3339); empty if unknown */
  readonly Since: string
}

/** Advice about something that is not wrong. It changes no exit code, and is no notification or metric. */
export type HintJson = Pick<ProblemJson, 'Summary' | 'Advice' | 'Command'>

/** A task that takes longer than usual to start. This is no problem, and changes no exit code. */
export interface ServiceWaitJson {
  readonly Service: string
  /** the task's slot, such as `web.1` */
  readonly Task: string
  readonly Wait: TaskWait
  /** the scheduler's words, if the task has no node */
  readonly Err?: string
}

export interface StatusJson {
  /** the problems that the caller may see: critical first, then oldest first */
  readonly Problems: readonly ProblemJson[]
  /** absent if there is none */
  readonly Hints?: readonly HintJson[]
  /** the names of the services that want replicas and have none serving, but are not listed for that yet; absent if there is none */
  readonly Down?: readonly string[]
  /** one for each service that has such a task, and no problem with its replicas; absent if there is none */
  readonly Waits?: readonly ServiceWaitJson[]
  readonly Nodes: { readonly Ready: number; readonly Total: number }
  readonly Services: { readonly Whole: number; readonly Total: number }
  readonly Tasks: { readonly Running: number; readonly Desired: number }
}

const MAX_NAMED = 3

/** The sentence for `StatusJson.Down`. */
export function downText(names: readonly string[]): string {
  return `${someOf(names, MAX_NAMED)} ${names.length === 1 ? 'is' : 'are'} down.`
}
