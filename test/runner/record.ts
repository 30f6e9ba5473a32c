/** The last result of each test file, so that a long run continues where it stopped, and the next one starts with the longest files. */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'

export interface Result {
  /** see inputs.ts; `make test` runs every file each time and needs none */
  readonly hash?: string | undefined
  readonly hasFailed?: boolean
  /** how often it has failed with this hash, which a later pass does not undo */
  readonly failures?: number
  readonly wallMs: number
  /** its part of the run's time, which it shares with the files beside it */
  readonly shareMs: number
}

export type Results = Readonly<Record<string, Result>>

/** A missing or damaged record only means that the files run again. */
export function readResults(path: string): Results {
  try {
    return { ...(JSON.parse(readFileSync(path, 'utf8')) as Results) }
  } catch {
    return {}
  }
}

export function recordResult(path: string, source: string, result: Omit<Result, 'failures'>): void {
  const results = readResults(path)
  const last = results[source]
  const failures = failuresOf(last, result.hash) + (result.hasFailed ? 1 : 0)
  // A failure may end a file early, and so says little about its length.
  const wallMs = Math.max(result.wallMs, result.hasFailed ? (last?.wallMs ?? 0) : 0)
  mkdirSync(dirname(path), { recursive: true })
  const next = `${path}.${process.pid}`
  writeFileSync(next, JSON.stringify({ ...results, [source]: { ...result, failures, wallMs } }, null, 1))
  renameSync(next, path)
}

export function hasPassed(result: Result | undefined, hash: string | undefined): boolean {
  return hash !== undefined && result?.hash === hash && !result.hasFailed
}

export function failuresOf(result: Result | undefined, hash: string | undefined): number {
  return hash !== undefined && result?.hash === hash ? (result.failures ?? 0) : 0
}
