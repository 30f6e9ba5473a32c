// Decides whether the host's conntrack tracks the tunnels' packets. Pure.
//
// Untracked packets cost less, and escape limits on new connections and a full table. But some firewalls accept the tunnel's port only in
// the state `new`. So a node counts the packets before and after its firewall, and tracks them only if that alone lets them pass.

import { TIMES } from '../../api/times.ts'

export interface PacketCounts {
  /** Tunnel packets that have reached the host's firewall. */
  readonly offered: number
  readonly passed: number
}

/**
 * - `trial`: no untracked packet has passed, so tracked ones are tried.
 * - `recheck`: those pass, but the firewall may have been closed just for a reload, so untracked ones are tried once more.
 * - `closed`: neither kind has passed.
 */
export type Phase = 'untracked' | 'trial' | 'recheck' | 'tracked' | 'closed'

export interface TrackingMode {
  readonly phase: Phase
  /** The reading with which later ones are compared; undefined: the next reading becomes it. */
  readonly base?: PacketCounts & { readonly atMs: number }
  /** Whether packets have been dropped since `base`, and none has passed. */
  readonly isDropping?: boolean
}

interface Rule {
  readonly ifPassed: Phase
  readonly ifDropped: Phase
  /** How long no packet must have passed. */
  readonly droppedForMs: number
}

/** A round of probes includes other peers, so one peer that the firewall shuts out does not change the mode for the rest. */
const RULES: Readonly<Record<Phase, Rule>> = {
  untracked: { ifPassed: 'untracked', ifDropped: 'trial', droppedForMs: TIMES.probeRoundMs },
  trial: { ifPassed: 'recheck', ifDropped: 'closed', droppedForMs: TIMES.probeRoundMs },
  recheck: { ifPassed: 'untracked', ifDropped: 'tracked', droppedForMs: 0 },
  tracked: { ifPassed: 'tracked', ifDropped: 'untracked', droppedForMs: TIMES.probeRoundMs },
  closed: { ifPassed: 'untracked', ifDropped: 'trial', droppedForMs: 4 * TIMES.probeRoundMs },
}
/** A trial or recheck without any packet counts as failed after this time. */
const TEST_MAX_MS = 3 * TIMES.probeRoundMs

export function afterReading(mode: TrackingMode, counts: PacketCounts, nowMs: number): TrackingMode {
  const { phase, base } = mode
  const anew = { phase, base: { ...counts, atMs: nowMs } }
  // The counters restart when the table is loaded again.
  if (!base || counts.offered < base.offered || counts.passed < base.passed) return anew
  const { ifPassed, ifDropped, droppedForMs } = RULES[phase]
  // A new phase has no base, since the packets up to the switch still belong to the old one.
  if (counts.passed > base.passed) return ifPassed === phase ? anew : { phase: ifPassed }
  const isDropping = counts.offered > base.offered
  if (!isDropping && !isTest(phase)) return anew
  return nowMs - base.atMs >= (isDropping ? droppedForMs : TEST_MAX_MS)
    ? { phase: ifDropped }
    : { phase, base, isDropping }
}

export function isTracked({ phase }: TrackingMode): boolean {
  return phase === 'trial' || phase === 'tracked'
}

/** Whether the counters must be read again soon, even if no probe fails. */
export function isUndecided({ phase, isDropping = false }: TrackingMode): boolean {
  return isTest(phase) || (isDropping && phase !== 'closed')
}

function isTest(phase: Phase): boolean {
  return phase === 'trial' || phase === 'recheck'
}
