// tap follows every promise and timer with an async hook, in order to name the test that an uncaught error belongs to. A simulation makes
// millions of them, so the hook costs much time.

import type { Test } from 'tap'

/** Switches the hook off, if it is called before the file's first test. An uncaught error then ends the whole file. */
export function runUntraced(root: Test): void {
  root.hookDomain.destroy()
  root.on('subtestAdd', ({ hookDomain }: Pick<Test, 'hookDomain'>) => {
    hookDomain.parent?.destroy()
    hookDomain.destroy()
  })
}
