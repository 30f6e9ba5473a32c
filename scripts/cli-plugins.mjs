// esbuild plugins for swarmctl, whose commands spend most of their time on the start. A command loads few parts, and a module of Node
// only when it uses it.
import { resolve } from 'node:path'

/** Nearly every command needs these files and what they import. */
const CORE = ['src/cli/run.ts', 'src/cli/output/listing.ts']

/** The most frequent commands. Without a code cache, unpacking the first part takes 10 ms. */
export const CLI_UNPACKED = ['/commands/node-list.ts', '/commands/service/listing.ts', '/commands/containers.ts']

/** The parser of yargs is a part of its own, which a line without flags does not load. */
export const CLI_PARTS = { yargs: 'yargs/helpers' }

/** esbuild makes a part of the files that the same entries reach, and would cut the core into dozens. So each entry imports all of it. */
const oneCore = {
  name: 'the core is one part',
  setup({ onLoad, onResolve }) {
    onResolve({ filter: /\.ts$/ }, ({ kind, path, resolveDir }) =>
      kind === 'dynamic-import' || kind === 'entry-point'
        ? { path: resolve(resolveDir, path), namespace: 'entry' }
        : undefined,
    )
    onLoad({ filter: /./, namespace: 'entry' }, ({ path }) => ({
      resolveDir: '.',
      contents: `${CORE.map((file) => `import './${file}'\n`).join('')}export * from ${JSON.stringify(path)}`,
    }))
  },
}

/** program-loader.mjs loads a name that begins with "lazy:" at the first use of an export. */
const lazyImports = {
  name: "Node's modules and yargs: loaded at the first use",
  setup({ onResolve }) {
    onResolve({ filter: /^(node:|yargs\/helpers$)/ }, ({ kind, importer, path }) => {
      if (kind !== 'import-statement' || !importer.endsWith('.ts')) return undefined
      return { path: `lazy:${path === CLI_PARTS.yargs ? './yargs.cjs' : path}`, external: true, sideEffects: false }
    })
  },
}

const unusedPart = {
  name: 'leave out what yargs loads beside its parser, such as translations',
  setup({ onLoad }) {
    onLoad({ filter: /yargs\/lib\/platform-shims\/esm\.mjs$/ }, () => ({ contents: 'export default {}' }))
  },
}

export const CLI_PLUGINS = [oneCore, lazyImports, unusedPart]
