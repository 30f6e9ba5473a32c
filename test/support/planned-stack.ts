// The stack "shop" on a served cluster, for tests that compare what its plan says with what its deployment does.

import type { Service } from '../../src/api/objects.ts'
import type { StackPlan } from '../../src/api/stacks/stack-plan.ts'
import type { Ran } from '../cli/compose-run.ts'
import { ServedCluster } from './served-cluster.ts'

/** By the names of the services in the file. A service without a replaced task is left out. */
export type Replaced = Readonly<Record<string, number>>

export interface Outcome {
  /** empty if the command has accepted the stack */
  readonly refusal: string
  readonly replaced: Replaced
}

const SETTLE_MS = 5_000

export class PlannedStack {
  readonly served: ServedCluster

  private constructor(served: ServedCluster) {
    this.served = served
  }

  static async start(...parameters: Parameters<typeof ServedCluster.start>): Promise<PlannedStack> {
    const served = await ServedCluster.start(...parameters)
    const { exitCode, stderr } = await served.swarmctl(['network', 'create', '--ingress', '-d', 'overlay', 'ingress'])
    if (exitCode !== 0) throw new Error(stderr)
    return new PlannedStack(served)
  }

  get releases(): number {
    return this.served.cluster.store.releasesOf('shop').at(-1)?.number ?? 0
  }

  service(name: string): Service {
    return this.served.cluster.store.byName('service', `shop_${name}`)!
  }

  stack(words: readonly string[], file: object): Promise<Ran> {
    const stdin = JSON.stringify(file)
    return this.served.swarmctl(['stack', ...words, '--resolve-image=never', '--prune', '-c', '-', 'shop'], { stdin })
  }

  async plan(file: object): Promise<Outcome & { readonly hasChanges: boolean }> {
    const { exitCode, stdout, stderr } = await this.stack(['plan', '--format=json'], file)
    if (exitCode === 1) return { refusal: stderr, replaced: {}, hasChanges: false }
    const replaced = (JSON.parse(stdout) as StackPlan).Actions.flatMap(({ Action, Name, Tasks }) =>
      Action !== 'remove' && Tasks ? [[Name.replace('shop_', ''), Tasks] as const] : [],
    )
    return { refusal: '', replaced: Object.fromEntries(replaced), hasChanges: exitCode !== 0 }
  }

  deploy(file: object): Promise<Outcome> {
    return this.#observed(() => this.stack(['deploy', '-q', '--timeout=5m'], file))
  }

  update(name: string, flags: readonly string[]): Promise<Outcome> {
    return this.#observed(() =>
      this.served.swarmctl(['service', 'update', '-q', '--no-resolve-image', ...flags, `shop_${name}`]),
    )
  }

  async #observed(command: () => Promise<Ran>): Promise<Outcome> {
    const { cluster } = this.served
    const running = (id: string): readonly string[] => cluster.running(id).map((task) => task.id)
    const before = cluster.store.servicesOfStack('shop').map(({ id, spec }) => ({ id, spec, tasks: running(id) }))
    const { exitCode, stderr } = await command()
    await this.served.pass(SETTLE_MS)
    const replaced = before.flatMap(({ id, spec, tasks }) => {
      const now = running(id)
      const count = Math.min(
        tasks.filter((one) => !now.includes(one)).length,
        now.filter((one) => !tasks.includes(one)).length,
      )
      return count > 0 ? [[spec.Name!.replace('shop_', ''), count] as const] : []
    })
    return { refusal: exitCode === 0 ? '' : stderr, replaced: Object.fromEntries(replaced) }
  }
}
