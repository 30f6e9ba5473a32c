// Changes of the store in the format of `docker events`: scope swarm; type service, node, secret, config or network;
// action create, update or remove; with the old and new values that Docker names. The types certificate and release are our own.

import { kindOf } from '../../../api/kinds/kinds.ts'
import type { Certificate, Node, ObjectKind, Release, Service, StoreObject, Volume } from '../../../api/objects.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import type { StoreEvent, StoreView } from '../../store/types.ts'
import { choicesAmong } from '../../volumes/advice/choice-texts.ts'
import { rivalsOf } from '../../volumes/records/lines.ts'
import { lostSeconds } from '../../volumes/records/volume-texts.ts'
import { equalsOne, type Filters } from '../filters.ts'

export interface ClusterEvent {
  readonly type: ObjectKind | 'container'
  readonly action:
    | `run_${'start' | 'succeed' | 'fail' | 'stop' | 'miss' | 'skip' | 'twice'}`
    | 'task_drop'
    | 'create'
    | 'update'
    | 'remove'
    | 'move'
    | 'recover'
    | 'restore'
    | 'diverge'
    | 'problem'
    | 'start'
    | 'die'
    | 'end'
  readonly id: string
  readonly attributes: Readonly<Record<string, string>>
  readonly wallMs: number
}

/** @param nowMs the time for the event of a removal, because a removed object does not record when it was removed */
export function clusterEvent(view: StoreView, event: StoreEvent, nowMs: number): ClusterEvent | undefined {
  const object = event.new ?? event.old
  if (object === undefined) return undefined
  const { events } = kindOf(object)
  if (events === 'none') return undefined
  if (events === 'data')
    return event.old?.kind === 'volume' && object.kind === 'volume' ? volumeEvent(view, event.old, object) : undefined
  if (object.kind === 'release')
    return event.new && releaseEvent(event.old?.kind === 'release' ? event.old : undefined, object)
  // Most updates of a one-off command's job only renew its lease.
  if (object.kind === 'service' && object.oneOff && event.kind === 'update') return undefined
  const time = event.kind === 'create' ? object.meta.createdAt : object.meta.updatedAt
  const stored = event.kind === 'remove' ? nowMs : parseTime(time)
  return {
    type: object.kind,
    action: event.kind,
    id: event.id,
    attributes: { ...changes(event.old, event.new), name: actorName(object), ...userOf(event) },
    wallMs: Number.isNaN(stored) ? nowMs : stored,
  }
}

/** The event's `user` attribute. It is left out for changes by the managers themselves or through a machine's local socket. */
function userOf({ user }: Pick<StoreEvent, 'user'>): ClusterEvent['attributes'] {
  return !user || user.startsWith('machine:') ? {} : { user }
}

/** The `start` or `end` event of a release whose state has changed. A release that fails and later recovers gets two `end` events. */
function releaseEvent(old: Release | undefined, next: Release): ClusterEvent | undefined {
  const { id, stack, number, cause, state, steps, meta } = next
  if (old?.state === state) return undefined
  const failed = steps.filter((step) => step.state === 'failed').map(({ service }) => service)
  return {
    type: 'release',
    action: state === 'running' ? 'start' : 'end',
    id,
    attributes: {
      cause,
      ...(failed.length > 0 && { failed: failed.join(' ') }),
      name: stack,
      number: String(number),
      state,
      ...userOf(next),
    },
    wallMs: parseTime(meta.updatedAt),
  }
}

/** Engines report the creation and removal of volumes, so the cluster only reports a change of node, a restore and new problems. */
function volumeEvent(view: StoreView, old: Volume, next: Volume): ClusterEvent | undefined {
  const { restored, spec, nodeId, meta } = next
  if (restored && restored.stamp !== old.restored?.stamp) {
    const snapshot = { snapshot: restored.snapshotId, 'snapshot.time': restored.takenAt }
    const attributes = { name: spec.Name, node: nodeId, ...snapshot }
    return { type: 'volume', action: 'restore', id: spec.Name, attributes, wallMs: parseTime(meta.updatedAt) }
  }
  if (old.nodeId === next.nodeId) return volumeProblemEvent(view, old, next)
  const recovery = next.recovery?.at === old.recovery?.at ? undefined : next.recovery
  const copy = recovery && { 'copy.age': `${lostSeconds(recovery)}s`, 'copy.time': recovery.takenAt }
  return {
    type: 'volume',
    action: recovery ? 'recover' : 'move',
    id: next.spec.Name,
    attributes: { ...copy, name: next.spec.Name, ...pair('node', old.nodeId, next.nodeId) },
    wallMs: parseTime(next.meta.updatedAt),
  }
}

