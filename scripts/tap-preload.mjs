// `npx tap` loads this before a test file (see .taprc). It runs the compiled file in place of a source, and keeps tap's hooks out of the
// programs that the test starts, which would take several times as long to start.
import { createRequire, register } from 'node:module'
import { isMainThread } from 'node:worker_threads'

const root = new URL('..', import.meta.url).href

export function resolve(specifier, context, next) {
  const isSource = specifier.startsWith(`${root}test/`) && specifier.endsWith('.ts')
  return next(isSource ? `${root}build/${specifier.slice(root.length, -'.ts'.length)}.js` : specifier, context)
}

if (isMainThread) {
  if (process.argv[1]?.endsWith('.ts')) register(import.meta.url)
  createRequire(import.meta.url)('process-on-spawn').removeAllListeners()
  delete process.env.NODE_OPTIONS
}
