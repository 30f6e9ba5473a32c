// Deploys the stack `shop` of deployer-api.ts through the routes of releases. No task ever starts, so a test says how each release ends.

import type { AuditRecord } from '../../src/api/cluster/audit.ts'
import type { DeployRequest, ReleaseAnswer } from '../../src/api/releases/json.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import type { StackPlan, WantedStack } from '../../src/api/stacks/stack-plan.ts'
import { ReleaseController } from '../../src/manager/releases/release-controller.ts'
import type { Answer } from './api-client.ts'
import type { DeployerApi } from './deployer-api.ts'
import type { Client } from './rbac-api.ts'

export const RELEASES = '/swarmd/stacks/shop/releases'

export class ShopReleases {
  readonly #api: DeployerApi

  constructor(api: DeployerApi) {
    this.#api = api
  }

  get records(): readonly AuditRecord[] {
    return this.#api.cluster.store.list('audit').map(({ json }) => JSON.parse(json) as AuditRecord)
  }

  /** Sends the request, and applies the steps that wait for nothing. */
  async post(
    specs: readonly ServiceSpec[],
    options: Partial<DeployRequest> = {},
    client: Client = this.#api.ci,
  ): Promise<Answer> {
    const answer = await client.ask('POST', RELEASES, {
      body: { Services: specs.map((Spec) => ({ Spec })), ...options },
    })
    this.applySteps()
    return answer
  }

  /** Makes a release that is live. */
  async deploy(
    specs: readonly ServiceSpec[],
    options: Partial<DeployRequest> = {},
    client?: Client,
  ): Promise<ReleaseAnswer> {
    const { status, text, json } = await this.post(specs, options, client)
    if (status >= 300) throw new Error(text)
    this.end('live')
    return json as ReleaseAnswer
  }

  async rollBack(client: Client, body: object = {}): Promise<Answer> {
    const answer = await client.ask('POST', '/swarmd/stacks/shop/rollback', { body })
    this.applySteps()
    return answer
  }

  async plan(specs: readonly ServiceSpec[], rest: Partial<WantedStack> = {}): Promise<StackPlan> {
    const body = { Services: specs.map((Spec) => ({ Spec })), ...rest }
    const { status, text, json } = await this.#api.ci.ask('POST', '/swarmd/stacks/shop/plan', { body })
    if (status !== 200) throw new Error(text)
    return json as StackPlan
  }

  applySteps(): void {
    const { cluster } = this.#api
    const controller = new ReleaseController()
    for (;;) {
      const context = { nowMs: Date.now(), random: cluster.random }
      const { transactions } = controller.reconcile(cluster.store, 'shop', context)
      if (transactions.length === 0) return
      for (const transaction of transactions) cluster.apply(transaction)
    }
  }

  /** Ends the newest release as the leader would, if it runs. @param failing the service that has failed */
  end(state: 'live' | 'failed', failing?: string): void {
    const { cluster } = this.#api
    const release = cluster.store.releasesOf('shop').at(-1)
    if (release?.state !== 'running') return
    for (const { action, service: name } of state === 'live' ? release.steps : []) {
      const pruned = action === 'remove' && cluster.store.byName('service', name)
      if (pruned)
        cluster.apply([{ kind: 'remove', objectKind: 'service', id: pruned.id, expectedVersion: pruned.meta.version }])
    }
    const steps = release.steps.map(
      (step) => ({ ...step, state: step.service === failing ? 'failed' : 'done' }) as const,
    )
    const object = { ...release, steps, state, endedAt: new Date().toISOString() }
    cluster.apply([{ kind: 'update', object, expectedVersion: release.meta.version }])
  }
}
