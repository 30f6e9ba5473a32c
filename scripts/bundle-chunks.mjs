// Prepares the sources of swarmctl, so that a command pays only for the code that it uses. In a plain bundle, all functions of all files
// share one scope, and V8 creates each of them at every start. Here esbuild first splits the program at its `import()` calls. When those
// chunks are bundled as CommonJS modules, each becomes one function, which V8 compiles only when the chunk is needed.
import { basename } from 'node:path'
import { build, transform } from 'esbuild'

/**
 * @param {string} main
 * @param {import('esbuild').BuildOptions} options for reading the sources
 * @returns {Promise<{ entry: string, plugin: import('esbuild').Plugin, metafile: import('esbuild').Metafile }>} the plugin serves the entry
 *   and its chunks to a second build; the metafile names the sources
 */
export async function bundleChunks(main, options) {
  const { outputFiles, metafile } = await build({
    ...options,
    entryPoints: { entry: main },
    format: 'esm',
    splitting: true,
    outdir: 'chunks',
    write: false,
    legalComments: 'inline',
  })
  const chunks = new Map(outputFiles.map(({ path, text }) => [basename(path), text]))
  const asCommonJs = { format: 'cjs', platform: 'node', supported: { 'dynamic-import': false } }
  const plugin = {
    name: 'chunks',
    setup(b) {
      b.onResolve({ filter: /^\.\/[^/]+\.js$/ }, ({ path }) =>
        chunks.has(basename(path)) ? { path: basename(path), namespace: 'chunk' } : undefined,
      )
      b.onLoad({ filter: /./, namespace: 'chunk' }, async ({ path }) => ({
        contents: (await transform(chunks.get(path), asCommonJs)).code,
      }))
    },
  }
  return { entry: './entry.js', plugin, metafile }
}
