/** Compares texts for `sort`. The order is that of UTF-16 code units, like with `<`, and does not depend on the machine's locale. */
export function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}
