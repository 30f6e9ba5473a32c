// Evaluates the path to one peer by the last probes. Pure. It counts probes, not time, so a stall of this process condemns nobody.

export interface PathVerdict {
  /** For each of the last probes, oldest first: the largest packet that came back; 0: none; WHOLE: that of the tunnel's MTU. */
  readonly recent: readonly number[]
  readonly isBroken: boolean
}

export const WHOLE = Number.POSITIVE_INFINITY
export const WHOLE_PATH: PathVerdict = { recent: [], isBroken: false }

/** So many probes in a row must fail. A path that loses a tenth of its packets does that once in ten million times. */
const MISSES = 7
/** A broken path must pass so many in a row. */
const HITS = 3
const SMALL_BYTES = 64

export function afterProbe({ recent, isBroken }: PathVerdict, returnedBytes: number): PathVerdict {
  if (!isBroken && returnedBytes === WHOLE) return WHOLE_PATH
  const next = [...recent, returnedBytes].slice(-MISSES)
  if (!isBroken) return { recent: next, isBroken: next.length === MISSES }
  return next.slice(-HITS).every((bytes) => bytes === WHOLE) ? WHOLE_PATH : { recent: next, isBroken }
}

/** The verdict on a path that has carried no larger packets lately. */
export function brokenAt(bytes: number): PathVerdict {
  return { recent: Array.from({ length: MISSES }, () => bytes), isBroken: true }
}

/** The largest packet that a path has carried while the tunnel's MTU did not pass; 0: none. */
export function carriedBytes({ recent }: PathVerdict): number {
  return Math.max(0, ...recent.filter((bytes) => bytes !== WHOLE))
}

/** Whether the last probe contradicts the verdict. */
export function isInDoubt({ recent, isBroken }: PathVerdict): boolean {
  return isBroken ? recent.at(-1) === WHOLE : recent.length > 0
}

/** The sizes of the packets of the next probe. On a narrow path, each probe finds one more binary digit of the size that passes. */
export function probeSizes(verdict: PathVerdict, mtu: number): readonly number[] {
  if (verdict.recent.length === 0) return [mtu]
  const carried = carriedBytes(verdict)
  const sizes = carried > SMALL_BYTES ? [SMALL_BYTES, carried] : [SMALL_BYTES]
  for (let step = 1; carried > 0 && carried + step < mtu; step *= 2) sizes.push(carried + step)
  return [...sizes.filter((bytes) => bytes < mtu), mtu]
}
