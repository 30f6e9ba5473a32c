// Creates dist/swarmctl.mjs: a single file that can be copied anywhere and starts fast, because most commands spend their time on the
// start. The large commands are compressed: Node decompresses one faster than it parses the code of all. Each module, of swarmctl or of
// Node, is evaluated when it is first used.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { brotliCompressSync } from 'node:zlib'
import { build, transform } from 'esbuild'

/** The imports that become a packed part: commands with much code, or with large packages. */
const PACKED = /\/(context|route|(service|stack|swarm|volume)\/commands)\.ts'/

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

/**
 * The loader at the end of swarmctl.mjs. A part is a function, or such a function's body if it is packed; it is a CommonJS module
 * that requires others by their names.
 */
function start(parts, nodeRequire, file) {
  const modules = new Map()
  const unpack = (part, name) => {
    const code = nodeRequire('node:zlib').brotliDecompressSync(Buffer.from(part, 'base64')).toString()
    const parameters = ['module', 'exports', 'require', '__filename']
    return nodeRequire('node:vm').compileFunction(code, parameters, { filename: `${file}/${name}` })
  }
  const load = (name) => {
    const part = parts[name]
    if (part === undefined) return nodeRequire(name)
    const known = modules.get(name)
    if (known) return known.exports
    const module = { exports: {} }
    modules.set(name, module)
    const run = typeof part === 'string' ? unpack(part, name) : part
    run(module, module.exports, load, file)
    return module.exports
  }
  load('./main.cjs')
}

/** @param options esbuild's options for all programs */
export async function bundleCli(outfile, options) {
  const { outputFiles, metafile } = await build({
    ...options,
    entryPoints: { main: 'src/cli/main.ts' },
    outdir: 'parts',
    outExtension: { '.js': '.cjs' },
    write: false,
    metafile: true,
    splitting: true,
    format: 'esm',
    legalComments: 'external',
    define: { ...options.define, 'import.meta.url': '__filename' },
    plugins: [...options.plugins, lazyModules, lazyBuiltins, unusedPart],
  })
  const isLegal = ({ path }) => path.endsWith('.LEGAL.txt')
  const legal = new Set(outputFiles.filter(isLegal).flatMap(({ text }) => text.split(/\n(?=\S.*:\n)/)))
  const atStart = new Set()
  const add = (path) => {
    if (atStart.has(path)) return
    atStart.add(path)
    for (const next of metafile.outputs[path].imports)
      if (next.kind === 'import-statement' && !next.external) add(next.path)
  }
  add('parts/main.cjs')
  const parts = await Promise.all(
    outputFiles
      .filter((output) => !isLegal(output))
      .map(async ({ path, text }) => {
        const name = basename(path)
        const { code } = await transform(text, {
          format: 'cjs',
          platform: 'node',
          target: options.target,
          minifySyntax: true,
          minifyWhitespace: true,
          supported: { 'dynamic-import': false },
        })
        const part = atStart.has(`parts/${name}`)
          ? `(function(module,exports,require,__filename){${code}})` // the brackets tell V8 to compile it at once
          : `'${brotliCompressSync(code).toString('base64')}'`
        return `'./${name}':${part}`
      }),
  )
  mkdirSync(dirname(outfile), { recursive: true })
  writeFileSync(
    outfile,
    `#!/usr/bin/env -S node --
(${start})({${parts.join(',\n')}},process.getBuiltinModule('node:module').createRequire(import.meta.url),import.meta.filename)
/*! For license information please see ${basename(outfile)}.LEGAL.txt */
`,
  )
  writeFileSync(`${outfile}.LEGAL.txt`, [...legal].join('\n'))
}
