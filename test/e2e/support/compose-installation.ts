/** A project that the real Docker Compose runs on one host, where a user then types `swarmctl` in the same folder. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fromConda } from '../../../lab/image-sources.ts'
import { type LabHost, swarmctlLauncher } from '../../../lab/lab-host.ts'
import { productNode } from '../../../lab/product-node.ts'
import type { RunResult } from '../../../lab/run.ts'

export const COMPOSE_PROGRAM = fromConda('docker-compose')
/** The reason to skip a test that needs it. */
export const WITHOUT_COMPOSE = !COMPOSE_PROGRAM && 'there is no Docker Compose: run "scripts/deps.sh --tests"'

export class ComposeInstallation {
  folder: string
  /** the swarmctl that the user has */
  program = swarmctlLauncher
  /** more variables of the user's shell */
  env: NodeJS.ProcessEnv = {}
  /** how long a line may take */
  timeoutMs = 300_000
  readonly #host: LabHost
  readonly #manager: LabHost

  constructor(t: { teardown(handler: () => void): void }, name: string, host: LabHost, manager: LabHost) {
    const root = mkdtempSync(join(tmpdir(), 'swarmctl-installation-'))
    t.teardown(() => rmSync(root, { recursive: true }))
    this.folder = join(root, name)
    this.#host = host
    this.#manager = manager
  }

  write(files: Readonly<Record<string, string>>): void {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(this.folder, name)), { recursive: true })
      writeFileSync(join(this.folder, name), text)
    }
  }

  /** Runs a line of the user's shell, which knows `docker compose` and `swarmctl`. */
  attempt(line: string): Promise<RunResult> {
    const programs = `
      docker() { if [ "$1" = compose ]; then shift; '${COMPOSE_PROGRAM}' "$@"; else command docker "$@"; fi; }
      swarmctl() { '${productNode}' '${this.program}' -H 'unix://${this.#manager.paths.swarmdSocket}' "$@"; }`
    // The classic builder needs no plugin, and asks no registry about a base image that the engine has.
    const env = { ...this.#host.clientEnv('engine'), DOCKER_BUILDKIT: '0', ...this.env }
    const script = `${programs}\ncd '${this.folder}'\n${line}`
    return this.#host.exec(['bash', '--norc', '-ec', script], { env, timeoutMs: this.timeoutMs })
  }

  /** Both streams, without the line's end. @throws if the line fails */
  async type(line: string): Promise<string> {
    const { code, stdout } = await this.attempt(`exec 2>&1\n${line}`)
    if (code !== 0) throw new Error(`${line}: exit code ${code}: ${stdout}`)
    return stdout.trimEnd()
  }
}
