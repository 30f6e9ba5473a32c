/** The last pass of each test file, so that a long run continues where it stopped, and the next one starts with the longest files. */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'

export interface Pass {
  /** see inputs.ts; `make test` runs every file each time and needs none */
  readonly hash?: string
  readonly wallMs: number
  /** its part of the run's time, which it shares with the files beside it */
  readonly shareMs: number
}

export type Passes = Readonly<Record<string, Pass>>

/** A missing or damaged record only means that the files run again. */
export function readPasses(path: string): Passes {
  try {
    return { ...(JSON.parse(readFileSync(path, 'utf8')) as Passes) }
  } catch {
    return {}
  }
}

export function recordPass(path: string, source: string, pass: Pass): void {
  mkdirSync(dirname(path), { recursive: true })
  const next = `${path}.${process.pid}`
  writeFileSync(next, JSON.stringify({ ...readPasses(path), [source]: pass }, null, 1))
  renameSync(next, path)
}
