// Builds the programs of a released commit, for tests of upgrades and of stored data.

import { join } from 'node:path'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'

/** The only release whose nodes and clients work beside those of this build. */
export const LAST_RELEASE = 'c6368a69d'
/** The commits of all releases, the newest first. */
export const RELEASES = [
  LAST_RELEASE,
  'ce13072',
  '730416e',
  'f0481de',
  'bf112e0',
  '6c5a123',
  '6ee9a00',
  '57b85b2',
  '0fdf19c',
] as const

const BUILD_MS = 15 * 60_000

/** Returns the folder with `swarmd.mjs` and `swarmctl.mjs`. All tests share it, so none may change it. */
export async function releasedBuild(commit: string): Promise<string> {
  const folder = await must([join(projectRoot, 'test/support/released-build.sh'), commit], { timeoutMs: BUILD_MS })
  return join(folder.trim(), 'dist')
}

/** The options of a lab's host that has both programs of the release. This build's swarmctl refuses a swarmd before LAST_RELEASE. */
export async function releasedPrograms(commit: string): Promise<{ readonly program: string; readonly client: string }> {
  const folder = await releasedBuild(commit)
  return { program: join(folder, 'swarmd.mjs'), client: join(folder, 'swarmctl.mjs') }
}
