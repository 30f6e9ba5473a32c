/**
 * A lab of three hosts that end-to-end tests share, one after another. The runner starts and removes it; a single file does that itself.
 */
import { readdirSync } from 'node:fs'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'

/** Contains the shared lab's folder for the test files. */
export const SHARED_LAB_VARIABLE = 'SWARMCTL_E2E_LAB'

/** Time limit for a file that hangs; the runner passes it to tap. */
export const FILE_TIMEOUT_MS = 1_200_000

/** Two runs on one machine need different names, which begin with `e2e`. */
export const LAB_NAME = process.env.SWARMCTL_E2E_NAME ?? 'e2e'

export function bringUpSharedLab(log: (line: string) => void, name: string = LAB_NAME): Promise<Lab> {
  return Lab.up({ name, dir: defaultLabDir(name), managers: 3, workers: 0, log })
}

function takeDownSharedLab(): Promise<void> {
  return Lab.down({ name: LAB_NAME, dir: defaultLabDir(LAB_NAME) })
}

/** Also removes the labs of interrupted files, whose names are e2eSOMETHING. */
export async function takeDownTestLabs(): Promise<void> {
  const names = readdirSync(projectRoot).flatMap((folder) => /^\.lab-(e2e[a-z0-9]*)$/.exec(folder)?.[1] ?? [])
  for (const name of names) await Lab.down({ name, dir: defaultLabDir(name) })
}

/** The functions of tap that test files pass to the shared lab. */
export interface TestFile {
  readonly comment: (line: string) => void
  readonly teardown: (handler: () => Promise<void>) => void
  readonly setTimeout: (durationMs: number) => void
}

/** The shared lab with all engines, every `swarmd` and all links working. */
export async function sharedLab(t: TestFile): Promise<Lab> {
  const dir = process.env[SHARED_LAB_VARIABLE]
  const log = (line: string) => t.comment(line)
  if (!dir) {
    t.setTimeout(FILE_TIMEOUT_MS)
    t.teardown(takeDownSharedLab)
    return bringUpSharedLab(log)
  }
  const lab = Lab.attach({ dir, log })
  await mend(lab)
  return lab
}

/** Restores everything that an earlier file has cut, killed, suspended or switched off. */
async function mend(lab: Lab): Promise<void> {
  await lab.heal()
  for (const host of lab.hosts) {
    for (const name of ['engine', 'swarmd'] as const) if (host.process(name)) host.resume(name)
  }
  await Promise.all(lab.hosts.map((host) => host.boot()))
}
