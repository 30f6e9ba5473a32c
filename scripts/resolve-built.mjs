// The runner loads this before each test file. For every import, Node.js would ask the disk for the file, its real path and its
// package.json, which is nearly half of the time that a test takes to load. tsc has checked those imports, and writes only ES modules.
import module from 'node:module'

const build = new URL('../build/', import.meta.url).href

// Node.js 20 lacks the function, and only loads more slowly.
module.registerHooks?.({
  resolve(specifier, context, next) {
    const isBuilt = specifier.startsWith('.') && specifier.endsWith('.js') && context.parentURL?.startsWith(build)
    if (!isBuilt) return next(specifier, context)
    return { url: new URL(specifier, context.parentURL).href, format: 'module', shortCircuit: true }
  },
})
