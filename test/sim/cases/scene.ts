// All that the checks may know: what the user has asked for, what commands have said, and what programs and clients have seen.

import { type Action, has, isCheckedEarly, type NamedService, type Program } from './case.ts'

export interface Scene {
  nowMs: number
  /** the kinds of steps that have begun */
  readonly steps: Set<Action['kind']>
  /** when a step of the case last began or ended */
  stepMs: number
  /** the last time at which the leader's picture was wrong: a working program crashed, `node ls` was wrong, or the user took a drain or a scale back */
  surpriseMs: number
  readonly machines: readonly Machine[]
  readonly services: readonly Service[]
}

export interface Machine {
  readonly name: string
  isDrained: boolean
  hasLabel: boolean
  /** Its swarmd can reach a leader. */
  isConnected: boolean
  /** At some time, it has been without a leader, drained or unlabelled. */
  wasAway: boolean
  /** its state in `node ls`; undefined without a leader */
  listed?: string | undefined
}

export interface Service extends NamedService {
  replicas: number | 'global'
  image: string
  program: Program
  /** as `service inspect` shows it; empty before the first update */
  updateState: string
  /** Whether `service inspect` or `service ps` gives a reason for a wait. */
  namesWait: boolean
  /** by place: where `volume ls` shows its data */
  homes: ReadonlyMap<string, readonly Machine[]>
  /** the places for which a registry has refused an image */
  readonly failedPulls: Set<string>
  /** all that have ever started, the oldest first */
  readonly containers: Container[]
  /** one at each machine that is on its network */
  clients: readonly Client[]
}

export interface Client {
  readonly machine: Machine
  /** where its new connections go */
  targets: readonly Container[]
  /** where its one lasting connection goes */
  held?: Container | undefined
}

/** `node`: a drain or a removed label. `pod`: the container whose network it uses has to go. */
export type Request = 'update' | 'scale' | 'node' | 'move' | 'pod'

export interface Container {
  readonly id: string
  readonly service: Service
  /** its slot; for a global service, its node */
  readonly place: string
  readonly machine: Machine
  readonly image: string
  readonly program: Program
  /** the container in whose network it runs */
  readonly owner: Container | undefined
  /** how many of the writes to its volume were missing at its start */
  readonly missingWrites: number
  /** its last start: a node without a leader starts a container again */
  startMs: number
  /** Its program would answer a connection. */
  answers: boolean
  answersSinceMs?: number
  hasAnswered: boolean
  /** for how long it has acknowledged writes that it keeps in memory */
  writtenForMs: number
  /** A client has got an answer from it. */
  hasServed: boolean
  /** the commands that have asked for its end, and since when */
  readonly askedBy: Set<Request>
  askedMs?: number | undefined
  /** Its node has lost the leader while it ran. */
  wasCutOff: boolean
  /** A cut has left its place with two containers, and it is one of them. */
  hasRival: boolean
  /** After its stop signal, another container has answered in its place. */
  isOvertaken: boolean
  /** It has served, and then crashed on a node that has had no leader since. */
  isDownAlone: boolean
  /** who has ended it, or has sent it the stop signal */
  endedBy?: 'cluster' | 'operator' | 'power' | 'crash' | 'success' | undefined
  /** It has ended at least once without the cluster's or the machine's doing. */
  hasFailed: boolean
  endMs?: number | undefined
}

/** These neither empty a place nor take it to another node. */
const REPLACING_STEPS: readonly Action['kind'][] = ['update', 'rollback', 'crash', 'docker stop', 'election']

export const UNSTARTED = {
  startMs: 0,
  answers: false,
  hasAnswered: false,
  hasServed: false,
  writtenForMs: 0,
  wasCutOff: false,
  hasRival: false,
  isOvertaken: false,
  isDownAlone: false,
  hasFailed: false,
} as const

export function running({ containers }: Service): readonly Container[] {
  return containers.filter(({ endMs }) => endMs === undefined)
}

export function answering({ containers }: Service): readonly Container[] {
  return containers.filter(({ answers }) => answers)
}

/** The containers that answer on the leader's side. */
export function serving(service: Service): readonly Container[] {
  return answering(service).filter(({ machine }) => machine.isConnected)
}

