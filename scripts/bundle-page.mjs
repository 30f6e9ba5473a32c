// Bundles the web page of `swarmctl ui`. The terminal is a bundle of its own, which a browser loads only when somebody opens one.
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { build } from 'esbuild'

/** @returns the text of each file by its name */
export async function bundlePage() {
  const { outputFiles } = await build({
    entryPoints: { page: 'src/ui/main.tsx', terminal: 'src/ui/terminal/screen.ts' },
    tsconfig: 'src/ui/tsconfig.json',
    outdir: 'page',
    write: false,
    bundle: true,
    minify: true,
    format: 'esm',
    target: ['chrome111', 'firefox120', 'safari17.5'],
    legalComments: 'eof',
  })
  return Object.fromEntries([
    ...['index.html', 'icon.svg'].map((name) => [name, readFileSync(`src/ui/${name}`, 'utf8')]),
    ...outputFiles.map(({ path, text }) => [basename(path), text]),
  ])
}
