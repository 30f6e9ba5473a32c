/** What a failed file leaves in `.build/failures/NAME/`: its output, the logs of its labs, and the load. Its next failure replaces that. */
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { keepLogs, keepRemainingLogs } from '../../lab/kept-logs.ts'
import { loadTable, type Sample } from './load.ts'
import { shortName, type TestFile } from './test-files.ts'

export interface Failure {
  readonly output: string
  readonly errors: string
  readonly load: readonly Sample[]
  readonly sharedLabDir: string | undefined
}

/** From the project's folder. */
export const evidencePath = (file: TestFile): string => join('.build/failures', shortName(file))

export class Evidence {
  /** The file's labs copy their logs here when they are removed, at which time nobody knows whether it will fail. */
  readonly pending: string
  readonly #kept: string

  constructor(root: string, file: TestFile) {
    this.#kept = join(root, evidencePath(file))
    this.pending = `${this.#kept}.running`
    this.discard()
  }

  keep({ output, errors, load, sharedLabDir }: Failure): void {
    mkdirSync(this.pending, { recursive: true })
    keepRemainingLogs(this.pending)
    if (sharedLabDir) keepLogs(sharedLabDir, this.pending)
    writeFileSync(join(this.pending, 'output.tap'), output)
    writeFileSync(join(this.pending, 'errors.log'), errors)
    writeFileSync(join(this.pending, 'load.tsv'), loadTable(load))
    rmSync(this.#kept, { recursive: true, force: true })
    renameSync(this.pending, this.#kept)
  }

  discard(): void {
    rmSync(this.pending, { recursive: true, force: true })
  }
}
