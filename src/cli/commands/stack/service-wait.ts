// The progress of one service of a stack, as one line.

import { type Look, type Reading, ServiceWatch, type Stage } from '../../../api/convergence/service-watch.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import type { ApiClient } from '../../docker/client.ts'
import { plannedFilters } from './stack-objects.ts'

export interface Deployed {
  readonly id: string
  readonly name: string
  /**
   * The spec before the deployment; undefined for a new service. If the deployment has not changed the spec, the tasks
   * need not stay up for the monitor period.
   */
  readonly before: ServiceSpec | undefined
}

export class ServiceWait {
  readonly id: string
  readonly name: string
  readonly #watch: ServiceWatch
  #count = ''
  #outcome = 'converged'
  stage: Stage = { kind: 'coming', why: '' }
  line = 'waiting'
  /** the service's version when it was first read; 0 until then */
  sinceIndex = 0

  constructor({ id, name, before }: Deployed, hasDeadline: boolean) {
    this.id = id
    this.name = name
    this.#watch = new ServiceWatch({ isNew: before === undefined, before, hasDeadline })
  }

  get isOpen(): boolean {
    return this.stage.kind === 'coming' || this.stage.kind === 'verifying'
  }

  /** The line for a service that is known to have converged. */
  get finalLine(): string {
    return [this.#count, this.#outcome].filter(Boolean).join(', ')
  }

  giveUp(reason: string): void {
    this.stage = { kind: 'failed', reason }
  }

  read(service: ServiceJson | undefined, rest: Omit<Reading, 'service'>, nowMs: number): void {
    if (!service) {
      this.giveUp('service was removed')
      this.line = 'service was removed'
      return
    }
    this.sinceIndex ||= service.Version?.Index ?? 0
    const look = this.#watch.look({ service, ...rest }, nowMs)
    this.stage = look.stage
    const counts = look.lines.filter(({ id }) => id === 'overall progress' || id === 'job progress').at(-1)
    if (counts) this.#count = counts.action.trim()
    const { JobStatus: job } = service
    this.#outcome = job?.Scheduled ? 'job scheduled' : job && !job.Idle ? 'job complete' : 'converged'
    this.line = this.#text(look)
  }

  #text({ stage, isRollingBack }: Look): string {
    switch (stage.kind) {
      case 'failed':
        return stage.reason
      case 'coming':
        return `${this.#count}${stage.why ? ` - ${stage.why}` : ''}`
      case 'verifying':
        if (stage.leftMs > 0) return `${this.#count}, verifying that tasks are stable`
        return `${this.#count}, ${isRollingBack ? 'rolling back' : 'updating'}`
      case 'converged':
        return this.finalLine
    }
  }
}

export interface StackReading {
  readonly services: ReadonlyMap<string, ServiceJson>
  /** The tasks that match each service's current spec, by the service's id. */
  readonly tasks: ReadonlyMap<string, readonly TaskJson[]>
  readonly nodes: readonly NodeJson[]
}

export async function readStack(client: ApiClient, stack: string): Promise<StackReading> {
  const services = await client.json<ServiceJson[]>('GET', '/services', { filters: plannedFilters(stack) })
  const tasks = await client.json<TaskJson[]>('GET', '/tasks', {
    filters: plannedFilters(stack, { '_up-to-date': { true: true } }),
  })
  const nodes = await client.json<NodeJson[]>('GET', '/nodes')
  return {
    services: new Map(services.map((service) => [service.ID, service])),
    tasks: groupBy(tasks, ({ ServiceID = '' }) => ServiceID),
    nodes,
  }
}
