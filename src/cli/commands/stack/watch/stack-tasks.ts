// Finds a stack's services, and those of their tasks that have a container. The API has no events of tasks, so it is polled.

import type { ServiceJson, TaskJson } from '../../../../api/responses/docker-json.ts'
import { compareTaskStates } from '../../../../api/spec.ts'
import type { ApiClient } from '../../../docker/client.ts'
import { NameResolver } from '../../../docker/names.ts'
import { stackFilters, stackServices } from '../stack-objects.ts'

export interface StartedTask {
  /** the task's name in messages, such as "shop_web.2@node1" */
  readonly name: string
  readonly containerId: string
  readonly image: string
  /** false while the task is starting, which lasts until its health check succeeds */
  readonly isRunning: boolean
}

export interface ServiceTasks {
  readonly service: ServiceJson
  readonly tasks: readonly StartedTask[]
  /** the tasks that can have a log, including those that have ended */
  readonly withLogs: readonly TaskJson[]
}

export class StackTasks {
  readonly #client: ApiClient
  readonly #stack: string
  readonly #names: NameResolver
  #services: readonly ServiceJson[] = []
  #serviceIds = ''

  constructor(client: ApiClient, stack: string) {
    this.#client = client
    this.#stack = stack
    this.#names = new NameResolver(client, true)
  }

  /** Lists the stack's services with their tasks. Services without any task are left out. @throws {CliError} */
  async list(signal: AbortSignal): Promise<readonly ServiceTasks[]> {
    const all = await this.#client.json<TaskJson[]>('GET', '/tasks', { filters: stackFilters(this.#stack), signal })
    const ids = new Set(all.map(({ ServiceID = '' }) => ServiceID))
    const serviceIds = [...ids].sort().join()
    if (serviceIds !== this.#serviceIds) this.#services = await stackServices(this.#client, this.#stack)
    this.#serviceIds = serviceIds
    const started = all.filter(isStarted)
    return await Promise.all(
      this.#services
        .filter(({ ID }) => ids.has(ID))
        .map(async (service) => {
          const own = started.filter(({ ServiceID }) => ServiceID === service.ID)
          const withLogs = all.filter((task) => task.ServiceID === service.ID && hasLogs(task))
          return { service, withLogs, tasks: await Promise.all(own.map((task) => this.#described(service, task))) }
        }),
    )
  }

  async #described(
    { Spec: { Name = '' } }: ServiceJson,
    { Slot, NodeID = '', Spec, Status }: TaskJson,
  ): Promise<StartedTask> {
    return {
      name: `${Name}${Slot ? `.${Slot}` : ''}@${await this.#names.node(NodeID)}`,
      containerId: Status.ContainerStatus?.ContainerID ?? '',
      image: Spec?.ContainerSpec?.Image ?? '',
      isRunning: Status.State === 'running',
    }
  }
}

function hasLogs({ Status: { State = 'new', ContainerStatus } }: TaskJson): boolean {
  return compareTaskStates(State, 'starting') >= 0 && Boolean(ContainerStatus?.ContainerID)
}

function isStarted({ DesiredState, Status: { State, ContainerStatus } }: TaskJson): boolean {
  const isWanted = DesiredState === 'running' || DesiredState === 'complete'
  return isWanted && (State === 'starting' || State === 'running') && Boolean(ContainerStatus?.ContainerID)
}
