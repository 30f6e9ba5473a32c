// Releases: "npm version" sets the version in package.json, the tag, the changelog and the programs, and the npm package contains
// programs without dependencies.

import { appendFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { BuiltVersion } from './support/built-version.ts'
import { copyProject } from './support/project-copy.ts'
import { soakTest } from './support/soak.ts'

t.setTimeout(1_800_000)
const project = await copyProject(t, { bare: false })
const manifest = () => JSON.parse(project.read('package.json')) as { version: string; dependencies?: object }
const newestRelease = () => /^## (\d\S*) - /m.exec(project.read('CHANGELOG.md'))?.[1]

async function identity(folder: string = project.path): Promise<BuiltVersion> {
  const script = `import { buildIdentity } from '${folder}/scripts/build-identity.mjs'
    console.log(JSON.stringify(buildIdentity('${folder}')))`
  return JSON.parse(await project.run('node', '--input-type=module', '--eval', script)) as BuiltVersion
}

const commitAt = (date: string) =>
  project.run(
    'env',
    `GIT_COMMITTER_DATE=${date}`,
    'git',
    'commit',
    '--quiet',
    '--all',
    '--allow-empty',
    '--message',
    date,
  )

/** Copies what names a build into a folder without git, though inside of another repository. */
async function unpacked(how: string): Promise<string> {
  const folder = await project.run('mktemp', '-d', join(project.path, '.git/unpacked-XXXXXX'))
  await project.run('sh', '-c', `${how} scripts package.json CHANGELOG.md | tar -x -C ${folder}`)
  return folder
}

/** The package versions of the builds in this file, from the oldest. */
const packages = ['0.2.0']

t.test('package.json has the version of the changelog’s newest release', async (t) => {
  t.equal(newestRelease(), manifest().version)
})

t.test('each earlier version of the changelog has its date and commit', async (t) => {
  // The newest version cannot name the commit that releases it.
  const [, ...earlier] = project.read('CHANGELOG.md').match(/^## \d.*\n\n.*/gm) ?? []
  t.ok(earlier.length > 0)
  for (const opening of earlier) t.match(opening, /^## \S+ - \d{4}-\d\d-\d\d\n\nThis is commit [0-9a-f]{7,}\b/)
})

t.test('a build names its commit', async (t) => {
  const { version } = manifest()
  writeFileSync(join(project.path, 'CHANGELOG.md'), `## ${version} - unreleased\n\n- a change\n\n## 0.1.0\n`)
  await commitAt('2001-02-03T05:05:06+01:00')
  const built = await identity()
  t.equal(built.version, await project.version())
  t.equal(built.packageVersion, built.version.replace('+', '~20010203040506.g'))
  t.same(await identity(await unpacked('git archive HEAD')), built, 'also from an archive of git')
  const copied = await identity(await unpacked('tar -c'))
  t.equal(copied.version, version, 'a mere copy knows none')
  appendFileSync(join(project.path, 'src/lib/version.ts'), '\n')
  const changed = await identity()
  t.equal(changed.version, `${built.version}.dirty`)
  await commitAt('2001-02-03T04:05:07Z')
  packages.push(...[copied, built, changed, await identity()].map(({ packageVersion }) => packageVersion))
})

t.test('"npm version" updates all versions', async (t) => {
  const { version } = manifest()
  await project.run('npm', 'version', '--allow-same-version', version)
  packages.push((await identity(await unpacked('tar -c'))).packageVersion, (await identity()).packageVersion)
  t.equal(await project.run('git', 'describe'), `v${version}`)
  t.equal(await project.run('git', 'status', '--porcelain'), '')
  t.equal(newestRelease(), version)
  t.match(project.read('CHANGELOG.md'), /^## Unreleased\n\n## \S+ - \d{4}-\d\d-\d\d\n\n- a change\n\n## 0.1.0\n$/)
  await t.rejects(
    project.run('node', 'scripts/release-notes.mjs'),
    /lists nothing below/,
    'an empty release is refused',
  )
  writeFileSync(join(project.path, 'CHANGELOG.md'), `## Unreleased\n\n- a change\n\n## ${version}\n`)
  await t.rejects(project.run('node', 'scripts/release-notes.mjs'), /already has/, 'a version is described once')
  await project.run('git', 'checkout', 'CHANGELOG.md')
})

t.test('dpkg sorts packages by their commits, and a release after its development builds', async (t) => {
  await commitAt('2099-01-01T00:00:00Z')
  packages.push((await identity()).packageVersion)
  for (const [at, later] of packages.slice(1).entries())
    await t.resolves(project.run('dpkg', '--compare-versions', packages[at]!, 'lt', later), later)
})

soakTest('so does rpm', async (t) => {
  for (const [at, later] of packages.slice(1).entries())
    t.equal(await project.run('rpm', '--eval', `%{lua: print(rpm.vercmp('${packages[at]}', '${later}'))}`), '-1', later)
})

soakTest('two builds of one commit give the same bytes, also in different folders', async (t) => {
  const sums = (folder: string) =>
    project.run('sh', '-c', `cd ${folder} && node scripts/bundle.mjs && sha256sum dist/*`)
  const other = await unpacked('git archive HEAD .')
  symlinkSync(join(project.path, 'node_modules'), join(other, 'node_modules'))
  t.equal(await sums(other), await sums(project.path))
})

soakTest('the npm package installs only the programs', async (t) => {
  const [packed] = JSON.parse(await project.run('npm', 'pack', '--json')) as [{ filename: string; files: object[] }]
  t.ok(packed.files.length < 30, `${packed.files.length} files`)
  const version = await project.version()
  t.equal(manifest().dependencies, undefined)
  t.same(await project.install(packed.filename, '--offline'), [
    `swarmctl version ${version}`,
    version,
    `swarmd-net version ${version}`,
  ])
})
