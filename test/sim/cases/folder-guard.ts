// The guard against Compose in a folder case, and its checks. The guard's parts of `up` and `down`, of the manager and of the nodes are the
// production code; only the HTTP between them is left out.

import type { NodeGuardJson } from '../../../src/api/projects/compose-guard.ts'
import type { MovedIn } from '../../../src/api/rbac/moved-in.ts'
import type { Context } from '../../../src/cli/command.ts'
import { planGuard } from '../../../src/cli/commands/up/guard-plan.ts'
import { liftingGuard } from '../../../src/cli/commands/up/lift-guard.ts'
import type { PlannedProject } from '../../../src/cli/commands/up/plan-project.ts'
import { CliError } from '../../../src/cli/line/cli-error.ts'
import { errorMessage } from '../../../src/lib/errors.ts'
import { removeService } from '../../../src/manager/control/services/services.ts'
import {
  type GuardContext,
  type GuardMethod,
  liftGuards,
  setGuards,
  surveyGuards,
} from '../../../src/manager/control/stacks/guards.ts'
import { noteMovedIn } from '../../../src/manager/control/stacks/moved-in.ts'
import { writtenFiles } from '../../../src/manager/control/stacks/written-files.ts'
import { liftGuard, readGuard, setGuard } from '../../../src/worker/docker/compose-guard.ts'
import { SimulatedCompose } from '../machine/simulated-compose.ts'
import { type CaseNode, LEADER } from './case-node.ts'
import type { FolderWorld } from './folder-world.ts'

const STACK = 'shop'
const NETWORKS = ['shop_default']

export class FolderGuard {
  /** Whether Compose's folder lacks a write that counts. */
  lacksData = (): boolean => this.#world.ledger.lacksWrite(this.#home, this.#world.source)
  readonly #world: FolderWorld
  /** the node on which Compose has run */
  readonly #home: CaseNode
  readonly #compose = new SimulatedCompose()
  /** Whether Compose may start: before the first `up`, once `down` says so, and until an `up` has reached its node. */
  #isFree = true
  /** what the last command has printed */
  #printed = ''

  constructor(world: FolderWorld) {
    this.#world = world
    this.#home = world.cluster.nodes.at(-1)!
    this.#compose.install(STACK, NETWORKS[0]!, world.source)
    for (const { name, engine } of world.cluster.nodes) {
      const { onProgram } = engine
      engine.onProgram = (task, event) => {
        onProgram?.(task, event)
        if (event.kind === 'start') this.check(`when ${task.serviceName} starts on ${name}`)
      }
    }
  }

