// What both Raft simulators share about damaged disks: which seeds have them, and how a damaged member is replaced.

import { SeededRandom } from '../../../src/lib/random.ts'
import type { ConfChangeStep, ConfState, Member, RaftId } from '../../../src/raft/types.ts'

/**
 * `files`: during the faults, the disk of one member after another is damaged in a way that its storage can notice. `set back`: when the
 * faults end, one machine returns from an earlier snapshot, which no storage can notice; often all others restart with it. In such runs,
 * only replacements change the membership, so that the healthy members are a majority.
 */
export type DamageKind = 'none' | 'files' | 'set back'

export const DAMAGE_EVERY_MS = 2_000
export const REPLACE_RETRY_MS = 300
/** A machine that is set back stays down for longer than any message is late. */
export const SET_BACK_MS = 10_000
/** Members that restart together do so within this time. */
export const RESTART_SPREAD_MS = 500

/** It has a random source of its own, so that the choice does not shift the other faults of a seed. */
export function damageOf(seed: number): DamageKind {
  const kinds: readonly DamageKind[] = ['none', 'none', 'files', 'set back']
  return kinds[new SeededRandom(seed).fork().below(kinds.length)]!
}

/** The next step, in the order of `RaftMembers.add`; undefined when `fresh` has taken the place of `damaged`. */
export function replacementStep(conf: ConfState, damaged: RaftId, fresh: Member): ConfChangeStep | undefined {
  if (conf.members.some(({ id }) => id === damaged)) return { kind: 'remove', id: damaged }
  if (conf.voters.includes(fresh.id)) return undefined
  return { kind: conf.learners.includes(fresh.id) ? 'add-voter' : 'add-learner', member: fresh }
}
