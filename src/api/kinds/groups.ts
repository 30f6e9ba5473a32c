// A group is an index key under which the store lists objects, such as all tasks of a node. Groups are computed from the object alone, so
// an index always matches its objects.

import { isNotedVolume, taskSpecOf } from '../mounts/database-volumes.ts'
import { heldPorts, heldVirtualIps, portKey } from '../object-facts.ts'
import type { Node, Service, Task, Volume } from '../objects.ts'
import type { MountSpec, ServiceSpec } from '../spec.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'
import { KEPT_LABEL } from '../volumes/labels.ts'

/** the group of the services that have a template in the name of a volume */
export const VOLUME_TEMPLATES = 'volume-templates'

export const MANAGERS = 'managers'

/** the group of the volumes that are being moved or restored, and that of the tasks that wait for a move */
export const MOVING = 'moving'

const SLOTS_PER_GROUP = 16

/** the index groups of a node: its host name, and MANAGERS if it is a Raft member, or its current or desired role is manager */
export function nodeGroups({ description, spec, role, manager }: Node): readonly string[] {
  const name = `name/${description.Hostname ?? ''}`
  return manager || role === 'manager' || spec.Role === 'manager' ? [name, MANAGERS] : [name]
}

/** the index groups of a service: each secret, config, network, mount, volume and port that it uses, its role in HTTP and its stack */
export function serviceGroups(service: Service): readonly string[] {
  const { spec, previousSpec, liveSpecs = [], httpRole, schedule } = service
  const keys = new Set<string>()
  const ofRun = schedule?.runTemplate?.spec
  for (const { TaskTemplate, Networks = [] } of [
    spec,
    ...(ofRun ? [ofRun] : []),
    ...liveSpecs.map((live) => live.spec),
  ]) {
    const container = TaskTemplate?.ContainerSpec
    for (const { SecretID = '' } of container?.Secrets ?? []) keys.add(`secret/${SecretID}`)
    for (const { ConfigID = '' } of container?.Configs ?? []) keys.add(`config/${ConfigID}`)
    for (const { Target = '' } of [...(TaskTemplate?.Networks ?? []), ...Networks]) keys.add(`network/${Target}`)
    for (const { Source } of container?.Mounts ?? []) if (Source) keys.add(`mount/${Source}`)
  }
  for (const { Source } of taskSpecOf(service).ContainerSpec?.Mounts?.filter(isNotedVolume) ?? [])
    keys.add(`mount/${Source}`)
  for (const { networkId } of heldVirtualIps(service)) keys.add(`network/${networkId}`)
  for (const { Source = '' } of [...namedVolumes(spec), ...namedVolumes(previousSpec), ...namedVolumes(ofRun)])
    keys.add(Source.includes('{{') ? VOLUME_TEMPLATES : `volume/${Source}`)
  for (const { Protocol = 'tcp', PublishedPort } of heldPorts(service))
    if (PublishedPort) keys.add(`port/${portKey(Protocol, PublishedPort)}`)
  if (httpRole) keys.add(`http/${httpRole}`)
  const stack = spec.Labels?.[STACK_LABEL]
  if (stack) keys.add(`stack/${stack}`)
  return [...keys]
}

export function namedVolumes(spec: ServiceSpec | undefined): readonly MountSpec[] {
  const mounts = spec?.TaskTemplate?.ContainerSpec?.Mounts ?? []
  return mounts.filter(({ Type = 'volume', Source }) => Type === 'volume' && Source)
}

/**
 * The index group of a slot. Neighbouring slots share a group, because a group for each slot would cost an eighth as much memory as the
 * task.
 */
export function slotsGroup(serviceId: string, slot: number): string {
  return `slots/${serviceId}/${slot === 0 ? '' : Math.floor(slot / SLOTS_PER_GROUP)}`
}

/** Whether the task is in MOVING, the only group that depends on its status. */
export function awaitsMove({ nodeId, status }: Task): boolean {
  return !nodeId && status.wait?.For === 'volume-move'
}

/** the index groups of a task: its service, slot, node and networks, and MOVING */
export function taskGroups(task: Task): readonly string[] {
  return [
    ...(task.serviceId ? [`service/${task.serviceId}`, slotsGroup(task.serviceId, task.slot)] : []),
    ...(task.nodeId ? [`node/${task.nodeId}`] : []),
    ...task.attachments.map((attachment) => `network/${attachment.networkId}`),
    ...(awaitsMove(task) ? [MOVING] : []),
  ]
}

/**
 * The index groups of a volume: its name, its original name (KEPT_LABEL), its node, the nodes of its copies, its services and slots, the
 * services that have left it, and MOVING.
 */
export function volumeGroups({ spec, nodeId, copies, slots, leftBy = [], move, restore }: Volume): readonly string[] {
  return [
    `name/${spec.Name}`,
    ...(spec.Labels[KEPT_LABEL] === undefined ? [] : [`kept/${spec.Labels[KEPT_LABEL]}`]),
    `node/${nodeId}`,
    ...copies.map((copy) => `copy/${copy.nodeId}`),
    ...slots.flatMap(({ service, slot }) => [`service/${service}`, `slot/${service}/${slot}`]),
    ...new Set(leftBy.map(({ service }) => `left/${service}`)),
    ...(move || restore ? [MOVING] : []),
  ]
}
