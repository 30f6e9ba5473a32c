// Builds the programs of a released commit, for tests of upgrades and mixed clusters.

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'

export const LAST_RELEASE = 'ce13072'
/** The commits of all releases, the newest first. */
export const RELEASES = [
  LAST_RELEASE,
  '730416e',
  'f0481de',
  'bf112e0',
  '6c5a123',
  '6ee9a00',
  '57b85b2',
  '0fdf19c',
] as const

/** Returns the folder with `swarmd.mjs` and `swarmctl.mjs`. It is removed after the test. */
export async function releasedBuild(test: { teardown(handler: () => void): void }, commit: string): Promise<string> {
  mkdirSync(join(projectRoot, '.build'), { recursive: true })
  // below the project, whose node_modules the sources import
  const folder = mkdtempSync(join(projectRoot, '.build/older-'))
  test.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const build = 'git archive "$2" | tar -x -C "$1"; cd "$1"; node scripts/bundle.mjs'
  await must(['bash', '-euo', 'pipefail', '-c', build, 'bash', folder, commit], { cwd: projectRoot })
  return join(folder, 'dist')
}
