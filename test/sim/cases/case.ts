// A small case: some nodes, one or two services, and the steps that happen to them. It is plain JSON, so that a command can repeat it.

/** programs.ts says what each does. */
export type Program =
  | 'good'
  | 'slow'
  | 'peers'
  | 'migrating'
  | 'broken'
  | 'late'
  | 'missing'
  | 'job'
  | 'warming'
  | 'unhealthy'
  | 'finishing'

export type Trait =
  /** Each replica has its own. */
  | 'volume'
  | 'bind'
  /** All services with this trait write to one volume. Such a case has one node. */
  | 'uploads'
  /** A second service runs in this one's network. */
  | 'pod'
  | 'host port'
  | 'no port'
  /** The program keeps acknowledged writes in memory. At each node, one client writes over new connections, and one holds a connection. */
  | 'memory'
  | 'constraint'
  /** A replica reserves more than half a node. */
  | 'reservation'
  | 'health check'
  | 'restart limit'
  /** The program exits while it does not reach the first service. */
  | 'database'

/** the attempts of a service with a `restart limit` */
export const MAX_ATTEMPTS = 2

export interface Shape {
  readonly replicas: number | 'global'
  readonly order: 'stop-first' | 'start-first'
  readonly parallelism: number
  readonly onFailure: 'pause' | 'rollback'
  readonly program: Program
  readonly traits: readonly Trait[]
}

/** Services, nodes and replicas are numbers that wrap around, so that a step stays valid while the rest of its case shrinks. */
export type Action =
  | { readonly kind: 'update'; readonly service: number; readonly program: Program }
  | { readonly kind: 'rollback'; readonly service: number }
  | { readonly kind: 'scale'; readonly service: number; readonly replicas: number }
  | { readonly kind: 'drain' | 'activate' | 'unlabel' | 'label'; readonly node: number }
  | { readonly kind: 'rebalance'; readonly withVolumes: boolean }
  | { readonly kind: 'move'; readonly service: number; readonly replica: number; readonly node: number }
  /** `replica` counts the running containers node by node, and not by slot. */
  | { readonly kind: 'crash' | 'docker stop'; readonly service: number; readonly replica: number }
  | { readonly kind: 'cut' | 'split' | 'power off' | 'kill swarmd'; readonly node: number; readonly seconds: number }
  | { readonly kind: 'cut leader' | 'reboot leader'; readonly seconds: number }
  | { readonly kind: 'election' }

/**
 * A step waits only for its time, so it may overlap with what earlier steps have begun. The API refuses it without a leader, or if the
 * step before has changed the same object at the same instant, and nobody repeats it.
 */
export interface Step {
  readonly afterMs: number
  readonly action: Action
}

export interface Case {
  /** decides ids, latencies and the product's own random choices */
  readonly seed: number
  readonly nodes: number
  /** The last node has two volumes that no service uses. */
  readonly hasLeftovers: boolean
  readonly services: readonly Shape[]
  readonly steps: readonly Step[]
}

export interface NamedService {
  readonly name: string
  readonly shape: Shape
  /** the service in whose network this one runs */
  readonly owner?: string
}

export function servicesOf({ services }: Case): readonly NamedService[] {
  return services.flatMap((shape, at): readonly NamedService[] => {
    const name = `app_s${at + 1}`
    if (!shape.traits.includes('pod')) return [{ name, shape }]
    const traits = shape.traits.filter((trait) => trait === 'pod' || trait === 'constraint')
    return [
      { name, shape },
      { name: `${name}-joiner`, shape: { ...shape, program: 'good', traits }, owner: name },
    ]
  })
}

export function has({ shape }: NamedService, ...anyOf: readonly Trait[]): boolean {
  return anyOf.some((trait) => shape.traits.includes(trait))
}

/** Whether the program never gets to answer a client. */
export function isBad(program: Program): boolean {
  return program === 'broken' || program === 'late' || program === 'missing' || program === 'unhealthy'
}

/** Whether the program runs as after `up`, with Docker's default interval and retries, so that its node checks it long before the engine. */
export function isCheckedEarly(program: Program): boolean {
  return program === 'warming' || program === 'unhealthy'
}

export function nodesOf({ nodes }: Case): readonly string[] {
  return Array.from({ length: nodes }, (_, at) => `n${at + 1}`)
}

export function wrapped<T>(items: readonly T[], number: number): T {
  return items[number % items.length]!
}

export function linesOf(given: Case): readonly string[] {
  const services = given.services.map(({ replicas, program, order, parallelism, onFailure, traits }, at) => {
    const size = replicas === 'global' ? replicas : `${replicas} ×`
    return `app_s${at + 1}: ${[`${size} ${program}`, ...traits].join(', ')}; ${order}, ${parallelism} at a time, ${onFailure} on failure`
  })
  const steps = given.steps.map(({ afterMs, action }) => `after ${afterMs / 1000} s: ${textOf(given, action)}`)
  return [
    `${given.nodes} nodes${given.hasLeftovers ? ', the last one with unused volumes' : ''}`,
    ...services,
    ...steps,
  ]
}

export function textOf(given: Case, action: Action): string {
  const service = 'service' in action ? wrapped(servicesOf(given), action.service).name : ''
  const isJob = given.services[0]?.program === 'job'
  const node = 'node' in action ? wrapped(nodesOf(given), action.node) : ''
  switch (action.kind) {
    case 'update':
      return `update ${service} to a new ${isJob ? 'job' : action.program} version`
    case 'rollback':
      return `roll ${service} back`
    case 'scale':
      return `scale ${service} to ${action.replicas}`
    case 'drain':
    case 'activate':
      return `${action.kind} ${node}`
    case 'unlabel':
      return `remove the label of ${node}`
    case 'label':
      return `give ${node} its label`
    case 'rebalance':
      return action.withVolumes ? 'rebalance with volumes' : 'rebalance'
    case 'move':
      return `move volume ${action.replica + 1} of ${service} to ${node}`
    case 'crash':
      return `container ${action.replica + 1} of ${service} crashes`
    case 'docker stop':
      return `docker stop on container ${action.replica + 1} of ${service}`
    case 'kill swarmd':
      return `swarmd of ${node} is dead for ${action.seconds} s`
    case 'split':
      return `the leader and ${node} are cut off from the other nodes for ${action.seconds} s`
    case 'reboot leader':
      return `the leader and n1 have no power for ${action.seconds} s`
    case 'cut':
      return `${node} is cut off for ${action.seconds} s`
    case 'power off':
      return `${node} has no power for ${action.seconds} s`
    case 'cut leader':
      return `the leader is cut off for ${action.seconds} s`
    case 'election':
      return 'a new leader is elected'
  }
}
