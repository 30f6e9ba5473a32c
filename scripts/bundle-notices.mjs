// Writes what the programs are made of: for each its licenses and its bill of materials, and the bills of the packages.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { packageBill, programBill } from './bill-of-materials.mjs'
import { bundledLibraries, licenseTexts } from './bundled-libraries.mjs'

/**
 * @param {string} outdir
 * @param {string} version
 * @param {Record<string, readonly import('esbuild').Metafile[]>} metafiles by program
 */
export function bundleNotices(outdir, version, metafiles) {
  const write = (name, text) => writeFileSync(join(outdir, name), text)
  const product = { version, license: readJson('package.json').license }
  const programs = Object.entries(metafiles).map(([name, own]) => ({ name, libraries: bundledLibraries(own) }))
  for (const program of programs) {
    const name = `${program.name}.mjs.LEGAL.txt`
    const heading = `${program.name} is under the license ${product.license}. It contains these libraries.\n\n`
    write(name, heading + licenseTexts(program.libraries) + legalComments(metafiles[program.name], name))
    write(`${program.name}.cdx.json`, programBill(product, program))
  }
  write('package.cdx.json', packageBill(product, programs))
  // install.sh makes it the package.cdx.json of an installation with Node.js. Under this name, no scanner takes it for that of another.
  write('package-with-node.txt', packageBill(product, programs, readJson('packaging/node.json').version))
}

/** The comments that esbuild has moved from the code to the file `name`. One may concern code that a library has taken from another. */
function legalComments(metafiles, name) {
  const path = metafiles.flatMap(({ outputs }) => Object.keys(outputs)).find((output) => output.endsWith(name))
  return path ? readFileSync(path, 'utf8') : ''
}

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'))
