// "npm version" runs this before it commits and tags. Moves the unreleased entries of CHANGELOG.md into a section for the new version.
import { readFileSync, writeFileSync } from 'node:fs'

const file = new URL('../CHANGELOG.md', import.meta.url)
const { version } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'))
const changelog = readFileSync(file, 'utf8')
// The section may have its number already, which development builds then report.
const heading = /^## (Unreleased|\S+ - unreleased)\n+(?!\n|## )/m
if (!heading.test(changelog)) throw new Error('CHANGELOG.md lists nothing below "## Unreleased"')
if (
  changelog
    .replace(heading, '')
    .split('\n')
    .some((line) => `${line} `.startsWith(`## ${version} `))
)
  throw new Error(`CHANGELOG.md already has a section for ${version}: choose a higher version`)
const date = new Date().toISOString().slice(0, 10)
writeFileSync(file, changelog.replace(heading, `## Unreleased\n\n## ${version} - ${date}\n\n`))
