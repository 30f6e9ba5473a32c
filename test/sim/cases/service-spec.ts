// What a user writes to get the service of a case.

import type { MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import { has, isCheckedEarly, MAX_ATTEMPTS, type NamedService, type Program } from './case.ts'

/** Every node has them at first, and a service with a constraint needs them. */
export const LABELS = { fit: 'yes' } as const

export const NODE_SIZE = { NanoCPUs: 3e9, MemoryBytes: 3e9 } as const
/** the overlay over which clients reach a service that has no port in the routing mesh */
export const NETWORK = 'net'

/** All nodes meet all but the first for good. */
const CONSTRAINTS = ['node.labels.fit==yes', 'node.role==worker', 'engine.labels.disk!=slow', 'node.ip!=192.0.2.0/24']
const CHECK = { Healthcheck: { Test: ['CMD', 'check'] } } as const
const LONG_GRACE = { StopGracePeriod: 600e9 } as const

export function serviceSpec(service: NamedService, number: number): ServiceSpec {
  const { name, owner, shape } = service
  const { replicas, traits, order, parallelism, onFailure } = shape
  const place = replicas === 'global' ? '{{.Node.Hostname}}' : '{{.Task.Slot}}'
  const Mounts: MountSpec[] = []
  if (traits.includes('volume')) Mounts.push({ Type: 'volume', Source: volumeName(name, place), Target: '/data' })
  if (traits.includes('bind')) Mounts.push({ Type: 'bind', Source: folderOf(name), Target: '/files' })
  if (traits.includes('uploads')) Mounts.push({ Type: 'volume', Source: 'uploads', Target: '/uploads' })
  const PublishMode = traits.includes('host port') ? 'host' : 'ingress'
  const pace = { Order: order, Parallelism: parallelism }
  // Each service reserves something else, so that its room does not depend on the other one.
  const Reservations = number === 0 ? { MemoryBytes: 2e9 } : { NanoCPUs: 2e9 }
  const publishes = !owner && !has(service, 'no port') && shape.program !== 'job'
  const spec: ServiceSpec = {
    Name: name,
    Labels: {
      ...(traits.includes('pod') && { 'com.docker.stack.namespace': 'app' }),
      ...(owner && { 'io.swarmctl.network-of': owner }),
    },
    Mode: modeOf(service),
    TaskTemplate: {
      ContainerSpec: Mounts.length > 0 ? { Mounts } : {},
      ...(has(service, 'no port', 'host port') && { Networks: [{ Target: NETWORK }] }),
      ...(has(service, 'reservation') && { Resources: { Reservations } }),
      ...(has(service, 'restart limit') && { RestartPolicy: { MaxAttempts: MAX_ATTEMPTS } }),
      ...(traits.includes('constraint') && { Placement: { Constraints: CONSTRAINTS } }),
    },
    ...(shape.program !== 'job' && { UpdateConfig: { ...pace, FailureAction: onFailure }, RollbackConfig: pace }),
    ...(publishes && {
      EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8_000 + number, PublishMode }] },
    }),
  }
  return withProgram(spec, service, shape.program, 0)
}

function modeOf({ shape: { program, replicas, parallelism } }: NamedService): NonNullable<ServiceSpec['Mode']> {
  if (program !== 'job') return replicas === 'global' ? { Global: {} } : { Replicated: { Replicas: replicas } }
  if (replicas === 'global') return { GlobalJob: {} }
  return { ReplicatedJob: { MaxConcurrent: parallelism, TotalCompletions: replicas } }
}

export function withProgram(
  spec: ServiceSpec,
  { shape }: NamedService,
  program: Program,
  version: number,
): ServiceSpec {
  const { Healthcheck: _check, StopGracePeriod: _grace, ...container } = spec.TaskTemplate?.ContainerSpec ?? {}
  const isChecked = program === 'peers' || isCheckedEarly(program) || shape.traits.includes('health check')
  const ContainerSpec = {
    ...container,
    Image: `${program}:v${version}`,
    ...(isChecked && CHECK),
    ...(program === 'finishing' && LONG_GRACE),
  }
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } }
}

export function programOf(image = ''): Program {
  return image.slice(0, image.indexOf(':')) as Program
}

export function folderOf(service: string): string {
  return `/srv/${service}`
}

export function volumeName(service: string, place: string): string {
  return `${service}-${place}`
}
