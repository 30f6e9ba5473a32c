// `npx tap` loads this before a test file (see .taprc). For a source, it builds what has changed and runs the compiled file. It keeps
// tap's hooks out of the programs that the test starts, which would take several times as long to start.
import { spawnSync } from 'node:child_process'
import { readdirSync, statSync } from 'node:fs'
import { createRequire, register } from 'node:module'
import { isMainThread } from 'node:worker_threads'

const root = new URL('..', import.meta.url).href

export function resolve(specifier, context, next) {
  const isSource = specifier.startsWith(`${root}test/`) && specifier.endsWith('.ts')
  return next(isSource ? `${root}build/${specifier.slice(root.length, -'.ts'.length)}.js` : specifier, context)
}

if (isMainThread) {
  createRequire(import.meta.url)('process-on-spawn').removeAllListeners()
  delete process.env.NODE_OPTIONS
  if (process.argv[1]?.endsWith('.ts')) {
    if (!isBuilt() && spawnSync(process.execPath, ['scripts/build.mjs'], { stdio: ['ignore', 2, 2] }).status !== 0)
      process.exit(1)
    register(import.meta.url)
  }
}

/** The last step of a build writes build/node_modules anew. */
function isBuilt() {
  const changedMs = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
  const builtMs = changedMs('build/node_modules')
  return ['src', 'test', 'lab', 'bench'].every((folder) =>
    readdirSync(folder, { recursive: true }).every((name) => changedMs(`${folder}/${name}`) <= builtMs),
  )
}
