// Bundles the web page of `swarmctl ui`. The terminal is a bundle of its own, which a browser loads only when somebody opens one.
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { build } from 'esbuild'
import { bundledLibraries, licenseTexts } from './bundled-libraries.mjs'

/** @returns the text of each file by its name, and esbuild's metafile */
export async function bundlePage() {
  const { outputFiles, metafile } = await build({
    entryPoints: { page: 'src/ui/main.tsx', terminal: 'src/ui/terminal/screen.ts' },
    tsconfig: 'src/ui/tsconfig.json',
    outdir: 'page',
    write: false,
    metafile: true,
    bundle: true,
    minify: true,
    format: 'esm',
    target: ['chrome111', 'firefox120', 'safari17.5'],
    legalComments: 'eof',
  })
  const files = Object.fromEntries([
    ...['index.html', 'icon.svg'].map((name) => [name, readFileSync(`src/ui/${name}`, 'utf8')]),
    ...outputFiles.map(({ path, text }) => [basename(path), text]),
    ['licenses.txt', licenseTexts(bundledLibraries([metafile]))],
  ])
  return { files, metafile }
}
