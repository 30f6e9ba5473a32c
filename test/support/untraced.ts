// tap follows every promise and timer with an async hook, in order to name the test that an uncaught error belongs to. A simulation makes
// millions of them, so the hook costs much time. It stays on for as long as any domain exists.

import type { TAP, Test } from 'tap'

/** Switches the hook off, if it is called before the file's first test. An uncaught error then ends the whole file. */
export function runUntraced(root: TAP): void {
  // The root would otherwise make a further domain with its first output.
  if (!root.registered) root.pipe(process.stdout)
  root.hook.onDestroy?.()
  endDomains(root)
}

function endDomains(test: Test): void {
  test.hookDomain.destroy()
  test.on('subtestAdd', (subtest) => endDomains(subtest as Test))
}
