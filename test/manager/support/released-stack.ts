// The stack "shop" on a small cluster, deployed through releases as the API does it.

import type { Release, Service } from '../../../src/api/objects.ts'
import type { Caller } from '../../../src/api/rbac/caller.ts'
import type { DeployRequest, RollbackRequest } from '../../../src/api/releases/json.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import type { ControlContext } from '../../../src/manager/control/context.ts'
import { updateService } from '../../../src/manager/control/services/services.ts'
import {
  deployRelease,
  rollBackRelease,
  type StoredRelease,
} from '../../../src/manager/control/stacks/store-release.ts'
import { nanos, SmallCluster } from './small-cluster.ts'

export const CALLER: Caller = { identity: { kind: 'machine', name: 'root' }, from: '/run/swarmd.sock', node: 'n1' }

/** @param image says how the containers behave, see SmallCluster */
export function shopService(name: string, image: string, over: ServiceSpec = {}): ServiceSpec {
  return {
    Name: name,
    Mode: { Replicated: { Replicas: 2 } },
    ...over,
    Labels: { [STACK_LABEL]: 'shop', ...over.Labels },
    TaskTemplate: {
      RestartPolicy: { Delay: nanos(100) },
      ...over.TaskTemplate,
      ContainerSpec: { ...over.TaskTemplate?.ContainerSpec, Image: image },
    },
  }
}

export function shopJob(name: string, image: string, over: ServiceSpec = {}): ServiceSpec {
  const Mode = { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } }
  return shopService(name, image, { Mode, TaskTemplate: { RestartPolicy: { Condition: 'none' } }, ...over })
}

export function after(dependencies: string): ServiceSpec {
  return { Labels: { 'io.swarmctl.depends-on': dependencies } }
}

export class ReleasedStack {
  readonly cluster: SmallCluster
  readonly #random = new SeededRandom(7)

  private constructor(cluster: SmallCluster) {
    this.cluster = cluster
  }

  static async start(test: { teardown(handler: () => Promise<void>): void }, seed = 1): Promise<ReleasedStack> {
    const cluster = await SmallCluster.start({ seed })
    test.teardown(() => cluster.stop())
    return new ReleasedStack(cluster)
  }

  get history(): readonly Release[] {
    return this.cluster.store.releasesOf('shop')
  }

  /** Such as "1 deploy live". */
  get summary(): readonly string[] {
    return this.history.map(({ number, cause, state }) => `${number} ${cause} ${state}`)
  }

  /** By the names of the services. */
  get images(): Readonly<Record<string, string | undefined>> {
    const services = this.cluster.store.servicesOfStack('shop')
    return Object.fromEntries(services.map(({ spec }) => [spec.Name, spec.TaskTemplate?.ContainerSpec?.Image]))
  }

  service(name: string): Service {
    return this.cluster.store.byName('service', name)!
  }

  taskIds(name: string): readonly string[] {
    return this.cluster.tasks(this.service(name).id).map(({ id }) => id)
  }

  request<T>(send: (context: ControlContext) => Promise<T>): Promise<T> {
    const { store: view, log: proposer, clock } = this.cluster
    const random = this.#random
    return clock.wait(send({ view, proposer, clock, random, objectId: random.id() }), 10_000, 'a request')
  }

  /** As `service update` does it. */
  async update(name: string, change: (spec: ServiceSpec) => ServiceSpec): Promise<void> {
    const { id, meta, spec } = this.service(name)
    const request = { service: id, version: meta.version, spec: change(spec), registryAuth: '', registryAuthFrom: '' }
    await this.request((context) => updateService(context, { ...request, rollback: '' }))
  }

  /** Only stores the release. */
  submit(specs: readonly ServiceSpec[], options: Partial<DeployRequest> = {}): Promise<StoredRelease> {
    const Services = specs.map((Spec) => ({ Spec }))
    return this.request((context) => deployRelease(context, CALLER, 'shop', { Services, ...options }))
  }

  async deploy(specs: readonly ServiceSpec[], options: Partial<DeployRequest> = {}): Promise<Release> {
    return this.endOf((await this.submit(specs, options)).release)
  }

  async rollBack(request: RollbackRequest = {}): Promise<Release> {
    return this.endOf((await this.request((context) => rollBackRelease(context, CALLER, 'shop', request))).release)
  }

  async endOf({ id, number }: Release): Promise<Release> {
    const { store } = this.cluster
    await this.cluster.until(() => store.get('release', id)?.state !== 'running', `the end of release ${number}`)
    return store.get('release', id)!
  }

  /** Waits until the newest release has this number and has ended. */
  async untilRelease(number: number): Promise<Release> {
    await this.cluster.until(() => this.history.at(-1)?.number === number, `release ${number}`)
    return this.endOf(this.history.at(-1)!)
  }

  pass(durationMs: number): Promise<void> {
    const { clock } = this.cluster
    return clock.wait(new Promise((resolve) => clock.setTimer(durationMs, resolve)), durationMs + 1, 'time')
  }
}
