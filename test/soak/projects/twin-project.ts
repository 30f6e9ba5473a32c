// A Compose project that runs twice: under Docker Compose on one host, and under `swarmctl up` on a cluster.

import { chmodSync, chownSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type LabHost, swarmctlLauncher } from '../../../lab/lab-host.ts'
import { productNode } from '../../../lab/product-node.ts'
import type { RunResult } from '../../../lab/run.ts'

export type Side = 'compose' | 'swarmctl'

export type Lines = Readonly<Record<Side, readonly string[]>>

/** A text is a file's content. */
export type Entry = string | Details

/** Without `content` and `link`, this is a folder. */
interface Details {
  readonly content?: string | Uint8Array
  readonly link?: string
  readonly mode?: number
  readonly owner?: number
}

export interface TwinPlaces {
  /** Both clients run on this host. Its engine runs Compose's containers, and the builds of both. */
  readonly laptop: LabHost
  readonly manager: LabHost
  readonly composeProgram: string
  /** gets a copy of the project for each side, because Compose's containers write into theirs */
  readonly root: string
}

export class TwinProject {
  readonly name: string
  readonly #places: TwinPlaces
  readonly #folder: string

  /** @param name the name that the project's files and `folder` lead to */
  constructor(places: TwinPlaces, folder: string, name = folder) {
    this.name = name
    this.#places = places
    this.#folder = folder
  }

  path(side: Side, file = ''): string {
    return join(this.#places.root, side, this.#folder, file)
  }

  /** Writes into both copies. An entry of `undefined` is removed. */
  write(entries: Readonly<Record<string, Entry | undefined>>): void {
    for (const side of ['compose', 'swarmctl'] as const) {
      for (const [file, entry] of Object.entries(entries)) {
        if (entry === undefined) rmSync(this.path(side, file), { recursive: true })
        else place(this.path(side, file), typeof entry === 'string' ? { content: entry } : entry)
      }
    }
  }

  /** Runs the side's client in its copy of the project. */
  attempt(side: Side, words: readonly string[], variables: readonly string[] = []): Promise<RunResult> {
    return this.#run(side, [...variables, ...this.#client(side), ...words])
  }

  /** The lines that a shell script prints, in which `$COMPOSE` is `docker compose` or `swarmctl compose`. */
  script(text: string): Promise<Lines> {
    return onBoth(async (side) => {
      const words = [...this.#client(side), ...(side === 'swarmctl' ? ['compose'] : [])]
      const { stdout, stderr } = await this.#run(side, [`COMPOSE=${words.join(' ')}`, 'bash', '--norc', '-c', text])
      process.stderr.write(stderr)
      return stdout.trimEnd().split('\n')
    })
  }

  #client(side: Side): readonly string[] {
    const { manager, composeProgram } = this.#places
    return side === 'compose'
      ? [composeProgram]
      : [productNode, swarmctlLauncher, '-H', `unix://${manager.paths.swarmdSocket}`]
  }

  #run(side: Side, words: readonly string[]): Promise<RunResult> {
    const { laptop } = this.#places
    // The classic builder needs no plugin, and asks no registry about a base image that the engine has.
    const env = { ...laptop.clientEnv('engine'), DOCKER_BUILDKIT: '0' }
    return laptop.exec(['env', '-C', this.path(side), ...words], { env, timeoutMs: 600_000 })
  }

  /** @throws if the client fails, with its output */
  async must(side: Side, words: readonly string[], variables: readonly string[] = []): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(side, words, variables)
    if (code !== 0) throw new Error(`${side} ${words.join(' ')}: exit code ${code}: ${stdout}${stderr}`)
    return stdout
  }

  /** @param variables of the user's shell, as `NAME=VALUE` */
  up(variables: readonly string[] = []): Promise<Readonly<Record<Side, string>>> {
    return onBoth((side) => this.must(side, UP[side], variables))
  }

  async down(): Promise<void> {
    await onBoth((side) => this.must(side, ['down']))
  }

  /** The lines that a script prints in a service's container. */
  inside(service: string, script: string): Promise<Lines> {
    const exec = { compose: ['exec', '-T', service], swarmctl: ['exec', `${this.name}_${service}`, '--'] }
    return onBoth(async (side) =>
      (await this.must(side, [...exec[side], 'sh', '-c', `exec 2>&1\n${script}\ntrue`])).trimEnd().split('\n'),
    )
  }
}

export const UP: Readonly<Record<Side, readonly string[]>> = {
  compose: ['up', '--detach', '--build'],
  swarmctl: ['up', '--resolve-image=never'],
}

export async function onBoth<T>(work: (side: Side) => Promise<T>): Promise<Readonly<Record<Side, T>>> {
  const [compose, swarmctl] = await Promise.all([work('compose'), work('swarmctl')])
  return { compose, swarmctl }
}

function place(path: string, { content, link, mode, owner = 0 }: Details): void {
  mkdirSync(dirname(path), { recursive: true })
  if (link !== undefined) {
    symlinkSync(link, path)
    return
  }
  if (content === undefined) mkdirSync(path, { recursive: true })
  else writeFileSync(path, content)
  chownSync(path, owner, owner)
  chmodSync(path, mode ?? (content === undefined ? 0o755 : 0o644))
}
