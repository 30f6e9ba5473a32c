// esbuild plugins for swarmctl, whose commands spend most of their time on the start. Each module, of swarmctl or of Node, is evaluated
// when it is first used.
import { readFileSync } from 'node:fs'

/** The imports that become a packed part: commands that are rare, or have much code or large packages. */
const PACKED =
  /\/(audit|complete|completion|config|containers|context|exec|image|info|job|network|node-drain|notify|route|secret|stats|status\/command|support-bundle|task-list|ui\/command|user|version|watch-stack|why|(service|stack|swarm|volume)\/commands|settings\/(table|warnings)|validation\/labels)\.ts'/

const lazyModules = {
  name: 'modules with import() that are not packed: evaluated at the first import()',
  setup({ onLoad }) {
    onLoad({ filter: /\/src\/.*\.ts$/ }, ({ path }) => ({
      loader: 'ts',
      contents: readFileSync(path, 'utf8').replace(/\bimport\(('[^']+')\)/g, (whole, file) =>
        PACKED.test(file) ? whole : `Promise.resolve(require(${file}))`,
      ),
    }))
  },
}

/** Node's modules that are not loaded at its own start. */
const BUILTINS = /^(node:)?(child_process|crypto|fs\/promises|http|https|net|os|readline|tls|zlib)$/

const lazyBuiltins = {
  name: 'modules of Node: loaded at the first use of an export',
  setup({ onLoad, onResolve }) {
    onResolve({ filter: BUILTINS }, ({ path, namespace }) =>
      namespace === 'builtin' ? { path, external: true } : { path: path.replace('node:', ''), namespace: 'builtin' },
    )
    onLoad({ filter: /./, namespace: 'builtin' }, async ({ path }) => {
      const load = `require('node:${path}')`
      const exported = await import(`node:${path}`)
      const getters = Object.keys(exported).map((key) => `get ${key}() { return ${load}.${key} }`)
      return { contents: `module.exports = { ${getters.join(', ')} }` }
    })
  },
}

const unusedPart = {
  name: 'leave out what yargs loads beside its parser, such as translations',
  setup({ onLoad }) {
    onLoad({ filter: /yargs\/lib\/platform-shims\/esm\.mjs$/ }, () => ({ contents: 'export default {}' }))
  },
}

export const CLI_PLUGINS = [lazyModules, lazyBuiltins, unusedPart]
