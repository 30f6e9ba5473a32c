// The kinds and rates of faults, derived from a seed. Every probability is random, and whole kinds of faults are left out at random, so
// that one kind does not always hide another.

import type { SeededRandom } from '../../../src/lib/random.ts'
import type { CoreLimits } from '../../../src/raft/core-types.ts'

export interface Profile {
  readonly voters: number
  readonly durationMs: number
  /** probabilities that a message is lost, sent twice, or late by up to `lateMs` */
  readonly lossRate: number
  readonly doubleRate: number
  readonly lateRate: number
  readonly lateMs: number
  readonly delayMs: number
  /** average time between such events; Infinity means never */
  readonly partitionEveryMs: number
  readonly crashEveryMs: number
  /** share of crashes that are a power loss of all members at once */
  readonly powerFailureShare: number
  readonly membershipEveryMs: number
  readonly transferEveryMs: number
  readonly partitionMs: number
  readonly downMs: number
  /** clocks run between 1 / drift and drift times as fast as the real one */
  readonly drift: number
  readonly diskMs: number
  readonly diskStallRate: number
  readonly diskStallMs: number
  readonly applyMs: number
  /** number of entries between two snapshots, and of entries that are kept before one */
  readonly snapshotEvery: number
  readonly snapshotKept: number
  /** probability that a peer's crash or a lost message is noticed at once */
  readonly noticeRate: number
  readonly keys: number
  readonly clients: number
  /** longest pause of a client between two operations, and its time limit for an answer */
  readonly thinkMs: number
  readonly timeoutMs: number
  readonly limits: Partial<CoreLimits>
}

export function drawProfile(random: SeededRandom): Profile {
  const sometimes = (share: number, draw: () => number, otherwise: number) =>
    random.float() < share ? draw() : otherwise
  const between = (low: number, high: number) => low + random.float() * (high - low)
  return {
    voters: 3 + random.below(4),
    durationMs: between(15_000, 60_000),
    lossRate: sometimes(0.6, () => random.float() ** 2 * 0.3, 0),
    doubleRate: sometimes(0.6, () => random.float() * 0.2, 0),
    lateRate: sometimes(0.6, () => random.float() * 0.2, 0),
    lateMs: between(50, 5_000),
    delayMs: between(1, 60),
    partitionEveryMs: sometimes(0.6, () => between(1_500, 15_000), Infinity),
    crashEveryMs: sometimes(0.7, () => between(1_000, 12_000), Infinity),
    powerFailureShare: sometimes(0.5, () => random.float() * 0.5, 0),
    membershipEveryMs: sometimes(0.6, () => between(700, 8_000), Infinity),
    transferEveryMs: sometimes(0.4, () => between(1_000, 10_000), Infinity),
    partitionMs: between(500, 10_000),
    downMs: between(50, 6_000),
    drift: sometimes(0.6, () => between(1, 1.6), 1),
    diskMs: between(0.1, 40),
    diskStallRate: sometimes(0.5, () => random.float() * 0.1, 0),
    diskStallMs: between(100, 3_000),
    applyMs: sometimes(0.5, () => between(0, 200), 0),
    snapshotEvery: sometimes(0.7, () => 3 + random.below(60), 100_000),
    snapshotKept: random.below(20),
    noticeRate: random.float(),
    keys: 1 + random.below(4),
    clients: 2 + random.below(6),
    thinkMs: between(20, 1_000),
    timeoutMs: between(500, 5_000),
    limits: {
      heartbeatTicks: 1 + random.below(3),
      startWaitTicks: 30,
      maxMessageBytes: sometimes(0.5, () => between(40, 2_000), 1_000_000),
      maxInflightMessages: sometimes(0.5, () => 1 + random.below(8), 256),
      maxUncommittedBytes: sometimes(0.2, () => between(200, 5_000), 1_000_000),
      maxReadyBytes: sometimes(0.3, () => between(40, 1_000), 1_000_000),
      delaysCommitNotify: random.float() < 0.5,
    },
  }
}
