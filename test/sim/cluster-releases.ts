// Pipelines and people who share one stack: they deploy it, overtake each other, roll it back, change it by hand and remove it, at any
// moment. Each deployment has a version of its own, which is the tag of the images that it changes.

import { PRE_START_LABEL } from '../../src/api/hooks/pre-start.ts'
import type { Caller } from '../../src/api/people/caller.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stack-plan.ts'
import type { SeededRandom } from '../../src/lib/random.ts'
import type { ControlContext } from '../../src/manager/control/context.ts'
import { find } from '../../src/manager/control/lookup.ts'
import { removeService, updateService } from '../../src/manager/control/services.ts'
import { deployWithObjects } from '../../src/manager/releases/release-objects.ts'
import { removeHistory, rollBackRelease } from '../../src/manager/releases/store-release.ts'
import { ObjectWatch, withConfig } from './cluster-release-objects.ts'
import { ReleaseWatch, STACK } from './cluster-release-watch.ts'
import type { Requests } from './cluster-requests.ts'
import type { SimulatedCluster } from './simulated-cluster.ts'

const CALLER: Caller = { identity: { kind: 'machine', name: 'ci' }, from: 'swarmd.sock', node: 'm1' }
const SECOND_NS = 1e9

interface Command {
  readonly text: string
  readonly perform: (context: ControlContext) => Promise<unknown>
}

export class Pipelines {
  readonly watch: ReleaseWatch
  readonly #cluster: SimulatedCluster
  readonly objects: ObjectWatch
  readonly #requests: Requests
  readonly #random: SeededRandom
  /** the stack's files as the last deployment had them, by the names of services */
  readonly #files = new Map<string, ServiceSpec>()
  #version = 0

  constructor(cluster: SimulatedCluster, requests: Requests, random: SeededRandom) {
    this.watch = new ReleaseWatch(cluster)
    this.objects = new ObjectWatch(cluster)
    this.#cluster = cluster
    this.#requests = requests
    this.#random = random
  }

  operate(): void {
    // Sometimes a former leader is asked that does not know of its loss yet.
    const leader = this.#pick(
      this.#cluster.machines.filter(({ manager, isStalled }) => manager?.isLeader && !isStalled),
    )
    if (!leader) return
    do {
      const { text, perform } = this.#draw()
      const context = this.#requests.contextOf(leader)
      void this.#requests.track(leader, text, () => perform(context))
    } while (this.#happens(0.15))
  }

  #draw(): Command {
    const drawn = this.#random.float()
    if (drawn < 0.65 || this.#version === 0) return this.#deployment()
    if (drawn < 0.8) return this.#rollback()
    if (drawn < 0.96) return this.#changeByHand()
    return {
      text: `stack rm ${STACK}`,
      perform: async (context) => {
        await removeHistory(context, STACK)
        await Promise.all(context.view.servicesOfStack(STACK).map(({ id }) => removeService(context, id)))
      },
    }
  }

  #deployment(): Command {
    this.#version++
    const isFirst = this.#files.size === 0
    for (const name of ['db', 'migrate', 'web', 'worker', 'extra']) {
      if (isFirst || this.#happens(name === 'db' ? 0.1 : 0.4)) this.#files.set(name, this.#spec(name))
    }
    const only = !isFirst && this.#happens(0.2) ? this.#pick(['web', 'worker']) : undefined
    const Prune = only === undefined && this.#happens(0.3)
    const specs = [...this.#files]
      .filter(([name]) => (only ? name === only : !Prune || name !== 'extra'))
      .map(([, spec]) => spec)
    const request = {
      Services: specs.map((Spec) => ({ Spec })),
      Prune,
      RollbackOnFailure: this.#happens(0.6),
      Detach: this.#happens(0.2),
      TimeoutMs: this.#happens(0.15) ? 5_000 + this.#random.below(20_000) : 0,
    }
    const images = specs.map(({ Name, TaskTemplate }) => `${Name}=${TaskTemplate?.ContainerSpec?.Image}`)
    return {
      text: `stack deploy ${images.join(' ')} ${JSON.stringify({ ...request, Services: undefined })}`,
      perform: async (context) => {
        this.watch.asked(context.objectId, specs)
        const sent = withConfig(context.view, request)
        this.objects.asked(context.objectId, sent)
        const { outcome, release } = await deployWithObjects(context, CALLER, STACK, sent)
        this.#cluster.mark(`releases: a deployment is ${outcome}`)
        if (outcome === 'unchanged') this.watch.joined(release, specs, context.view)
      },
    }
  }

  #rollback(): Command {
    const history = this.#cluster.leader()?.manager?.store.releasesOf(STACK) ?? []
    const number = this.#happens(0.4) ? this.#pick(history)?.number : undefined
    return {
      text: `stack rollback ${number ?? ''}`,
      perform: (context) => rollBackRelease(context, CALLER, STACK, number === undefined ? {} : { Number: number }),
    }
  }

  #changeByHand(): Command {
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
    const steps = [{ image: image(this.#happens(0.2) ? 'crashy' : 'once') }]
    const base = {
      Name: `${STACK}_${name}`,
      Labels: {
        [STACK_LABEL]: STACK,
        ...(needs && { 'io.swarmctl.depends-on': `${STACK}_${needs}` }),
        ...(name === 'worker' && this.#happens(0.5) && { [PRE_START_LABEL]: JSON.stringify(steps) }),
      },
    }
    if (name === 'migrate') {
      const ContainerSpec = { Image: image(isBad ? 'crashy' : 'once') }
      const Mode = { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } }
      return { ...base, Mode, TaskTemplate: { ContainerSpec, RestartPolicy: { Condition: 'none' } } }
    }
    return {
      ...base,
      Mode: { Replicated: { Replicas: 1 + this.#random.below(2) } },
      TaskTemplate: {
        ContainerSpec: { Image: image(this.#pick(isBad ? ['broken', 'missing'] : ['good', 'good', 'slow'])) },
        RestartPolicy: { Delay: SECOND_NS / 2 },
      },
      UpdateConfig: {
        Parallelism: this.#random.below(2),
        Monitor: SECOND_NS,
        Order: this.#pick(['stop-first', 'start-first']),
        FailureAction: this.#pick(['pause', 'rollback', 'continue']),
      },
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
