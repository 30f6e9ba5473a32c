/**
 * Compares dotted versions: below 0 if `a` is older than `b` ("1.9" is older than "1.24"), 0 if they are equal. A missing part counts as 0,
 * and what follows a part's digits is ignored ("20.10.24+dfsg1").
 * @returns NaN if a part without a number decides, so that a version such as "dev" is neither older nor newer
 */
export function compareVersions(a: string, b: string): number {
  const [left, right] = [numbersOf(a), numbersOf(b)]
  for (let at = 0; at < Math.max(left.length, right.length); at++) {
    const difference = (left[at] ?? 0) - (right[at] ?? 0)
    if (difference !== 0) return difference
  }
  return 0
}

function numbersOf(version: string): readonly number[] {
  return version.split('.').map((part) => Number.parseInt(part, 10))
}
