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
  /** empty: all problems, also those that belong to no stack */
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
  /** undefined before the first attempt */
  readonly outcome?: Outcome | undefined
}

export interface ChannelRecord extends ChannelSettings, ChannelState {}

/** A problem that is reported to the channel. It has all data for the "resolved" message, because the object may be gone by then. */
export interface Alert {
  /** 16 hex digits, from the problem's key */
  readonly id: string
  /** `new` and `ended` await delivery. A failed delivery may still have arrived, so the end of a `new` alert is sent too. */
  readonly state: 'new' | 'told' | 'ended'
  readonly kind: ProblemKind | 'test'
  readonly severity: Severity
  readonly objectType: ProblemObject['Type']
  readonly objectName: string
  readonly stack: string
  readonly summary: string
  readonly startedMs: number
  /** 0 until the state is `ended` */
  readonly endedMs: number
}

export interface Outcome {
  /** when the last message was delivered, or when the current series of failures or of heartbeats began */
  readonly atMs: number
  /** empty after a successful delivery */
  readonly error: string
  /** consecutive failures, counted up to LASTING_FAILURES */
  readonly failures: number
  /** from the receiver's Retry-After; 0 without one */
  readonly retryAtMs: number
}

/** After this many consecutive failures, the channel itself is reported as a problem. */
export const LASTING_FAILURES = 5

/** A mute that lasts longer than a user can request was set with a wrong clock, and is ignored. */
export function isMuted({ mutedUntilMs }: Pick<ChannelState, 'mutedUntilMs'>, wallMs: number): boolean {
  return mutedUntilMs > wallMs && mutedUntilMs - wallMs < (LIMITS.muteDays + 1) * 86_400_000
}
