// Deploys stacks in a lab, and reads their history and what their containers serve.

import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type LabHost, swarmctlLauncher } from '../../../lab/lab-host.ts'
import { type RunResult, run } from '../../../lab/run.ts'
import type { ReleaseJson } from '../../../src/api/releases/json.ts'
import type { Cluster } from './cluster.ts'

const WAIT_MS = 240_000

export interface Client {
  readonly socket?: string
  readonly program?: string
  readonly kill?: AbortSignal
}

export interface Deployment extends Client {
  /** `stack.yml` and the files that it names */
  readonly files: Readonly<Record<string, string>>
  readonly flags?: readonly string[]
}

export class ReleaseLab {
  readonly #cluster: Cluster
  /** All hosts see it, and it goes with the lab. */
  readonly folder: string
  /** the manager that is asked */
  manager: LabHost

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.manager = cluster.manager()
    this.folder = join(this.manager.paths.dir, 'releases')
    mkdirSync(this.folder, { recursive: true })
  }

  swarmctl(args: readonly string[], { socket, program = swarmctlLauncher, kill }: Client = {}): Promise<RunResult> {
    const env = { ...this.manager.clientEnv('swarmd'), ...(socket && { DOCKER_HOST: `unix://${socket}` }) }
    return run([process.execPath, program, ...args], { env, ...(kill && { kill }) })
  }

  deploy(stack: string, { files, flags = [], ...client }: Deployment): Promise<RunResult> {
    const folder = mkdtempSync(join(this.folder, `${stack}-`))
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
    const file = join(folder, 'stack.yml')
    return this.swarmctl(['stack', 'deploy', '--resolve-image=never', ...flags, '-c', file, stack], client)
  }

  /** Oldest first. It waits through an election. */
  history(stack: string): Promise<readonly ReleaseJson[]> {
    return this.until(`the history of ${stack}`, () =>
      this.#cluster.api<ReleaseJson[]>(this.manager, 'GET', `/swarmd/stacks/${stack}/releases`),
    )
  }

  /** Waits until no release runs, and returns those after the given number as "CAUSE STATE". */
  settled(stack: string, after = 0): Promise<readonly string[]> {
    return this.until(`the end of the releases of ${stack}`, async () => {
      const releases = (await this.history(stack)).filter((release) => release.Number > after)
      const hasEnded = releases.length > 0 && releases.every(({ State }) => State !== 'running')
      return hasEnded && releases.map(({ Cause, State }) => `${Cause} ${State}`)
    })
  }

  /** What a client outside the cluster gets from a published port. */
  page(port: number): Promise<string> {
    const url = `http://${this.manager.address}:${port}/`
    return this.until(url, async () => (await this.#cluster.lab.client(['curl', '-sf', '-m5', url])).stdout.trim())
  }

  until<T>(description: string, fact: () => Promise<T | undefined | false | ''>): Promise<T> {
    return this.#cluster.waitFor(description, fact, WAIT_MS, this.manager)
  }
}

/** The keys of a service that serves the output of `script` on port 80. */
export function serving(script: string): string {
  const command = `(${script}) >/srv/index.html; exec httpd -f -h /srv`
  return `image: busybox
    init: true
    command: [sh, -c, '${command}']`
}