/** The containers of each place, the oldest first. */
export function places({ containers }: Service): readonly (readonly Container[])[] {
  return [...new Set(containers.map(({ place }) => place))].map((place) =>
    containers.filter((one) => one.place === place),
  )
}

/** The containers that have started in its place before it. */
export function earlier(one: Container): readonly Container[] {
  const { containers } = one.service
  return containers.slice(0, containers.indexOf(one)).filter(({ place }) => place === one.place)
}

/** The other containers that run in its place. */
export function beside(one: Container): readonly Container[] {
  return running(one.service).filter((other) => other !== one && other.place === one.place)
}

/** Whether no other container answers in its place. */
export function isAlone(one: Container): boolean {
  return !beside(one).some(({ answers }) => answers)
}

/** Whether the user allows the service on the machine. */
export function allows(machine: Machine, service: Service): boolean {
  return !machine.isDrained && (machine.hasLabel || !has(service, 'constraint'))
}

export function isUpdating({ updateState }: Service): boolean {
  return updateState === 'updating' || updateState === 'rollback_started'
}

export function isMigrating(service: Service): boolean {
  return running(service).some(({ program, answers }) => program === 'migrating' && !answers)
}

/** Whether it has got its stop signal, and works on its last job. */
export function isFinishing({ program, endedBy, endMs }: Container): boolean {
  return program === 'finishing' && endedBy === 'cluster' && endMs === undefined
}

/** The containers that finish a job, and for which a task of the service may have to wait. */
export function awaitedJobs(service: Service, scene: Scene): readonly Container[] {
  const movesData =
    has(service, 'volume', 'bind', 'uploads') && [...scene.steps].some((kind) => !REPLACING_STEPS.includes(kind))
  const mayHold = (one: Container): boolean => {
    if (one.service === service) return !one.isOvertaken || movesData || fillsNode(service) || has(service, 'pod')
    const isOfPod = one.service.name === service.owner || one.service.owner === service.name
    return isOfPod || (sharesUploads(service, one.service) && one.service.replicas === 0)
  }
  return scene.services.flatMap(running).filter((one) => isFinishing(one) && mayHold(one))
}

export function sharesUploads(a: Service, b: Service): boolean {
  return a !== b && has(a, 'uploads') && has(b, 'uploads')
}

/** Whether the engine has yet to say anything about a container that its node checks early. */
export function awaitsCheck({ program, answers, endedBy }: Container): boolean {
  return isCheckedEarly(program) && !answers && !endedBy
}

export function fillsNode(service: Service): boolean {
  return service.replicas === 'global' || has(service, 'host port', 'reservation')
}

/** Whether a command has nothing to wait for but quick starts: all nodes were always there and have room, and no update was given up. */
export function isUndisturbed(service: Service, { machines }: Scene): boolean {
  const hasRoom = !fillsNode(service) && !has(service, 'pod') && machines.every(({ wasAway }) => !wasAway)
  const isSound = service.containers.every(({ hasFailed, program }) => !hasFailed && program !== 'migrating')
  return hasRoom && isSound && service.failedPulls.size === 0
}

/** How many replicas the user has asked for. */
export function wantedReplicas(service: Service, { machines }: Scene): number {
  return service.replicas === 'global' ? machines.filter((one) => allows(one, service)).length : service.replicas
}

/** How many replicas have their data where they cannot run. Only a drain takes a volume along, and only without a folder. */
function strandedReplicas(service: Service): number {
  const strands = (home: Machine): boolean =>
    !home.isConnected ||
    (!allows(home, service) && (has(service, 'bind') || (has(service, 'volume') && !home.isDrained)))
  return [...service.homes.values()].filter((homes) => homes.some(strands)).length
}

/** How many replicas have a node now, with their data and their pod. */
export function dueReplicas(service: Service, scene: Scene): number {
  const owner = scene.services.find(({ name }) => name === service.owner)
  if (owner && serving(owner).length < Math.max(1, wantedReplicas(owner, scene))) return 0
  const nodes = scene.machines.filter((one) => one.isConnected && allows(one, service)).length
  const room = fillsNode(service) || nodes === 0 ? nodes : Infinity
  return Math.min(room, wantedReplicas(service, scene) - strandedReplicas(service))
}

export function containerTitle({ service, place, image, machine }: Container): string {
  return `${service.name}.${place} (${image} on ${machine.name})`
}
