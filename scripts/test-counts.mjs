// What a run of tests counts: its test cases, and their assertions by result.

export const NO_COUNTS = Object.freeze({ cases: 0, passed: 0, failed: 0, skipped: 0 })

/** CI reads the last line. */
export function summary({ cases, passed, failed, skipped }) {
  return `${cases} test cases with ${passed + failed} assertions, ${skipped} skipped\n${passed} passed, ${failed} failed`
}