  check(when: string): void {
    const { canStart, canCreate } = this.#compose
    if (!this.#isFree && (canStart || canCreate)) this.#world.breach('guard-holds', `Compose can start ${when}`)
  }

  /** What `up` does before it deploys. If Compose can run, the operator first forgets to stop it. */
  async up(): Promise<void> {
    const compose = this.#compose
    compose.isRunning = this.#isFree && this.#isReached(this.#home.name)
    if (compose.isRunning && !(await this.#plan())) this.#world.breach('guard-holds', '`up` goes on beside Compose')
    compose.isRunning = false
    const refusal = await this.#plan()
    if (refusal) throw new Error(refusal)
    this.#isFree &&= !this.#isReached(this.#home.name)
  }

  /** Also removes the services. */
  async down(isForced = false): Promise<void> {
    const world = this.#world
    const { cluster } = world
    const wasFree = this.#isFree
    if (cluster.store.servicesOfStack(STACK).length > 0) {
      await world.command('lift the guard too early', () => liftGuards(this.#manager(), true))
      this.check('while the project has services')
    }
    for (const { id, spec } of cluster.store.servicesOfStack(STACK))
      await world.command(`service rm ${spec.Name}`, () => removeService(cluster.request(), id))
    await world.settle()
    const text = isForced ? 'down --lift-guard' : 'down'
    await this.#run(text, (context) => liftingGuard(context, STACK, isForced, async () => {}))
    this.#isFree ||= this.#printed.includes('can start the project again')
    this.check(`although \`${text}\` has not said so`)
    if (this.#isFree && !wasFree && !isForced && this.lacksData())
      world.breach('guard-holds', '`down` lets Compose start on outdated data')
    const mayStay = !this.#isReached(this.#home.name) || (!isForced && this.#mayHaveLeft())
    if (this.#isFree ? !this.#compose.canStart || !this.#compose.canCreate : !mayStay)
      world.breach('guard-ends', `Compose cannot start after \`${text}\`: ${this.#printed}`)
  }

  /** The way back to Compose. */
  async leave(): Promise<void> {
    await this.down()
    if (!this.#isFree) await this.down(true)
  }

  /** Only the operator takes data elsewhere, also by the command that ends a wait. */
  #mayHaveLeft(): boolean {
    const { given, named, source } = this.#world
    if (given.ending !== 'repair') return true
    return !!given.carries || named.has(source) || given.steps.some(({ kind }) => /by hand|give up/.test(kind))
  }

  #plan(): Promise<string> {
    const planned = {
      project: { name: STACK },
      installation: { containers: [] },
      composeNetworks: { all: NETWORKS, byService: new Map() },
      movedIn: this.#record,
      current: [],
      flags: { on: () => false },
      isAdmin: true,
    } as unknown as PlannedProject
    return this.#run('up: guard', async (context) => (await planGuard(context, planned)).apply())
  }

  /** Resolves with the command's error; empty if it has succeeded. */
  async #run(text: string, command: (context: Context) => Promise<void>): Promise<string> {
    const request = this.#request.bind(this)
    const output = {
      write: (more: string) => {
        this.#printed += more
      },
    }
    const context = {
      client: async () => ({ json: request, text: request }),
      interrupted: () => new AbortController().signal,
      stdout: output,
      stderr: output,
    } as unknown as Context
    this.#printed = ''
    let failure = ''
    const refusal = await this.#world.command(text, () =>
      command(context).catch((error: unknown) => {
        if (!(error instanceof CliError)) throw error
        failure = error.message
      }),
    )
    this.#world.trace(this.#printed + failure)
    return refusal || failure
  }

  async #request(
    method: string,
    path: string,
    options: { body?: MovedIn; query?: { force?: string } } = {},
  ): Promise<unknown> {
    const { cluster } = this.#world
    if (path === '/services') return cluster.store.servicesOfStack(STACK).map(({ spec }) => ({ Spec: spec }))
    if (path.endsWith('/moved-in'))
      return options.body ? noteMovedIn(cluster.request(), STACK, options.body) : this.#record
    if (method === 'GET') return surveyGuards(this.#manager(), NETWORKS)
    return method === 'POST' ? setGuards(this.#manager()) : liftGuards(this.#manager(), options.query?.force === '1')
  }

  get #record(): MovedIn {
    return this.#world.cluster.store.byName('stack', STACK)?.movedIn ?? {}
  }

  #manager(): GuardContext {
    const { cluster } = this.#world
    return {
      view: cluster.store,
      stack: STACK,
      isAdmin: true,
      ask: (nodeId, method, networks) => this.#ask(nodeId, method, networks),
      writtenFiles: () => writtenFiles(cluster.maintenance(), STACK),
      isUnchanged: async () => false,
    }
  }

  async #ask(NodeID: string, method: GuardMethod, networks: readonly string[]): Promise<NodeGuardJson> {
    const named = { NodeID, Node: NodeID }
    if (!this.#isReached(NodeID)) return named
    const { docker } = NodeID === this.#home.name ? this.#compose : new SimulatedCompose()
    try {
      const Guard = await readGuard(docker, STACK, networks)
      if (method !== 'GET') await (method === 'POST' ? setGuard : liftGuard)(docker, STACK, networks)
      return { ...named, Guard }
    } catch (error) {
      return { ...named, Error: errorMessage(error) }
    }
  }

  #isReached(nodeId: string): boolean {
    const { cluster } = this.#world
    const isServed = cluster.nodes.some(({ name, hasSwarmd }) => name === nodeId && hasSwarmd)
    return (
      isServed && cluster.passes(LEADER.host, nodeId) && cluster.store.get('node', nodeId)?.status.state === 'ready'
    )
  }
}
