// Finds the libraries in a bundle, with their licenses: the npm packages in esbuild's metafile, and what their addons are compiled from.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * @typedef {object} Library
 * @property {string} name
 * @property {string} version
 * @property {string} purl its package URL, which identifies it
 * @property {string} license an SPDX expression
 * @property {string} text its license and notices
 */

const PACKAGE_FOLDER = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/
const LICENSE_FILE = /^(?:licen[cs]e|copying)/i
/** The Apache license asks us to pass these on. */
const NOTICE_FILE = /^(?:copyright)?notice/i

/**
 * What is compiled into the addons, which no metafile shows, with paths from the package's folder. The key has the version, so that the
 * build fails until somebody has looked at a new one.
 */
const ADDONS = {
  'classic-level@3.0.0': {
    packages: ['../napi-macros'],
    sources: [
      { name: 'leveldb', version: '1.20', file: 'deps/leveldb/leveldb-1.20/LICENSE' },
      // The generated headers beside the source still say 1.1.4.
      { name: 'snappy', version: '1.1.7', file: 'deps/snappy/snappy/COPYING' },
    ].map((source) => ({
      ...source,
      purl: `pkg:github/google/${source.name}@${source.version}`,
      license: 'BSD-3-Clause',
    })),
  },
}

/**
 * @param {readonly import('esbuild').Metafile[]} metafiles
 * @returns {Library[]} each version of a library once, sorted
 * @throws {Error} for a package without a license, and for an unknown addon
 */
export function bundledLibraries(metafiles) {
  const inputs = metafiles.flatMap(({ outputs }) => Object.values(outputs).flatMap(({ inputs }) => Object.keys(inputs)))
  const folders = new Set(inputs.flatMap((path) => PACKAGE_FOLDER.exec(path) ?? []))
  return distinct([...folders].sort().flatMap(librariesIn))
}

/** @param {readonly Library[]} libraries @returns {Library[]} */
export function distinct(libraries) {
  const byPurl = new Map(libraries.map((library) => [library.purl, library]))
  return [...byPurl.keys()].sort().map((purl) => byPurl.get(purl))
}

/** @param {readonly Library[]} libraries @returns {string} */
export function licenseTexts(libraries) {
  const rule = '-'.repeat(80)
  return libraries
    .map(({ name, version, license, text }) => `${rule}\n${name} ${version} (${license})\n${rule}\n\n${text}\n\n`)
    .join('')
}

/** @param {string} folder @returns {Library[]} */
function librariesIn(folder) {
  const library = npmPackage(folder)
  if (!existsSync(join(folder, 'binding.gyp'))) return [library]
  const key = `${library.name}@${library.version}`
  const addon = ADDONS[key]
  if (!addon) throw new Error(`${key} has an addon: list what it is compiled from in scripts/bundled-libraries.mjs`)
  return [
    library,
    ...addon.packages.map((path) => npmPackage(join(folder, path))),
    ...addon.sources.map(({ file, ...source }) => ({ ...source, text: read(join(folder, file)) })),
  ]
}

/** @param {string} folder @returns {Library} */
function npmPackage(folder) {
  const { name, version, license } = JSON.parse(read(join(folder, 'package.json')))
  if (typeof license !== 'string') throw new Error(`the bundled package ${name}@${version} names no license`)
  const files = readdirSync(folder).sort()
  const textsOf = (pattern) => files.filter((file) => pattern.test(file)).map((file) => read(join(folder, file)))
  const own = textsOf(LICENSE_FILE).join('\n\n').trim()
  const text = [own || suppliedLicense(`${name}@${version}`), ...textsOf(NOTICE_FILE)].join('\n\n')
  return { name, version, purl: `pkg:npm/${name.replace('@', '%40')}@${version}`, license, text }
}

/** @param {string} key NAME@VERSION @returns {string} */
function suppliedLicense(key) {
  const file = `scripts/licenses/${key.replace('/', '+')}.txt`
  if (existsSync(file)) return read(file)
  throw new Error(`the bundled package ${key} has no license text: find its terms, and write them to ${file}`)
}

const read = (path) => readFileSync(path, 'utf8').replaceAll('\r\n', '\n').trim()
