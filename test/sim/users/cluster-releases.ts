// Pipelines and people who share one stack: they deploy it, overtake each other, roll it back, change it by hand and remove it, at any
// moment. Each deployment has a version of its own, which is the tag of the images that it changes.

import { PRE_START_LABEL } from '../../../src/api/hooks/pre-start.ts'
import type { Caller } from '../../../src/api/rbac/caller.ts'
import type { DeployRequest } from '../../../src/api/releases/json.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { createNetwork } from '../../../src/manager/control/networks/networks.ts'
import { removeService, updateService } from '../../../src/manager/control/services/services.ts'
import { deployWithObjects } from '../../../src/manager/control/stacks/release-objects.ts'
import { removeHistory, rollBackRelease } from '../../../src/manager/control/stacks/store-release.ts'
import { find } from '../../../src/manager/store/lookup.ts'
import type { Client } from '../checks/cluster-client.ts'
import { ReleaseWatch, STACK } from '../checks/cluster-release-watch.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { drawStore, moveByHand, STORE_NETWORK } from './cluster-moves-out.ts'
import { OneOffUsers } from './cluster-one-offs.ts'
import type { Operation } from './cluster-operator.ts'
import { ObjectWatch, withConfig } from './cluster-release-objects.ts'
import type { Requests } from './cluster-requests.ts'

export const CALLER: Caller = { identity: { kind: 'machine', name: 'ci' }, from: 'swarmd.sock', node: 'm1' }
const SECOND_NS = 1e9

export type Command = Pick<Operation, 'text' | 'perform'>

/** A migration that others wait for with `depends_on`. */
export function migrationSpec(form: 'job' | 'one-shot', Image: string): ServiceSpec {
  return {
    Mode:
      form === 'job' ? { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } } : { Replicated: { Replicas: 1 } },
    TaskTemplate: { ContainerSpec: { Image }, RestartPolicy: { Condition: 'none' } },
  }
}

export class Pipelines {
  readonly watch: ReleaseWatch
  readonly #cluster: SimulatedCluster
  readonly objects: ObjectWatch
  readonly oneOffs: OneOffUsers
  readonly #requests: Requests
  readonly #random: SeededRandom
  /** the stack's files as the last deployment had them, by the names of services */
  readonly #files = new Map<string, ServiceSpec>()
  /** the same for a whole run, because a service cannot change its mode */
  readonly #migrationForm: 'job' | 'one-shot'
  #version = 0

  constructor(cluster: SimulatedCluster, requests: Requests, client: Client, random: SeededRandom) {
    this.watch = new ReleaseWatch(cluster, client)
    this.objects = new ObjectWatch(cluster)
    this.oneOffs = new OneOffUsers(cluster, requests, client, random)
    this.#cluster = cluster
    this.#requests = requests
    this.#random = random
    this.#migrationForm = this.#happens(0.3) ? 'one-shot' : 'job'
  }

