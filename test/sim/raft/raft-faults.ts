// Five ways to break one of Raft's rules each, to prove that the checkers notice. Only these tests contain them.

import { allVoters } from '../../../src/raft/quorum.ts'
import { SAFETY_RULES, type SafetyRules } from '../../../src/raft/rules.ts'
import type { RaftId } from '../../../src/raft/types.ts'
import type { Profile } from './raft-profile.ts'
import type { SimulationOptions } from './raft-simulation.ts'

export type BrokenRule =
  | 'votes twice a term'
  | 'commits an older term by count'
  | 'answers before the sync'
  | 'applies a snapshot over newer state'
  | 'counts a removed voter'

export const BROKEN_RULES: readonly BrokenRule[] = [
  'votes twice a term',
  'commits an older term by count',
  'answers before the sync',
  'applies a snapshot over newer state',
  'counts a removed voter',
]

export function breakRule(broken: BrokenRule): Pick<SimulationOptions, 'rules' | 'answerBeforeSync'> {
  switch (broken) {
    case 'votes twice a term':
      return { rules: () => ({ ...SAFETY_RULES, mayVote: () => true }) }
    case 'commits an older term by count':
      return { rules: () => ({ ...SAFETY_RULES, mayCommit: () => true }) }
    case 'answers before the sync':
      return {
        answerBeforeSync: true,
        rules: () => ({ ...SAFETY_RULES, ownMatch: (_durableIndex, lastIndex) => lastIndex }),
      }
    case 'applies a snapshot over newer state':
      return { rules: () => ({ ...SAFETY_RULES, mayRestore: () => true }) }
    case 'counts a removed voter':
      // Only half of the members break it: if all did, the quorums would overlap again.
      return { rules: (id) => (Number(id.slice(1)) % 2 === 1 ? withRemovedVoters() : SAFETY_RULES) }
  }
}

/** Conditions in which committed entries are often on only two of three disks. */
export const LAGGING: Partial<Profile> = {
  voters: 3,
  durationMs: 8_000,
  lossRate: 0,
  crashEveryMs: Infinity,
  partitionEveryMs: 4_000,
  partitionMs: 20_000,
}

/** Conditions in which the broken rule soon becomes visible: crashes, short partitions, and the rule's own subject. */
export function provoke(broken: BrokenRule): Partial<Profile> {
  const rough: Partial<Profile> = {
    voters: 5,
    durationMs: 20_000,
    lossRate: 0.1,
    doubleRate: 0,
    lateRate: 0,
    delayMs: 20,
    crashEveryMs: 500,
    powerFailureShare: 0,
    downMs: 1_500,
    partitionEveryMs: 800,
    partitionMs: 2_000,
    membershipEveryMs: Infinity,
    transferEveryMs: Infinity,
    noticeRate: 1,
    snapshotEvery: Infinity,
    diskMs: 1,
    diskStallRate: 0,
    applyMs: 0,
    thinkMs: 200,
    timeoutMs: 1_000,
    limits: { maxMessageBytes: 1 },
  }
  switch (broken) {
    case 'votes twice a term':
    case 'commits an older term by count':
      return rough
    case 'answers before the sync':
      return { ...rough, crashEveryMs: 2_000, powerFailureShare: 1, diskMs: 40, delayMs: 5 }
    case 'applies a snapshot over newer state':
      return { ...rough, snapshotEvery: 3, snapshotKept: 0, lateRate: 0.3, lateMs: 3_000, doubleRate: 0.3, thinkMs: 50 }
    case 'counts a removed voter':
      return { ...rough, crashEveryMs: Infinity, partitionEveryMs: 1_500, partitionMs: 5_000, membershipEveryMs: 1_000 }
  }
}

/** A deliberate bug for the simulation to detect: removed voters still count for a quorum. */
function withRemovedVoters(): SafetyRules {
  const ever = new Set<RaftId>()
  return {
    ...SAFETY_RULES,
    voterSets: (conf) => {
      for (const id of allVoters(conf)) ever.add(id)
      return { voters: [...ever], outgoing: [] }
    },
  }
}
