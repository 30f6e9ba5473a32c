// Bundles a program into a single file that starts fast. What the program loads with import() is compressed: Node decompresses a part faster
// than it parses the code of all, and a part that is never used takes little memory. Separate files would do that too, but an upgrade would
// replace them under a running daemon. program-loader.mjs has the code that runs the parts.
import assert from 'node:assert'
import { isAscii } from 'node:buffer'
import { createHash } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { brotliCompressSync, constants } from 'node:zlib'
import { build, transform } from 'esbuild'
import { codeCache, launch, start } from './program-loader.mjs'

/** The highest quality takes seconds in each build. */
const COMPRESSION = { params: { [constants.BROTLI_PARAM_QUALITY]: 9 } }
/** Without "--", node itself would read the --env-file of "service create", and fail if the file is missing. */
const FIRST_LINE = '#!/usr/bin/env -S node --'

/**
 * @param options esbuild's options
 * @param isCached whether the program reads a code cache, which it writes when it is run with the argument `__cache`; such a program
 *   also gets a launcher, NAME-launcher.cjs
 * @param unpacked source files whose parts are not compressed, like those of the start
 */
export async function bundleProgram(main, outfile, options, { isCached = false, unpacked = [] } = {}) {
  const { outputFiles, metafile } = await build({
    ...options,
    entryPoints: { main, ...options.entryPoints },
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
  for (const [path, { entryPoint }] of Object.entries(metafile.outputs))
    if (unpacked.some((file) => entryPoint?.endsWith(file))) add(path)
  const isOwn = (name) => Object.keys(metafile.outputs[`parts/${name}`].inputs).every((file) => file.endsWith('.ts'))
  const parts = await Promise.all(
    outputFiles
      .filter((output) => !isLegal(output))
      .map(async ({ path, text }) => {
        const name = basename(path)
        const { code } = await transform(isOwn(name) ? withPlainExports(text) : text, {
          format: 'cjs',
          platform: 'node',
          target: options.target,
          minifySyntax: true,
          minifyWhitespace: true,
          supported: { 'dynamic-import': false },
        })
        assert(
          !/\bimport(\*as)? [\w$]+( |,\{[^}]*\})from"lazy:/.test(text),
          `${name}: a lazy module has only named exports`,
        )
        const source = `(function(module,exports,require,__meta){${code.trimEnd()}})`
        assert(!isCached || isAscii(Buffer.from(source)), `${name}: the code cache holds only ASCII`)
        return { name: `./${name}`, source, isPacked: !atStart.has(`parts/${name}`) }
      }),
  )
  mkdirSync(dirname(outfile), { recursive: true })
  const { id, text } = bundleText(parts)
  writeFileSync(
    outfile,
    `${FIRST_LINE}
(${start})(${text},import.meta${isCached ? `,${codeCache}` : ''})
${legalText && `/*! For license information please see ${basename(outfile)}.LEGAL.txt */`}
`,
  )
  if (legalText) writeFileSync(`${outfile}.LEGAL.txt`, legalText)
  if (!isCached) return
  const call = `(${launch})('${basename(outfile, '.mjs')}','${id}',__dirname,${start},${codeCache})`
  writeFileSync(outfile.replace(/\.mjs$/, '-launcher.cjs'), `${FIRST_LINE}\n${call}\n`)
}

/** The parts stand in the comments of a function, because V8 skips a comment much faster than it reads code or a string. */
function bundleText(parts) {
  let text = 'function(){'
  const places = {}
  for (const { name, source, isPacked } of parts) {
    assert(!/[\r\u2028\u2029]/.test(source), `${name} has a line break that would end its comment`)
    const written = isPacked
      ? brotliCompressSync(source, COMPRESSION).toString('base64')
      : source.replaceAll('\n', '\n//')
    text += '\n//'
    places[name] = [text.length, text.length + written.length, Number(isPacked)]
    text += written
  }
  const id = createHash('sha256').update(text).digest('hex')
  return { id, text: `{id:'${id}',places:'${JSON.stringify(places)}',parts:${text}\n}}` }
}

/** esbuild would define a getter for each export, in case that it changes. No export of this project does. */
function withPlainExports(code) {
  return code.replace(
    /export\{([\w$, ]*)\};\n(\/\*!.*\n)?$/,
    (_, names) => `module.exports={${names.replace(/([\w$]+) as ([\w$]+)/g, '$2:$1')}}`,
  )
}
