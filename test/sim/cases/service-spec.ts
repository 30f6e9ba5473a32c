// What a user writes to get the service of a case.

import type { MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import type { NamedService, Program } from './case.ts'

/** Every node has them at first, and a service with a constraint needs them. */
export const LABELS = { fit: 'yes' } as const

const CHECK = { Healthcheck: { Test: ['CMD', 'check'] } } as const

export function serviceSpec(service: NamedService, port: number): ServiceSpec {
  const { name, owner, shape } = service
  const { replicas, traits, order, parallelism, onFailure } = shape
  const place = replicas === 'global' ? '{{.Node.Hostname}}' : '{{.Task.Slot}}'
  const Mounts: MountSpec[] = []
  if (traits.includes('volume')) Mounts.push({ Type: 'volume', Source: volumeName(name, place), Target: '/data' })
  if (traits.includes('bind')) Mounts.push({ Type: 'bind', Source: `/srv/${name}`, Target: '/files' })
  const PublishMode = traits.includes('host port') ? 'host' : 'ingress'
  const pace = { Order: order, Parallelism: parallelism }
  const spec: ServiceSpec = {
    Name: name,
    Labels: {
      ...(traits.includes('pod') && { 'com.docker.stack.namespace': 'app' }),
      ...(owner && { 'io.swarmctl.network-of': owner }),
    },
    Mode: replicas === 'global' ? { Global: {} } : { Replicated: { Replicas: replicas } },
    TaskTemplate: {
      ContainerSpec: Mounts.length > 0 ? { Mounts } : {},
      ...(traits.includes('constraint') && { Placement: { Constraints: ['node.labels.fit==yes'] } }),
    },
    UpdateConfig: { ...pace, FailureAction: onFailure },
    RollbackConfig: pace,
    ...(!owner && { EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: port, PublishMode }] } }),
  }
  return withProgram(spec, service, shape.program, 0)
}

export function withProgram(
  spec: ServiceSpec,
  { shape }: NamedService,
  program: Program,
  version: number,
): ServiceSpec {
  const { Healthcheck: _, ...container } = spec.TaskTemplate?.ContainerSpec ?? {}
  const isChecked = program === 'peers' || shape.traits.includes('health check')
  const ContainerSpec = { ...container, Image: `${program}:v${version}`, ...(isChecked && CHECK) }
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } }
}

export function programOf(image = ''): Program {
  return image.slice(0, image.indexOf(':')) as Program
}

export function volumeName(service: string, place: string): string {
  return `${service}-${place}`
}
