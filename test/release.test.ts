// Releases: "npm version" sets the version in package.json, the tag, the changelog and the programs, and the npm package contains
// programs without dependencies.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { copyProject } from './support/project-copy.ts'
import { soakTest } from './support/soak.ts'

t.setTimeout(300_000)
const project = await copyProject(t, { bare: false })
const manifest = () => JSON.parse(project.read('package.json')) as { version: string; dependencies?: object }
/** "npm version" writes the date. A section without one describes a commit whose programs kept the version before it. */
const newestRelease = () => /^## (\d\S*) - \d{4}-/m.exec(project.read('CHANGELOG.md'))?.[1]

t.test('package.json has the version of the changelog’s newest release', async (t) => {
  t.equal(newestRelease(), manifest().version)
})

t.test('"npm version" updates all versions', async (t) => {
  const before = project.read('CHANGELOG.md').replace('## Unreleased\n\n', '$&- a change\n\n')
  writeFileSync(join(project.path, 'CHANGELOG.md'), before)
  await project.run('git', 'commit', '--quiet', '--all', '--message', 'a change')
  await project.run('npm', 'version', 'major')
  const { version } = manifest()
  t.equal(await project.run('git', 'describe'), `v${version}`)
  t.equal(await project.run('git', 'status', '--porcelain'), '')
  t.equal(newestRelease(), version)
  t.equal(project.read('CHANGELOG.md').replace(/## \d.*\n\n/, ''), before, 'what was unreleased stands below it')
  await t.rejects(
    project.run('node', 'scripts/release-notes.mjs'),
    /lists nothing below/,
    'an empty release is refused',
  )
  writeFileSync(join(project.path, 'CHANGELOG.md'), `## Unreleased\n\n- a change\n\n## ${version}\n`)
  await t.rejects(project.run('node', 'scripts/release-notes.mjs'), /already has/, 'a version is described once')
  await project.run('git', 'checkout', 'CHANGELOG.md')
})

soakTest('the npm package installs only the programs', async (t) => {
  const [packed] = JSON.parse(await project.run('npm', 'pack', '--json')) as [{ filename: string; files: object[] }]
  t.ok(packed.files.length < 30, `${packed.files.length} files`)
  const { version, dependencies } = manifest()
  t.equal(dependencies, undefined)
  t.same(await project.install(packed.filename, '--offline'), [
    `swarmctl version ${version}`,
    version,
    `swarmd-net version ${version}`,
  ])
})
