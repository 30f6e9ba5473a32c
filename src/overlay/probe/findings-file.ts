// Saves the findings of PathWatch: the broken tunnels and dead tasks that this node avoids. Without this file, a restarted swarmd-net would
// use them again until it had found each fault anew. The file exists only while there are findings. A damaged file is ignored, since
// PathWatch finds the faults again.

import { readFile, rename, rm, writeFile } from 'node:fs/promises'
import { type Findings, NO_FINDINGS } from './path-watch.ts'

const FORMAT = 1

/** Reads the saved findings; there are none if the file is missing or damaged. Never rejects. */
export async function readFindings(path: string): Promise<Findings> {
  try {
    const { format, paths, deadTasks } = JSON.parse(await readFile(path, 'utf8')) as Findings & { format: unknown }
    const isValid =
      format === FORMAT &&
      paths.every(({ carriedBytes, reportedMtu = 0 }) => isSize(carriedBytes) && isSize(reportedMtu)) &&
      deadTasks.every(({ taskIds }) => Array.isArray(taskIds))
    return isValid ? { paths, deadTasks } : NO_FINDINGS
  } catch {
    return NO_FINDINGS
  }
}

/** @throws system errors */
export async function writeFindings(path: string, findings: Findings): Promise<void> {
  if (findings.paths.length + findings.deadTasks.length === 0) return rm(path, { force: true })
  await writeFile(`${path}.new`, JSON.stringify({ format: FORMAT, ...findings }), { mode: 0o600 })
  await rename(`${path}.new`, path)
}

function isSize(bytes: number): boolean {
  return Number.isInteger(bytes) && bytes >= 0 && bytes <= 0xffff
}
