// Two hosts, on which cases run side by side: Compose has the engine of one, and the other is a cluster of one node.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Lab } from '../../lab/lab.ts'
import { type LabHost, swarmctlLauncher } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { preflight } from '../../lab/preflight.ts'
import { productNode } from '../../lab/product-node.ts'
import { errorMessage } from '../../src/lib/errors.ts'
import { COMPOSE_PROGRAM, WITHOUT_COMPOSE } from '../e2e/support/compose-installation.ts'
import type { Command } from './commands.ts'
import type { Both } from './facts.ts'
import { type Case, type Result, runCase } from './run-case.ts'
import { ComposeSide, SwarmctlSide } from './side.ts'

export interface TwinOptions {
  /** the folder `dist` of another build */
  readonly programs?: string
  readonly patienceMs?: number
}

const LAB_NAME = process.env.SWARMCTL_E2E_NAME ?? 'e2ecommands'
const PATIENCE_MS = 180_000
const REMOVAL: Command = { verb: 'down', files: [], profiles: [], flags: ['--volumes', '--remove-orphans'], names: [] }

export class Twin {
  readonly #hosts: Both<LabHost>
  readonly #options: TwinOptions
  readonly #root = mkdtempSync(join(tmpdir(), 'swarmctl-compose-twin-'))
  #cases = 0

  /** @param hosts that of swarmctl is a manager, and that of Compose is outside the cluster */
  constructor(hosts: Both<LabHost>, options: TwinOptions = {}) {
    this.#hosts = hosts
    this.#options = options
  }

  /** What this machine lacks for a lab of the twin; undefined if nothing. */
  static async lack(): Promise<string | undefined> {
    return WITHOUT_COMPOSE || (await preflight({ labDir: defaultLabDir(LAB_NAME) }).then(() => undefined, errorMessage))
  }

  /** Does the work on a lab of its own, which is gone afterwards. */
  static async onOwnLab<T>(options: TwinOptions, work: (twin: Twin) => Promise<T>): Promise<T> {
    if (WITHOUT_COMPOSE) throw new Error(WITHOUT_COMPOSE)
    const lab = await Lab.up({ name: LAB_NAME, managers: 1, workers: 1, swarmd: false })
    const hosts = { swarmctl: lab.host('n1'), compose: lab.host('n2') }
    const twin = new Twin(hosts, options)
    const end = async (): Promise<void> => {
      await lab.down()
      twin.close()
    }
    for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void end().finally(() => process.exit(130)))
    try {
      await hosts.swarmctl.startSwarmd(options.programs ? { program: join(options.programs, 'swarmd.mjs') } : {})
      const { code, stderr } = await hosts.swarmctl.swarmctl(['swarm', 'init'])
      if (code !== 0) throw new Error(`swarm init: ${stderr}`)
      return await work(twin)
    } finally {
      await end()
    }
  }

  async run(given: Case): Promise<Result> {
    const { programs, patienceMs = PATIENCE_MS } = this.#options
    const { compose, swarmctl } = this.#hosts
    const name = `twin${++this.#cases}`
    const launcher = programs ? join(programs, 'swarmctl-launcher.cjs') : swarmctlLauncher
    const ours = [productNode, launcher, '-H', `unix://${swarmctl.paths.swarmdSocket}`, 'compose']
    const place = (host: LabHost, program: readonly string[]) => ({
      host,
      program,
      patienceMs,
      folder: join(this.#root, host.name),
    })
    const sides = {
      // Compose's `down` would remove the network of a stopped container, which then never starts again.
      compose: new ComposeSide(place(compose, [COMPOSE_PROGRAM ?? '']), { ...given.project, hasNetwork: false }, name),
      swarmctl: new SwarmctlSide(place(swarmctl, ours), given.project, name),
    }
    try {
      return await runCase(given, sides)
    } finally {
      await Promise.all(Object.values(sides).map((side) => side.run(REMOVAL)))
    }
  }

  close(): void {
    rmSync(this.#root, { recursive: true, force: true })
  }
}
