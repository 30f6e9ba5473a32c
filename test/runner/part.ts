/** Splits a suite among machines. */

export interface Part {
  /** from 1 */
  readonly number: number
  readonly count: number
}

/** Reads `2/3`. */
export function parsePart(text: string): Part | undefined {
  const [number, count] = /^([1-9]\d?)\/([1-9]\d?)$/.exec(text)?.slice(1).map(Number) ?? []
  return number && count && number <= count ? { number, count } : undefined
}

/** Deals the files in turn. Recorded times would balance better, but differ between machines, whose parts would then overlap. */
export function filesOfPart<T>(files: readonly T[], { number, count }: Part): readonly T[] {
  return files.filter((_, index) => index % count === number - 1)
}
