// Bundles the web page of `swarmctl ui`. The terminal is a bundle of its own, which a browser loads only when somebody opens one.
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { build } from 'esbuild'

/** @returns the text of each file by its name */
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
  return Object.fromEntries([
    ...['index.html', 'icon.svg'].map((name) => [name, readFileSync(`src/ui/${name}`, 'utf8')]),
    ...outputFiles.map(({ path, text }) => [basename(path), text]),
    ['licenses.txt', licenses(Object.keys(metafile.inputs))],
  ])
}

/** The page's libraries have their licenses in files, not in comments that esbuild would keep. */
function licenses(inputs) {
  const packages = new Set(inputs.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []))
  return [...packages]
    .sort()
    .map(
      (folder) =>
        `\n${folder.replace(/^.*node_modules\//, '')}:\n${readFileSync(`${folder}/LICENSE`, 'utf8').trim()}\n`,
    )
    .join('')
}
