// Decides whether the path to a peer is broken. Pure. It counts probes, not time, so a stall of this process causes no false alarm.

export interface PathVerdict {
  /** For each recent probe, oldest first: the size of the largest packet that came back; 0: none; WHOLE: the tunnel's full MTU. */
  readonly recent: readonly number[]
  readonly isBroken: boolean
}

export const WHOLE = Number.POSITIVE_INFINITY
export const WHOLE_PATH: PathVerdict = { recent: [], isBroken: false }

/** A path is broken after this many failed probes in a row. With 10% packet loss, the chance of that is one in ten million. */
const MISSES = 7
/** A broken path works again after this many successful probes in a row. */
const HITS = 3
/** A node that is down gets no traffic after this many failed probes in a row. They take less time than the leader's verdict. */
const UNSURE_MISSES = 2
export const SMALL_BYTES = 64

export function afterProbe({ recent, isBroken }: PathVerdict, returnedBytes: number): PathVerdict {
  if (!isBroken && returnedBytes === WHOLE) return WHOLE_PATH
  const next = [...recent, returnedBytes].slice(-MISSES)
  if (!isBroken) return { recent: next, isBroken: next.length === MISSES }
  return next.slice(-HITS).every((bytes) => bytes === WHOLE) ? WHOLE_PATH : { recent: next, isBroken }
}

/** Whether the last probes give no reason to distrust the path. */
export function isAnswering({ recent, isBroken }: PathVerdict): boolean {
  return !isBroken && recent.length < UNSURE_MISSES
}

/** Whether none of the recent probes was answered. */
export function isSilent({ recent, isBroken }: PathVerdict): boolean {
  return isBroken && recent.every((bytes) => bytes === 0)
}

/** The verdict for a broken path whose recent probes returned no packet larger than `bytes`. */
export function brokenAt(bytes: number): PathVerdict {
  return { recent: Array.from({ length: MISSES }, () => bytes), isBroken: true }
}

/** Size of the largest packet that came back in the recent probes whose full-sized packet was lost; 0: none. */
export function carriedBytes({ recent }: PathVerdict): number {
  return Math.max(0, ...recent.filter((bytes) => bytes !== WHOLE))
}

/**
 * Whether the last probe contradicts the verdict: it failed on a working path, succeeded on a broken one, or got no answer at all on one
 * that carried small packets.
 */
export function isInDoubt(verdict: PathVerdict): boolean {
  const last = verdict.recent.at(-1)
  if (!verdict.isBroken) return last !== undefined
  return last === WHOLE || (last === 0 && carriedBytes(verdict) > 0)
}

/**
 * Returns the sizes of the packets for the next probe. If the path drops full-sized packets, the sizes rise in powers of two from the
 * largest size known to pass, so that successive probes close in on the path's real limit.
 */
export function probeSizes(verdict: PathVerdict, mtu: number): readonly number[] {
  if (verdict.recent.length === 0) return [mtu]
  const carried = carriedBytes(verdict)
  const sizes = carried > SMALL_BYTES ? [SMALL_BYTES, carried] : [SMALL_BYTES]
  for (let step = 1; carried > 0 && carried + step < mtu; step *= 2) sizes.push(carried + step)
  return [...sizes.filter((bytes) => bytes < mtu), mtu]
}