function volumeProblemEvent(view: StoreView, old: Volume, next: Volume): ClusterEvent | undefined {
  const { spec, nodeId, rivals, problem, meta } = next
  const event = (action: ClusterEvent['action'], more: ClusterEvent['attributes']): ClusterEvent => ({
    type: 'volume',
    action,
    id: spec.Name,
    attributes: { ...more, name: spec.Name, node: nodeId },
    wallMs: parseTime(meta.updatedAt),
  })
  if (rivals && rivals.join() !== old.rivals?.join()) {
    const commands = choicesAmong(view, [next, ...rivalsOf(view, next)]).map(({ command }) => command)
    return event('diverge', { from: rivals.join(' '), choices: commands.join('; ') })
  }
  return problem && problem.message !== old.problem?.message ? event('problem', { error: problem.message }) : undefined
}

/** The event of a node that has gained or lost the leadership. Docker reports both, although no stored object changes. */
export function leadershipEvent(node: Node, isLeader: boolean, nowMs: number): ClusterEvent {
  return {
    type: 'node',
    action: 'update',
    id: node.id,
    attributes: { 'leader.new': String(isLeader), 'leader.old': String(!isLeader), name: actorName(node) },
    wallMs: nowMs,
  }
}

function actorName(object: StoreObject): string {
  if (object.kind === 'node') return object.spec.Name || (object.description.Hostname ?? '')
  if (object.kind === 'certificate') return object.id.replace(/^host:/, '')
  return 'spec' in object && 'Name' in object.spec ? (object.spec.Name ?? '') : ''
}

function changes(old: StoreObject | undefined, next: StoreObject | undefined): Readonly<Record<string, string>> {
  if (old?.kind === 'service' && next?.kind === 'service') return serviceChanges(old, next)
  if (old?.kind === 'node' && next?.kind === 'node') return nodeChanges(old, next)
  if (next?.kind === 'certificate' && next.certPem !== '') return certificateState(next)
  return {}
}

function certificateState({ issuer, expiresMs, failure }: Certificate): Readonly<Record<string, string>> {
  return { issuer: issuer || 'cluster', expires: formatTime(expiresMs), ...(failure && { error: failure.message }) }
}

function pair(name: string, old: string | undefined, next: string | undefined): Readonly<Record<string, string>> {
  if (old === next) return {}
  return {
    ...(next === undefined ? {} : { [`${name}.new`]: next }),
    ...(old === undefined ? {} : { [`${name}.old`]: old }),
  }
}

function serviceChanges(old: Service, next: Service): Readonly<Record<string, string>> {
  const image = (service: Service) => service.spec.TaskTemplate?.ContainerSpec?.Image ?? ''
  const replicas = (service: Service) => service.spec.Mode?.Replicated?.Replicas?.toString()
  return {
    ...pair('image', image(old), image(next)),
    ...pair('replicas', replicas(old), replicas(next)),
    ...(next.updateStatus === undefined ? {} : pair('updatestate', old.updateStatus?.State, next.updateStatus.State)),
  }
}

function nodeChanges(old: Node, next: Node): Readonly<Record<string, string>> {
  return {
    ...pair('availability', old.spec.Availability ?? 'active', next.spec.Availability ?? 'active'),
    ...pair('role', old.role, next.role),
    ...pair('state', old.status.state, next.status.state),
  }
}

/** One line of the event stream. Nanoseconds exceed JavaScript's exact integers, so the time is inserted as text. */
export function encodeEvent(event: ClusterEvent): string {
  const actor = JSON.stringify({ ID: event.id, Attributes: event.attributes })
  const timeNano = `${Math.floor(event.wallMs)}000000`
  return `{"Type":"${event.type}","Action":"${event.action}","Actor":${actor},"scope":"${scopeOf(event)}","time":${Math.floor(event.wallMs / 1000)},"timeNano":${timeNano}}\n`
}

function scopeOf({ type }: ClusterEvent): string {
  return type === 'container' ? 'local' : 'swarm'
}

const NAMED = ['daemon', 'container', 'plugin', 'volume', 'network', 'node', 'service', 'secret', 'config'] as const

/**
 * Docker's rules: an event must match one value of each filter, and all values of `label`. Filters such as `service`
 * compare the beginning of the id or name, whatever the event's type is.
 */
export function matchesEvent(filters: Filters, event: ClusterEvent): boolean {
  const name = event.attributes.name ?? ''
  return (
    equalsOne(filters, 'event', event.action) &&
    equalsOne(filters, 'type', event.type) &&
    equalsOne(filters, 'scope', scopeOf(event)) &&
    equalsOne(filters, 'image', event.type === 'container' ? (event.attributes.image ?? '') : event.id) &&
    NAMED.every(
      (field) => filters.get(field)?.some((value) => event.id.startsWith(value) || name.startsWith(value)) ?? true,
    ) &&
    (filters.get('label') ?? []).every((wanted) => {
      const equals = wanted.indexOf('=')
      if (equals < 0) return Object.hasOwn(event.attributes, wanted)
      return event.attributes[wanted.slice(0, equals)] === wanted.slice(equals + 1)
    })
  )
}