  operate(): void {
    // Sometimes a former leader is asked that does not know of its loss yet.
    const leader = this.#pick(
      this.#cluster.machines.filter(({ manager, isStalled }) => manager?.isLeader && !isStalled),
    )
    if (!leader) return
    if (this.#happens(0.2)) void this.oneOffs.run(`${STACK}_${this.#pick(['db', 'worker'])}`)
    do {
      const { text, perform } = this.#draw()
      const context = this.#requests.contextOf(leader)
      void this.#requests.track(leader, text, () => perform(context))
    } while (this.#happens(0.15))
  }

  /** @param suffix as `up`, the deployment gives each service a `container_name`: its own name with this end */
  deployment(specs: readonly ServiceSpec[], options: Omit<DeployRequest, 'Services'>, suffix?: string): Command {
    const Services = specs.map((Spec) => ({ Spec, ...(suffix && { ContainerName: `${Spec.Name}${suffix}` }) }))
    const request = { ...options, Services }
    const images = specs.map(({ Name, TaskTemplate }) => `${Name}=${TaskTemplate?.ContainerSpec?.Image}`)
    return {
      text: `stack deploy ${images.join(' ')} ${JSON.stringify(options)}`,
      perform: async (context) => {
        this.watch.asked(context.objectId, specs)
        const isNamed = specs.some(({ TaskTemplate }) => TaskTemplate?.Networks?.[0]?.Target === STORE_NETWORK.Name)
        const lacksNetwork =
          (this.#cluster.profile.movesOut || isNamed) && !context.view.byName('network', STORE_NETWORK.Name)
        if (lacksNetwork) await createNetwork({ ...context, objectId: context.random.id() }, STORE_NETWORK)
        const sent = withConfig(context.view, request)
        this.objects.asked(context.objectId, sent)
        const { outcome, release } = await deployWithObjects(context, CALLER, STACK, sent)
        this.#cluster.mark(`releases: a deployment is ${outcome}`)
        if (outcome === 'unchanged') this.watch.joined(release, specs, context.view)
      },
    }
  }

  rollback(number?: number): Command {
    return {
      text: `stack rollback ${number ?? ''}`,
      perform: (context) => rollBackRelease(context, CALLER, STACK, number === undefined ? {} : { Number: number }),
    }
  }

  removal(): Command {
    return {
      text: `stack rm ${STACK}`,
      perform: (context) =>
        this.watch.removing(async () => {
          await removeHistory(context, STACK)
          await Promise.all(context.view.servicesOfStack(STACK).map(({ id }) => removeService(context, id)))
        }),
    }
  }

  #draw(): Command {
    const drawn = this.#random.float()
    if (drawn < 0.65 || this.#version === 0) return this.#deployment()
    if (drawn < 0.8) return this.#rollback()
    if (drawn < 0.96) return this.#changeByHand()
    return this.removal()
  }

  #deployment(): Command {
    this.#version++
    const isFirst = this.#files.size === 0
    for (const name of ['db', 'migrate', 'web', 'worker', 'extra']) {
      if (isFirst || this.#happens(name === 'db' ? 0.1 : 0.4)) this.#files.set(name, this.#spec(name))
    }
    if (this.#cluster.profile.movesOut && (isFirst || this.#happens(0.7)))
      this.#files.set('store', drawStore(this.#random, this.#version))
    const only = !isFirst && this.#happens(0.2) ? this.#pick(['web', 'worker']) : undefined
    const Prune = only === undefined && this.#happens(0.3)
    const specs = [...this.#files]
      .filter(([name]) => (only ? name === only : !Prune || name !== 'extra'))
      .map(([, spec]) => spec)
    return this.deployment(specs, {
      Prune,
      RollbackOnFailure: this.#happens(0.6),
      Detach: this.#happens(0.2),
      TimeoutMs: this.#happens(0.15) ? 5_000 + this.#random.below(20_000) : 0,
    })
  }

  #rollback(): Command {
    const history = this.#cluster.leader()?.manager?.store.releasesOf(STACK) ?? []
    return this.rollback(this.#happens(0.4) ? this.#pick(history)?.number : undefined)
  }

  #changeByHand(): Command {
    if (this.#cluster.profile.movesOut && this.#happens(0.5)) return moveByHand(this.#random)
    const name = `${STACK}_${this.#pick(['web', 'worker'])}`
    const image = this.#happens(0.5) ? `good:hand${this.#version}` : undefined
    const Replicas = 1 + this.#random.below(3)
    return {
      text: `service update ${name} ${image ?? `--replicas ${Replicas}`}`,
      perform: (context) => {
        const { id, meta, spec: stored } = find(context.view, 'service', name)
        const TaskTemplate = { ...stored.TaskTemplate, ContainerSpec: { Image: image ?? '' } }
        const spec = image ? { ...stored, TaskTemplate } : { ...stored, Mode: { Replicated: { Replicas } } }
        const unchanged = { registryAuth: '', registryAuthFrom: '', rollback: '' }
        return updateService(context, { ...unchanged, service: id, version: meta.version, spec })
      },
    }
  }

  #spec(name: string): ServiceSpec {
    const isBad = this.#version > 1 && this.#happens(0.15)
    const image = (program: string): string => `${program}:${this.#version}`
    const needs = { migrate: 'db:healthy', web: 'migrate:completed', worker: 'web:started' }[name]
    const migration = this.#happens(0.15) ? 'lengthy' : 'once'
    // A step may wait for a service that never comes. Its default timeout is longer than the simulator waits for convergence.
    const steps = [{ image: image(this.#happens(0.2) ? 'crashy' : migration), 'x-timeout': '5m' }]
    const base = {
      Name: `${STACK}_${name}`,
      Labels: {
        [STACK_LABEL]: STACK,
        ...(needs && { 'io.swarmctl.depends-on': `${STACK}_${needs}` }),
        ...(name === 'worker' && this.#happens(0.5) && { [PRE_START_LABEL]: JSON.stringify(steps) }),
      },
    }
    if (name === 'migrate')
      return { ...base, ...migrationSpec(this.#migrationForm, image(isBad ? 'crashy' : migration)) }
    const programs = isBad ? ['broken', 'missing', 'dying'] : ['good', 'good', 'good', 'slow', 'late', 'big']
    return {
      ...base,
      Mode: { Replicated: { Replicas: 1 + this.#random.below(2) } },
      TaskTemplate: {
        ContainerSpec: { Image: image(this.#pick(programs)), ...(name === 'db' && { Hostname: 'server' }) },
        RestartPolicy: { Delay: SECOND_NS / 2 },
        ...(this.#cluster.profile.movesOut && { Networks: [{ Target: STORE_NETWORK.Name }] }),
      },
      UpdateConfig: {
        Parallelism: this.#random.below(2),
        Monitor: SECOND_NS,
        Order: this.#pick(['stop-first', 'start-first']),
        FailureAction: this.#pick(['pause', 'rollback', 'continue']),
      },
      ...(name === 'web' && { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } }),
      ...(this.#happens(0.3) && { RollbackConfig: { Parallelism: 0, Monitor: SECOND_NS } }),
    }
  }

  #happens(share: number): boolean {
    return this.#random.float() < share
  }

  #pick<const T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!
  }
}
