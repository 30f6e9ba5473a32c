// The tests of upgrades build each release from its commit, with this checkout's node_modules. So a package stays in package.json as long as
// a release needs it, even if today's source does not.
// Needs: git

import { readFileSync } from 'node:fs'
import t from 'tap'
import { must } from '../lab/run.ts'
import { RELEASES } from './support/released-build.ts'

interface Manifest {
  readonly dependencies?: object
  readonly devDependencies?: object
}

function packagesOf(manifest: string): readonly string[] {
  const { dependencies, devDependencies } = JSON.parse(manifest) as Manifest
  return Object.keys({ ...dependencies, ...devDependencies })
}

t.test('package.json has the packages of every release', async (t) => {
  const ours = packagesOf(readFileSync('package.json', 'utf8'))
  for (const commit of RELEASES) {
    const theirs = packagesOf(await must(['git', 'show', `${commit}:package.json`]))
    t.same(
      theirs.filter((name) => !ours.includes(name)),
      [],
      commit,
    )
  }
})
