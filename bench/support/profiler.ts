/** Saves profiles of other Node.js processes for the option --profile. */
import { existsSync, mkdirSync, renameSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { until } from './bench-cluster.ts'
import { ownPid } from './usage.ts'

export class Profiler {
  readonly directory: string

  constructor(directory: string) {
    this.directory = resolve(directory)
    mkdirSync(this.directory, { recursive: true })
  }

  /** for each process that is to be profiled */
  get env(): Readonly<Record<string, string>> {
    const program = new URL('profiler-program.js', import.meta.url)
    return { NODE_OPTIONS: `--import=${program.href}`, SWARMCTL_PROFILES: this.directory }
  }

  /**
   * Saves NAME-WHO.cpuprofile for each process.
   * @param pids by WHO
   */
  async during<T>(name: string, pids: Readonly<Record<string, number>>, work: () => Promise<T>): Promise<T> {
    for (const pid of Object.values(pids)) process.kill(pid, 'SIGUSR2')
    try {
      return await work()
    } finally {
      for (const [who, pid] of Object.entries(pids)) await this.#save(pid, `${name}-${who}`)
    }
  }

  async #save(pid: number, name: string): Promise<void> {
    const file = join(this.directory, `${ownPid(pid)}.cpuprofile`)
    process.kill(pid, 'SIGUSR2')
    await until('the profile is saved', async () => existsSync(file))
    renameSync(file, join(this.directory, `${name}.cpuprofile`))
  }
}
