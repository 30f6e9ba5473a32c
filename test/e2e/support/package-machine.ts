/** Runs package-machine.sh with the packages of dist/packages, on the "machine" of lab/enter-root.sh whose files are in `root`. */
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { freemem, tmpdir } from 'node:os'
import { join } from 'node:path'
import { removeCgroups } from '../../../lab/cgroups.ts'
import { CLOSED_HOSTS, projectRoot } from '../../../lab/layout.ts'
import { must, run } from '../../../lab/run.ts'
import type { TestFile } from './shared-lab.ts'

export interface PackageTrial {
  /** What went well, in its own words. */
  readonly facts: readonly string[]
  /** The end of what it printed. */
  readonly output: string
}

/** For packages that this machine can run. */
export const ARCHITECTURE = process.arch === 'x64' ? 'amd64' : process.arch

const MEMORY_BYTES = 8 * 2 ** 30

/**
 * A path for the files of a new machine, which are removed after the test. They are in memory if there is enough, because dpkg waits for
 * the disk after each package.
 */
export async function machineRoot(t: Pick<TestFile, 'teardown'>): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'fresh-'))
  const inMemory = freemem() > MEMORY_BYTES
  if (inMemory) await must(['mount', '-t', 'tmpfs', '-o', `size=${MEMORY_BYTES}`, 'fresh', folder])
  t.teardown(async () => {
    if (inMemory) await must(['umount', '--lazy', folder])
    rmSync(folder, { recursive: true, force: true })
  })
  return join(folder, 'root')
}

/** @param older the .deb that is upgraded from */
export async function tryPackages(
  root: string,
  older: string,
  words: readonly string[],
  timeoutMs: number,
): Promise<PackageTrial> {
  const folder = join(root, 'packages')
  cpSync(join(projectRoot, 'dist/packages'), folder, { recursive: true })
  cpSync(older, join(folder, 'older.deb'))
  cpSync(join(projectRoot, 'test/e2e/support/package-machine.sh'), join(folder, 'try.sh'))
  writeFileSync(join(root, 'etc/hosts'), CLOSED_HOSTS)
  try {
    const argv = [join(projectRoot, 'lab/enter-root.sh'), root, '/packages/try.sh', ...words]
    const { code, stdout, stderr } = await run(argv, { timeoutMs })
    const facts = [...stdout.matchAll(/^fact: (.*)$/gm)].map(([, fact = '']) => fact)
    return { facts: code === 0 ? facts : [...facts, `exit code ${code}`], output: `${stdout}${stderr}`.slice(-5_000) }
  } finally {
    await removeCgroups('/swarmctl-packages')
  }
}
