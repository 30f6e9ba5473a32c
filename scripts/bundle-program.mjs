// Bundles a program into a single file that starts fast. What the program loads with import() is compressed: Node decompresses a part faster
// than it parses the code of all, and a part that is never used takes little memory. Separate files would do that too, but an upgrade would
// replace them under a running daemon.
import { mkdirSync, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { brotliCompressSync, constants } from 'node:zlib'
import { build, transform } from 'esbuild'

/** The highest quality takes seconds in each build. */
const COMPRESSION = { params: { [constants.BROTLI_PARAM_QUALITY]: 9 } }

/**
 * The loader of a bundle. A part is a function, or such a function's body if it is packed; it is a CommonJS module
 * that requires others by their names.
 */
function start(parts, nodeRequire, meta) {
  // Node would print the line of source that threw, and a line of this file has up to a megabyte.
  process.on('uncaughtException', (error) => {
    const program = nodeRequire('node:path').basename(meta.filename, '.mjs')
    const lines = String(error?.stack ?? error).split('\n', 20)
    try {
      nodeRequire('node:fs').writeSync(
        2,
        `${program}: internal error: ${lines.map((line) => line.slice(0, 300)).join('\n')}\n`,
      )
    } finally {
      process.exit(1)
    }
  })
  const modules = new Map()
  const unpack = (part, name) => {
    const code = nodeRequire('node:zlib').brotliDecompressSync(Buffer.from(part, 'base64')).toString()
    const parameters = ['module', 'exports', 'require', '__meta']
    return nodeRequire('node:vm').compileFunction(code, parameters, { filename: `${meta.filename}/${name}` })
  }
  const load = (name) => {
    const part = parts[name]
    if (part === undefined) return nodeRequire(name)
    const known = modules.get(name)
    if (known) return known.exports
    const module = { exports: {} }
    modules.set(name, module)
    const run = typeof part === 'string' ? unpack(part, name) : part
    run(module, module.exports, load, meta)
    return module.exports
  }
  load('./main.cjs')
}

/** @param options esbuild's options */
export async function bundleProgram(main, outfile, options) {
  const { outputFiles, metafile } = await build({
    ...options,
    entryPoints: { main },
    outdir: 'parts',
    outExtension: { '.js': '.cjs' },
    write: false,
    metafile: true,
    splitting: true,
    format: 'esm',
    legalComments: 'external',
    define: { ...options.define, 'import.meta': '__meta', __dirname: '__meta.dirname' },
  })
  const isLegal = ({ path }) => path.endsWith('.LEGAL.txt')
  const legal = new Set(outputFiles.filter(isLegal).flatMap(({ text }) => text.split(/\n(?=\S.*:\n)/)))
  const legalText = [...legal].join('\n')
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
          ? `(function(module,exports,require,__meta){${code}})` // the brackets tell V8 to compile it at once
          : `'${brotliCompressSync(code, COMPRESSION).toString('base64')}'`
        return `'./${name}':${part}`
      }),
  )
  mkdirSync(dirname(outfile), { recursive: true })
  // Without "--", node itself would read the --env-file of "service create", and fail if the file is missing.
  writeFileSync(
    outfile,
    `#!/usr/bin/env -S node --
(${start})({${parts.join(',\n')}},process.getBuiltinModule('node:module').createRequire(import.meta.url),import.meta)
${legalText && `/*! For license information please see ${basename(outfile)}.LEGAL.txt */`}
`,
  )
  if (legalText) writeFileSync(`${outfile}.LEGAL.txt`, legalText)
}
