// What the store keeps about a notification channel: where messages go, and what the channel was told.

import { LIMITS } from '../limits.ts'
import type { ProblemKind, ProblemObject, Severity } from '../observe/problems.ts'

export const CHANNEL_TYPES = ['webhook', 'slack', 'discord', 'ntfy', 'heartbeat'] as const
export type ChannelType = (typeof CHANNEL_TYPES)[number]

export interface ChannelSettings {
  readonly name: string
  readonly type: ChannelType
  /** A secret, host included: only the request to the receiver may contain it. */
  readonly address: string
  /** what messages call the cluster */
  readonly clusterName: string
  /** empty: all problems, also those that belong to no stack */
  readonly stacks: readonly string[]
  /** the least severity that is told */
  readonly severity: Severity
  /** between two heartbeats; 0 for other types */
  readonly periodMs: number
}

/** All times are wall times, because the next leader reads them. */
export interface ChannelState {
  readonly alerts: readonly Alert[]
  /** see manager/notify/pace.ts */
  readonly paceMs: number
  /** when a message last named all open alerts */
  readonly remindedMs: number
  readonly mutedUntilMs: number
  /** undefined before the first attempt */
  readonly outcome?: Outcome | undefined
}

export interface ChannelRecord extends ChannelSettings, ChannelState {}

/** A problem that the channel is told about. It keeps what the message about its end needs, because its object may be gone by then. */
export interface Alert {
  /** 16 hex digits, from the problem's key */
  readonly id: string
  /** `new` and `ended` wait for their delivery. A `new` alert may have arrived although the attempt has failed, so it gets its end too. */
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
  /** of the last delivered message; of the first in a row of failures or of heartbeats */
  readonly atMs: number
  /** empty after a delivery */
  readonly error: string
  /** in a row, counted up to LASTING_FAILURES */
  readonly failures: number
  /** from the receiver's Retry-After; 0 without one */
  readonly retryAtMs: number
}

/** From this many failures in a row on, a channel is a problem itself. */
export const LASTING_FAILURES = 5

/** A silence that is longer than anybody can ask for comes from a clock that was wrong. */
export function isMuted({ mutedUntilMs }: Pick<ChannelState, 'mutedUntilMs'>, wallMs: number): boolean {
  return mutedUntilMs > wallMs && mutedUntilMs - wallMs < (LIMITS.muteDays + 1) * 86_400_000
}
