// esbuild plugins that replace parts of npm packages in a bundle.
import { readFileSync } from 'node:fs'

/** What stands in for a module, by the name under which it is imported. */
const MODULES = {
  'node-gyp-build': 'module.exports = () => require("./classic-level-".concat(process.arch, ".node"))',
  // for dockerode's ssh:// transport and BuildKit sessions, which are not used
  ssh2: 'module.exports = {}',
  protobufjs: 'module.exports = {}',
  '@grpc/grpc-js': 'module.exports = {}',
  '@grpc/proto-loader': 'module.exports = {}',
  // msgpackr's optional addon is no faster, and each text that it decodes keeps its whole message in memory
  'msgpackr-extract': 'module.exports = null',
  // yargs measures only our help texts with it, and its Unicode tables take a fifth of swarmd's start
  'string-width': 'module.exports = (text) => text.length',
  // yargs searches the working directory and its parents for a package.json, whose version we do not use
  'escalade/sync': 'module.exports = () => undefined',
  // acme-client's own transport and its deprecated crypto interface, which are not used
  './axios': 'module.exports = {}',
  './crypto/forge': 'module.exports = {}',
}

const stubs = {
  name: 'stubs',
  setup(b) {
    const filter = new RegExp(`^(${Object.keys(MODULES).join('|').replaceAll('.', '\\.')})$`)
    b.onResolve({ filter }, ({ path }) => ({ path, namespace: 'stub' }))
    b.onLoad({ filter, namespace: 'stub' }, ({ path }) => ({ contents: MODULES[path], loader: 'js' }))
  },
}

const YARGS_SHIM = /yargs[\\/]lib[\\/]platform-shims[\\/]esm\.mjs$/

/**
 * Outside of node_modules, yargs asks for the working directory when it is loaded, which throws if that has been removed. It also reads
 * translations from a folder above the program, which belongs to somebody else.
 */
const yargsInBundle = {
  name: 'yargs in a bundle',
  setup(b) {
    b.onLoad({ filter: YARGS_SHIM }, ({ path }) => {
      const withoutCwd = replaceOnce(readFileSync(path, 'utf8'), 'process.cwd()', '"/"')
      return { contents: replaceOnce(withoutCwd, '../../../locales', '/nonexistent') }
    })
  },
}

export const STUBS = [yargsInBundle, stubs]

/**
 * A plugin does nothing once a package has renamed the module that it waits for.
 * @param {readonly import('esbuild').Metafile[]} metafiles of all programs
 * @throws {Error} if a stub or the patch of yargs is in none of them
 */
export function requireStubsApplied(metafiles) {
  const inputs = metafiles.flatMap(({ inputs }) => Object.keys(inputs))
  const unused = [
    ...(inputs.some((path) => YARGS_SHIM.test(path)) ? [] : ['yargs']),
    ...Object.keys(MODULES).filter((name) => !inputs.includes(`stub:${name}`)),
  ]
  if (unused.length > 0) throw new Error(`scripts/stubs.mjs no longer applies to ${unused.join(', ')}`)
}

/** @param {string} text @param {string} old @param {string} replacement @returns {string} */
function replaceOnce(text, old, replacement) {
  const parts = text.split(old)
  if (parts.length === 2) return parts.join(replacement)
  throw new Error(
    `a patch of scripts/stubs.mjs no longer applies: it expects ${old} once, and finds it ${parts.length - 1} times`,
  )
}
