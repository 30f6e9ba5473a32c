/** Reads the heaps of other Node.js processes after a full collection. */
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from './bench-cluster.ts'
import { ownPid } from './usage.ts'

export class Heaps {
  readonly #directory: string

  /** @param directory an absolute path */
  constructor(directory: string) {
    this.#directory = directory
    mkdirSync(directory, { recursive: true })
  }

  /** for each process that is to be measured */
  get env(): Readonly<Record<string, string>> {
    const program = new URL('heap-program.js', import.meta.url)
    return { NODE_OPTIONS: `--import=${program.href}`, SWARMCTL_HEAPS: this.#directory }
  }

  /**
   * Call it for one process at a time, because two hosts may use the same pid.
   * @param snapshot also saves a snapshot of this name, which leaves the heap some MiB larger
   */
  async mib(pid: number, snapshot?: string): Promise<number> {
    const file = join(this.#directory, `${ownPid(pid)}.heap`)
    if (snapshot) writeFileSync(`${file}snapshot`, '')
    process.kill(pid, 'SIGUSR2')
    await until('the heap is measured', async () => existsSync(file))
    const bytes = Number(readFileSync(file, 'utf8'))
    rmSync(file)
    if (snapshot) renameSync(`${file}snapshot`, join(this.#directory, `${snapshot}.heapsnapshot`))
    return bytes / 2 ** 20
  }
}
