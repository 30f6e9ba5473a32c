// The objects of a large cluster, for reads.ts. Each replica reserves memory and has claimed a volume. Every 19th waits for room, as many
// have crashed, one volume moves, and a stack with a tenth of the services is in the middle of a release. Other stacks have nine services.

import { OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import type { Node, Revision, Service, StoreObject, Task, Volume } from '../../src/api/objects.ts'
import type { ReleaseStep } from '../../src/api/releases/records.ts'
import type { ContainerSpec, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { formatTime, parseTime } from '../../src/lib/time/clock.ts'
import { MAX_CHANGES_PER_ENTRY } from '../../src/manager/store/types.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { aCluster, aNode, aRelease, aService, aTask, statusOf } from '../../test/support/objects.ts'

export interface Shape {
  readonly name: string
  /** the most replicas of a service */
  readonly replicas: number
  readonly container: (service: string) => ContainerSpec
}

export const SHAPES: readonly Shape[] = [
  { name: 'services of 5 replicas', replicas: 5, container: withVolume },
  { name: 'one service', replicas: Infinity, container: (name) => withVolume(`${name}-{{.Task.Slot}}`) },
  { name: 'databases on folders', replicas: 1, container: database },
]

const CREATED_AT = statusOf('new').timestamp
export const NOW_MS: number = parseTime(CREATED_AT) + 600_000
export const RELEASED_STACK = 'stack0'

const [NODES, TROUBLE_EVERY, MEMORY_BYTES] = [100, 19, 2 ** 26]
const meta = { version: 2, createdAt: CREATED_AT, updatedAt: CREATED_AT }

/** @param size the number of replicas, and that of volumes */
export function filledCluster(shape: Shape, size: number): readonly StoreObject[] {
  const replicas = Math.min(shape.replicas, size)
  const services = Array.from({ length: size / replicas }, (_, at) => serviceAt(at, shape, replicas))
  const ofSlots = Array.from({ length: size }, (_, at) => {
    const [service, slot] = [services[Math.floor(at / replicas)]!, (at % replicas) + 1]
    return [volumeAt(at, service, slot), ...tasksAt(at, service, slot)]
  }).flat()
  const running = ofSlots.filter((one) => one.kind === 'task' && one.status.state === 'running')
  const nodes = Array.from({ length: NODES }, (_, at) =>
    nodeAt(at, running.filter(({ nodeId }) => nodeId === `n${at}`).length),
  )
  const released = services.filter(({ spec }) => spec.Labels?.[STACK_LABEL] === RELEASED_STACK)
  const cluster = aCluster({ meta, featureLevel: OLDEST_LEVEL })
  return [cluster, ...nodes, ...services, ...ofSlots, ...releaseOf(released)]
}

function withVolume(Source: string): ContainerSpec {
  return { Image: 'busybox', Mounts: [{ Type: 'volume', Source, Target: '/data' }] }
}

function database(service: string): ContainerSpec {
  const Target = '/var/lib/postgresql/data'
  return { Image: 'postgres:16', Mounts: [{ Type: 'bind', Source: `/srv/${service}`, Target }] }
}

/** Every second node is full. */
function nodeAt(at: number, tasks: number): Node {
  const node = aNode(`n${at}`, { meta, number: at + 1 })
  const Resources = { NanoCPUs: 8e9, MemoryBytes: tasks * MEMORY_BYTES * (1 + (at % 2)) }
  return { ...node, description: { ...node.description, Resources } }
}

function serviceAt(at: number, { container }: Shape, Replicas: number): Service {
  const Name = `s${at}`
  const spec: ServiceSpec = {
    Name,
    Labels: { [STACK_LABEL]: at % 10 === 0 ? RELEASED_STACK : `stack${Math.ceil(at / 10)}` },
    Mode: { Replicated: { Replicas } },
    TaskTemplate: { ContainerSpec: container(Name), Resources: { Reservations: { MemoryBytes: MEMORY_BYTES } } },
  }
  return aService(Name, { meta, spec, specVersion: meta.version })
}

function volumeAt(at: number, { id, spec }: Service, slot: number): Volume {
  const { Type, Source = '' } = spec.TaskTemplate?.ContainerSpec?.Mounts?.[0] ?? {}
  const volume = newVolume(`v${at}`, {
    spec: { Name: Source.replace('{{.Task.Slot}}', `${slot}`), Labels: {} },
    nodeId: `n${at % NODES}`,
    storage: Type === 'bind' ? 'fixed' : 'plain',
    presence: 'present',
    slots: [{ service: id, serviceId: id, slot, since: CREATED_AT }],
  })
  const moves = Type === 'volume' && at === TROUBLE_EVERY
  return { ...volume, meta, move: moves ? { id: 'm', toNodeId: 'n1', cause: 'user', phase: 'stopping' } : undefined }
}

function tasksAt(at: number, { id, spec, specVersion }: Service, slot: number): readonly Task[] {
  const { TaskTemplate = {}, Labels: serviceLabels = {} } = spec
  const createdIndex = Math.floor(at / MAX_CHANGES_PER_ENTRY)
  const task = aTask(`t${at}`, id, { meta, slot, spec: TaskTemplate, specVersion, serviceLabels, createdIndex })
  if (at % TROUBLE_EVERY === 0)
    return [{ ...task, status: statusOf('pending', { error: 'no suitable node', wait: { For: 'node' } }) }]
  const container = { ContainerID: `c${at}` }
  const running = { ...task, nodeId: `n${at % NODES}`, status: statusOf('running', { container }) }
  if (at % TROUBLE_EVERY !== 1) return [running]
  const status = statusOf('failed', { container, error: 'task: non-zero exit (1)' })
  const createdAt = formatTime(NOW_MS - 2_000)
  return [
    { ...running, desiredState: 'shutdown', status },
    { ...running, id: `t${at}b`, meta: { ...meta, createdAt }, origin: { kind: 'restart', predecessorId: task.id } },
  ]
}

function releaseOf(services: readonly Service[]): readonly StoreObject[] {
  const stack = RELEASED_STACK
  const revisions = services.map(
    ({ id, spec }): Revision => ({ kind: 'revision', id: `r${id}`, meta, stack, spec, registryAuth: '' }),
  )
  const steps = services.map(({ id }): ReleaseStep => ({ service: id, action: 'create', state: 'applied' }))
  const revisionIds = revisions.map(({ id }) => id)
  return [...revisions, aRelease(stack, 1, { meta, state: 'running', steps, revisionIds, timeoutMs: 3_600_000 })]
}
