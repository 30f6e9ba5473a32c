// No write of a service takes an alias, a virtual address or a published port from a task that is meant to run, unless another
// service asks for that address.

import { staticAddresses } from '../../../src/api/networks/static-addresses.ts'
import type { Service, Task } from '../../../src/api/objects.ts'
import { deriveRecord } from '../../../src/manager/dispatcher/data-plane-records.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { isRunning } from '../../../src/manager/tasks/slots.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

/** @throws {ClusterViolation} */
export function checkLiveSpecs(old: Service, next: Service, view: StoreView): void {
  if (next.jobStatus) return
  // A user may choose another address without replacing a task.
  const mayMove = staticAddresses(next.spec.Labels).length > 0
  for (const task of view.tasksOfService(next.id).filter(isRunning)) {
    const offered = [...waysTo(task, next, view), ...askedByOthers(next, view)]
    const lost = waysTo(task, old, view).find(
      (way) => !offered.includes(way) && !(mayMove && way.startsWith('address')),
    )
    if (lost) throw new ClusterViolation('a task keeps its names and ports', `${task.id} has lost the ${lost}`)
  }
}

function askedByOthers({ id }: Service, view: StoreView): readonly string[] {
  return view
    .list('service')
    .filter((other) => other.id !== id)
    .flatMap(({ spec }) => staticAddresses(spec.Labels))
    .flatMap(({ addresses }) => addresses.map((address) => `address ${address}`))
}

/** What the task was started with, as far as the records of this state of its service offer it. */
function waysTo(task: Task, service: Service, view: StoreView): readonly string[] {
  const get = ((kind, id) => (id === service.id ? service : view.get(kind, id))) as StoreView['get']
  return task.attachments.flatMap(({ networkId, aliases }) => {
    const key = { kind: 'overlay-service', id: `${service.id}/${networkId}` } as const
    const record = deriveRecord(
      {
        get,
        list: (kind) => view.list(kind),
        byName: () => undefined,
        cluster: () => view.cluster(),
        tasksOfService: (id) => view.tasksOfService(id),
        tasksOfNode: () => [],
        tasksOfSlot: () => [],
        volumesOfSlot: () => [],
        managers: () => [],
      },
      key,
    )
    if (record?.kind !== 'overlay-service') return []
    const { name, virtualIps, ports, portsAt = [], sharedPorts = [] } = record.service
    const names = [name, ...record.service.aliases.filter((alias) => aliases.includes(alias))]
    const hasAddress = (address: string) => task.endpoint?.virtualIps.some((ip) => ip.address.startsWith(`${address}/`))
    const hasPort = (published: number) =>
      task.endpoint?.ports.some((port) => port.PublishMode !== 'host' && port.PublishedPort === published)
    return [
      ...names.map((one) => `name ${one} on ${networkId}`),
      ...virtualIps.filter(hasAddress).map((address) => `address ${address}`),
      ...[...ports, ...portsAt, ...sharedPorts].flatMap(({ published }) =>
        hasPort(published) ? `port ${published}` : [],
      ),
    ]
  })
}
