// Installs the npm package from a fresh clone: once packed there, and once by the address of the git repository. Downloads all build
// dependencies twice, so it is not in "make test"; test/release.test.ts packs with the installed dependencies.

import t from 'tap'
import { copyProject } from '../support/project-copy.ts'

t.setTimeout(1_800_000)
const project = await copyProject(t, { bare: true })
const version = await project.version()
const PROGRAMS = [`swarmctl version ${version}`, version, `swarmd-net version ${version}`]

t.test('npm installs the programs from the address of a git repository', async (t) => {
  t.same(await project.install(`git+file://${project.path}`), PROGRAMS)
})

t.test('npm installs the packed programs without a network', async (t) => {
  const [{ filename }] = JSON.parse(await project.run('npm', 'pack', '--json')) as [{ filename: string }]
  t.same(await project.install(filename, '--offline'), PROGRAMS)
})
