// Deploys services after changes, one deployment at a time. A new change cancels the wait for the running deployment, which may be waiting
// for the task that the change fixes.

import type { ServiceJson } from '../../../../api/responses/docker-json.ts'
import type { Scope } from '../../../../lib/async/scope.ts'
import { writeExactJson } from '../../../../lib/encoding/exact-json.ts'
import { scopedName } from '../../../compose/names.ts'
import type { ApiClient } from '../../../docker/client.ts'
import { stackServices } from '../stack-objects.ts'
import { fewOf, problemOf, type WatchOutput } from './watch-output.ts'

/** Why a service is deployed. With `restart`, the service's tasks are replaced even if its spec stays the same. */
export type Deploy = 'deploy' | 'rebuild' | 'restart'

export interface RedeployerOptions {
  readonly client: ApiClient
  readonly stack: string
  /** Services that are added to each deployment as long as they do not exist in the cluster. */
  readonly required: readonly string[]
  readonly deploy: (services: readonly string[], signal: AbortSignal) => Promise<void>
  readonly onRebuild: (service: string) => void
  readonly scope: Scope
  readonly output: WatchOutput
}

export class Redeployer {
  readonly #options: RedeployerOptions
  #wanted = new Map<string, ReadonlySet<Deploy>>()
  #running: AbortController | undefined
  /** required services that a failed deployment has not created */
  #missing: readonly string[] = []

  constructor(options: RedeployerOptions) {
    this.#options = options
  }

  isMissing(service: string): boolean {
    return this.#missing.includes(service)
  }

  want(deploys: readonly (readonly [service: string, Deploy])[]): void {
    if (deploys.length === 0) return
    for (const [service, deploy] of deploys) this.#add(service, [deploy])
    if (this.#running) this.#running.abort()
    else this.#options.scope.spawn('deployments', (signal) => this.#run(signal))
  }

  #add(service: string, deploys: Iterable<Deploy>): void {
    this.#wanted.set(service, new Set([...(this.#wanted.get(service) ?? []), ...deploys]))
  }

  async #run(ended: AbortSignal): Promise<void> {
    while (this.#wanted.size > 0 && !ended.aborted) {
      for (const service of this.#missing) this.#add(service, ['deploy'])
      const wanted = this.#wanted
      this.#wanted = new Map()
      this.#running = new AbortController()
      const signal = AbortSignal.any([ended, this.#running.signal])
      try {
        await this.#deploy(wanted, signal)
      } catch (error) {
        if (!signal.aborted) await this.#failed([...wanted.keys()], problemOf(error))
      }
      // If a new change has interrupted this deployment, its services are added to the next one. A release without them would have to wait
      // until the interrupted release has ended.
      if (signal.aborted) for (const [service, deploys] of wanted) this.#add(service, deploys)
    }
    this.#running = undefined
  }

  async #deploy(wanted: Map<string, ReadonlySet<Deploy>>, signal: AbortSignal): Promise<void> {
    const { client, stack, required, deploy, onRebuild, output } = this.#options
    const before = await stackServices(client, stack)
    // If the stack has no services, somebody may have removed it, so all required services are deployed.
    if (before.length === 0)
      for (const service of required) if (!wanted.has(service)) wanted.set(service, new Set(['deploy']))
    this.#missing = []
    for (const [service, deploys] of wanted) if (deploys.has('rebuild')) onRebuild(service)
    await deploy([...wanted.keys()], signal)
    if (signal.aborted) return
    const after = await stackServices(client, stack)
    for (const [service, deploys] of wanted) {
      const [old, now] = [before, after].map((all) => all.find(({ Spec }) => Spec.Name === scopedName(stack, service)))
      if (!old || !now || (!deploys.has('restart') && !deploys.has('rebuild'))) continue
      if (templateOf(old) !== templateOf(now)) output.say(`${service}: its tasks are replaced`)
      else if (deploys.has('restart')) await this.#restart(service, now)
      else output.say(`${service}: the image is the same, so its tasks stay`)
    }
  }

  async #restart(service: string, { ID, Version, Spec }: ServiceJson): Promise<void> {
    const TaskTemplate = { ...Spec.TaskTemplate, ForceUpdate: (Spec.TaskTemplate?.ForceUpdate ?? 0) + 1 }
    await this.#options.client.json('POST', `/services/${ID}/update`, {
      query: { version: String(Version?.Index), registryAuthFrom: 'spec' },
      body: { ...Spec, TaskTemplate },
    })
    this.#options.output.say(`${service}: its tasks are restarting`)
  }

  async #failed(services: readonly string[], problem: string): Promise<void> {
    const { client, stack, required, output } = this.#options
    const present = await stackServices(client, stack).catch(() => [])
    this.#missing = required.filter((service) => !present.some(({ Spec }) => Spec.Name === scopedName(stack, service)))
    output.warn(`${problem}\nThe deployment of ${fewOf(services)} has failed. Still watching.`)
  }
}

function templateOf({ Spec }: ServiceJson): string {
  return writeExactJson(Spec.TaskTemplate)
}
