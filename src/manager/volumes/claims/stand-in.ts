// Decides which replica the job of a `pre_start` step or a one-off command stands in for, and what it takes from that service. Its task has
// that replica's volumes, but no ports, routes or aliases, so that it gets no traffic.

import type { StandsFor } from '../../../api/hooks/step-job.ts'
import type { Service } from '../../../api/objects.ts'
import { SETTING_PREFIX } from '../../../api/settings/setting.ts'
import type { ContainerSpec, Labels, MountSpec, ServiceSpec, TaskSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { StoreView } from '../../store/types.ts'
import { serviceKind } from '../../tasks/service-settings.ts'
import { isLive } from '../../tasks/slots.ts'
import { slotsWithData } from './seniority.ts'

/** The labels that the job keeps: those about its container, node and data. Other programs' labels could route traffic to it. */
const KEPT_SETTING =
  /^io\.swarmctl\.(container\.(?!privileged$|mac-address$)|docker-socket\.|pull-policy$|network-of$|project-node(-id)?$|binds$|volumes\.wait$)/

export const STAND_IN_MODE: Pick<ServiceSpec, 'Mode' | 'EndpointSpec'> = {
  Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } },
  EndpointSpec: { Mode: 'dnsrr' },
}

/**
 * @param current the stored service; undefined if it does not exist yet
 * @param serviceId see `StandsFor.serviceId`
 */
export function replicaOf(
  view: StoreView,
  spec: ServiceSpec,
  current: Service | undefined,
  serviceId: string,
): StandsFor {
  return {
    serviceId,
    serviceName: spec.Name ?? '',
    serviceLabels: labelsWhere(spec, (label) => !label.startsWith(SETTING_PREFIX)),
    slot: serviceKind(spec) === 'replicated' ? firstReplica(view, current) : 0,
  }
}

export function standInLabels(spec: ServiceSpec, alsoKept: readonly string[] = []): Labels {
  return labelsWhere(spec, (label) => KEPT_SETTING.test(label) || alsoKept.includes(label))
}

/**
 * The job's task spec. It reserves no resources, because the service's running task may have reserved all that the node with the data has.
 * @param task the service's task spec
 */
export function standInTask(task: TaskSpec, given: ContainerSpec, stack: string | undefined): TaskSpec {
  const { Hostname: _announced, Mounts, ...container } = given
  const { Reservations: _reserved, ...resources } = task.Resources ?? {}
  const { Constraints, Platforms } = task.Placement ?? {}
  const hasSameImage = given.Image === task.ContainerSpec?.Image
  return {
    ContainerSpec: {
      ...container,
      Labels: stack === undefined ? {} : { [STACK_LABEL]: stack },
      ...(Mounts && { Mounts: Mounts.map(jobMount) }),
    },
    Resources: resources,
    RestartPolicy: { Condition: 'none' },
    Placement: { ...(Constraints && { Constraints }), ...(Platforms && hasSameImage && { Platforms }) },
    ...(task.Networks && {
      Networks: task.Networks.map(({ Aliases: _aliases, Addresses: _addresses, ...network }) => network),
    }),
    ...(task.LogDriver && { LogDriver: task.LogDriver }),
  }
}

/** The slot whose volumes the job uses: that of the replica with the oldest data, which a scale-down removes last. */
function firstReplica(view: StoreView, service: Service | undefined): number {
  if (!service) return 1
  const filled = new Set(view.tasksOfService(service.id).flatMap((task) => (isLive(task) ? task.slot : [])))
  const senior = slotsWithData(view, service)
  const [lowest] = [...filled].sort((a, b) => a - b)
  return senior.find((slot) => filled.has(slot)) ?? lowest ?? senior[0] ?? 1
}

/** A volume named after the task becomes anonymous, because nobody would ever use or remove one named after the job's task. */
function jobMount(mount: MountSpec): MountSpec {
  const { Source = '', ...anonymous } = mount
  return mount.Type === 'volume' && /\{\{.*\.Task\.(ID|Name)\b/.test(Source) ? anonymous : mount
}

function labelsWhere({ Labels = {} }: ServiceSpec, isKept: (label: string) => boolean): Labels {
  return Object.fromEntries(Object.entries(Labels).filter(([label]) => isKept(label)))
}
