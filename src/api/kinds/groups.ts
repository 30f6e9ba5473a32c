// Groups: the keys under which the store lists an object, such as all tasks of a node. They follow from the object alone, so an index always
// matches its objects.

import type { Service, Task, Volume } from '../objects.ts'
import { STACK_LABEL } from '../stack-plan.ts'
import { KEPT_LABEL } from '../volumes/labels.ts'

/** the index groups of a service, one for each secret, config, network and mount that it uses, for its role in HTTP and its stack */
export function serviceGroups(service: Service): readonly string[] {
  const container = service.spec.TaskTemplate?.ContainerSpec
  const networks = [...(service.spec.TaskTemplate?.Networks ?? []), ...(service.spec.Networks ?? [])]
  const stack = service.spec.Labels?.[STACK_LABEL]
  const keys = [
    ...(container?.Secrets ?? []).map((reference) => `secret/${reference.SecretID ?? ''}`),
    ...(container?.Configs ?? []).map((reference) => `config/${reference.ConfigID ?? ''}`),
    ...networks.map((network) => `network/${network.Target ?? ''}`),
    ...(service.endpoint?.virtualIps ?? []).map((ip) => `network/${ip.networkId}`),
    ...(container?.Mounts ?? []).flatMap(({ Source }) => (Source ? [`mount/${Source}`] : [])),
    ...(service.httpRole ? [`http/${service.httpRole}`] : []),
    ...(stack ? [`stack/${stack}`] : []),
  ]
  return [...new Set(keys)]
}

/** the index groups of a task: its service, slot, node and networks */
export function taskGroups(task: Task): readonly string[] {
  return [
    ...(task.serviceId ? [`service/${task.serviceId}`, `slot/${task.serviceId}/${task.slot}`] : []),
    ...(task.nodeId ? [`node/${task.nodeId}`] : []),
    ...task.attachments.map((attachment) => `network/${attachment.networkId}`),
  ]
}

/** the index groups of a volume: its name, the name that it is kept from, its node, the nodes of its copies, its services and slots */
export function volumeGroups({ spec, nodeId, copies, slots }: Volume): readonly string[] {
  return [
    `name/${spec.Name}`,
    ...(spec.Labels[KEPT_LABEL] === undefined ? [] : [`kept/${spec.Labels[KEPT_LABEL]}`]),
    `node/${nodeId}`,
    ...copies.map((copy) => `copy/${copy.nodeId}`),
    ...slots.flatMap(({ service, slot }) => [`service/${service}`, `slot/${service}/${slot}`]),
  ]
}
