// What the store keeps about a notification channel: where messages go, and which alerts were sent.

import { LIMITS } from '../limits.ts'
import type { ProblemKind, ProblemObject, Severity } from '../observe/problems.ts'

export const CHANNEL_TYPES = ['webhook', 'slack', 'discord', 'ntfy', 'heartbeat'] as const
export type ChannelType = (typeof CHANNEL_TYPES)[number]

export interface ChannelSettings {
  readonly name: string
  readonly type: ChannelType
  /** The whole address is secret, including the host: it may appear only in the request to the receiver. */
  readonly address: string
  /** the cluster's name in messages */
  readonly clusterName: string
  /** the stacks whose problems are sent; empty: all problems are sent, including those that belong to no stack */
  readonly stacks: readonly string[]
  /** the lowest severity that is sent */
  readonly severity: Severity
  /** interval between heartbeats; 0 for other channel types */
  readonly periodMs: number
}

/** All times are wall times, because the next leader reads them. */
export interface ChannelState {
  readonly alerts: readonly Alert[]
  /** state of the rate limit; see manager/notify/pace.ts */
  readonly paceMs: number
  /** when the last message that listed all open alerts was sent */
  readonly remindedMs: number
  readonly mutedUntilMs: number
  /** the result of the last attempt to deliver a message; undefined before the first attempt */
  readonly outcome?: Outcome | undefined
}

export interface ChannelRecord extends ChannelSettings, ChannelState {}

/** A problem that is reported to the channel. It has all data for the "resolved" message, because the object may be gone by then. */
export interface Alert {
  /** 16 hex digits of a hash of the problem's key */
  readonly id: string
  /**
   * `new`: the alert has yet to be delivered. `told`: it was delivered. `ended`: its "resolved" message has yet to be delivered. That
   * message is also sent for an alert that was still `new`, because a delivery that seemed to fail may have arrived.
   */
  readonly state: 'new' | 'told' | 'ended'
  readonly kind: ProblemKind | 'test'
  readonly severity: Severity
  readonly objectType: ProblemObject['Type']
  readonly objectName: string
  readonly stack: string
  readonly summary: string
  readonly startedMs: number
  /** when the problem ended; 0 until the state is `ended` */
  readonly endedMs: number
}

export interface Outcome {
  /** when the last message was delivered, or when the current series of failures or of heartbeats began */
  readonly atMs: number
  /** why the last delivery failed; empty if it succeeded */
  readonly error: string
  /** consecutive failures, counted up to LASTING_FAILURES */
  readonly failures: number
  /** the time for the next attempt that the receiver has asked for with Retry-After; 0 if it has not */
  readonly retryAtMs: number
}

/** After this many consecutive failures, the channel itself is reported as a problem. */
export const LASTING_FAILURES = 5

/** Whether the channel is muted now. A mute that lasts longer than a user can request was set with a wrong clock, and is ignored. */
export function isMuted({ mutedUntilMs }: Pick<ChannelState, 'mutedUntilMs'>, wallMs: number): boolean {
  return mutedUntilMs > wallMs && mutedUntilMs - wallMs < (LIMITS.muteDays + 1) * 86_400_000
}
