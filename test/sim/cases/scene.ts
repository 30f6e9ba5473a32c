// All that the invariants may know: what the user has asked for, what the machines do, and what a client gets from each container. No
// state of a task in the store is part of it.

import type { NamedService, Program } from './case.ts'

/** What the user has asked for that may cost a container its life. `pod`: the container whose network it uses has to go. */
export type Reason = 'update' | 'scale' | 'drain' | 'label' | 'rebalance' | 'move' | 'named node' | 'pod'

export interface Machine {
  readonly name: string
  isDrained: boolean
  hasLabel: boolean
  /** It has power, and its cable is in. */
  isReachable: boolean
  /** It or the leader is not reachable. */
  isSilent: boolean
  /** when its last drain began */
  drainedMs: number
  /** when it last fell silent */
  silentMs: number
  /** the last time at which it was silent, or at which its availability or label changed */
  unsettledMs: number
}

export interface Service extends NamedService {
  replicas: number | 'global'
  image: string
  program: Program
  /** as `service inspect` shows it; empty before the first update */
  updateState: string
  /** the last change of the image or of the replicas */
  changedMs: number
  /** since when its update is paused */
  pausedMs: number | undefined
  /** all that have ever started, the oldest first */
  readonly containers: Container[]
}

export interface Container {
  readonly id: string
  readonly service: Service
  /** its slot; for a global service, its node */
  readonly place: string
  readonly machine: Machine
  readonly image: string
  readonly program: Program
  readonly hasCheck: boolean
  readonly startMs: number
  /** the container in whose network it runs */
  readonly owner: Container | undefined
  /** how many of the writes to its volume were missing at its start */
  readonly missingWrites: number
  /** each reason that has applied, with the last time at which it did */
  readonly reasons: Map<Reason, number>
  /** Its program would answer a connection. */
  answers: boolean
  hasAnswered: boolean
  /** The kernel of a node that is not silent sends it connections. */
  getsTraffic: boolean
  /** since when no kernel does so any more */
  withdrawnMs: number | undefined
  /** when the leader ordered its stop; a silence delays the signal */
  orderedMs?: number | undefined
  /** whether the leader did so before it had heard that the container runs */
  isCalledOff?: boolean
  /** whether it did so during a rollback */
  isRolledBack?: boolean
  /** the reachable machines whose kernels send it connections; kept only while some container of its service `wasSilent` */
  senders: readonly Machine[]
  /** when a client first got an answer from it */
  servedMs: number | undefined
  /** when the cluster signalled or killed it */
  stopMs: number | undefined
  endMs: number | undefined
  /** Its node was silent while it ran. */
  wasSilent: boolean
  /** for how long after its crash nothing of its task answered, while its node had power but no leader */
  downAloneMs: number
}

export interface Scene {
  nowMs: number
  /** the last time at which a container crashed, or a node was silent */
  faultMs: number
  /** when the last election began */
  electionMs: number
  readonly machines: readonly Machine[]
  readonly services: readonly Service[]
}

export function has({ shape }: Service, trait: Service['shape']['traits'][number]): boolean {
  return shape.traits.includes(trait)
}

export function running({ containers }: Service): readonly Container[] {
  return containers.filter(({ endMs }) => endMs === undefined)
}

/** Whether a client gets answers from it now. A joiner is reached through its owner, and a host port without the load balancer. */
export function serves(container: Container): boolean {
  const { answers, machine, owner, service, getsTraffic } = container
  return answers && machine.isReachable && (owner ? serves(owner) : getsTraffic || has(service, 'host port'))
}

/** Whether it has ended although the cluster did not stop it. */
export function hasFailed({ endMs, stopMs }: Container): boolean {
  return endMs !== undefined && stopMs === undefined
}

/** Whether the user allows the service on the machine. */
export function allows(machine: Machine, service: Service): boolean {
  return !machine.isDrained && (machine.hasLabel || !has(service, 'constraint'))
}

/** How many replicas the service can have on these machines. */
export function room(service: Service, machines: readonly Machine[]): number {
  const { length } = machines.filter((machine) => allows(machine, service))
  if (service.replicas === 'global') return length
  return Math.min(service.replicas, has(service, 'host port') || length === 0 ? length : Infinity)
}

/** The replicas that must serve: those that have room, and whose volume is not on a node that the constraint rules out. */
export function leastOf(service: Service, scene: Scene): number {
  const owner = scene.services.find(({ name }) => name === service.owner)
  if (owner) {
    const owners = running(owner).filter(serves).length
    if (owner.replicas === 'global') return owners
    // Any joiner may belong to the replica of the owner that has no room.
    return owners > 0 && owners >= owner.replicas ? room(service, scene.machines) : 0
  }
  if (service.replicas === 'global' || !has(service, 'volume')) return room(service, scene.machines)
  const strands = (machine: Machine): boolean => !allows(machine, service) && !machine.isDrained
  const stranded = latest(service).filter(({ machine, reasons, endMs }) =>
    reasons.has('move') && endMs !== undefined ? scene.machines.some(strands) : strands(machine),
  )
  return Math.min(room(service, scene.machines), service.replicas - stranded.length)
}

/** The last container of each place. */
export function latest({ containers }: Service): readonly Container[] {
  return [...new Map(containers.map((container) => [container.place, container])).values()]
}

export function nameOf({ service, place, image, machine }: Container): string {
  return `${service.name}.${place} (${image} on ${machine.name})`
}
