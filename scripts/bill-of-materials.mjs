// Bills of materials in CycloneDX 1.6. They have no time and no serial number, so that two builds of one commit give the same bytes.
import { distinct } from './bundled-libraries.mjs'

/** @typedef {import('./bundled-libraries.mjs').Library} Library */
/** @typedef {{ name: string, libraries: readonly Library[] }} Program */
/** @typedef {{ version: string, license: string }} Product */

/** @param {Product} product @param {Program} program @returns {string} */
export function programBill(product, program) {
  return bill(ownComponent(product, program.name), program.libraries.map(libraryComponent), [needsOf(program)])
}

/**
 * @param {Product} product
 * @param {readonly Program[]} programs
 * @param {string} [nodeVersion] for a package that brings Node.js
 * @returns {string}
 */
export function packageBill(product, programs, nodeVersion) {
  const whole = { ...ownComponent(product, 'swarmctl'), 'bom-ref': 'package' }
  const parts = [
    ...programs.map(({ name }) => ownComponent(product, name)),
    ...(nodeVersion ? [nodeComponent(nodeVersion)] : []),
  ]
  const libraries = distinct(programs.flatMap(({ libraries }) => libraries))
  return bill(
    whole,
    [...parts, ...libraries.map(libraryComponent)],
    [{ ref: whole['bom-ref'], dependsOn: parts.map((part) => part['bom-ref']) }, ...programs.map(needsOf)],
  )
}

function bill(component, components, dependencies) {
  const json = {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component },
    components,
    dependencies,
  }
  return `${JSON.stringify(json, undefined, 2)}\n`
}

/** @param {Program} program */
function needsOf({ name, libraries }) {
  return { ref: name, dependsOn: libraries.map(({ purl }) => purl) }
}

/** @param {Product} product @param {string} name */
function ownComponent({ version, license }, name) {
  return { type: 'application', 'bom-ref': name, name, version, licenses: [{ expression: license }] }
}

/** @param {Library} library */
function libraryComponent({ name, version, purl, license }) {
  return { type: 'library', 'bom-ref': purl, name, version, purl, licenses: [{ expression: license }] }
}

/** Scanners find the advisories of Node.js by its CPE name. @param {string} version */
function nodeComponent(version) {
  const purl = `pkg:generic/node@${version}`
  const cpe = `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`
  return { type: 'platform', 'bom-ref': purl, name: 'node', version, purl, cpe, licenses: [{ expression: 'MIT' }] }
}
