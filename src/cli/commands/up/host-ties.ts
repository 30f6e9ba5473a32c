// Finds the host resources that tie a service to the machine that it runs on. Pure.

import { isSystemPath } from '../../../api/mounts/bind-sources.ts'
import { isSocketMount } from '../../../api/mounts/socket-checks.ts'
import { containerLabel } from '../../../api/services/container-labels.ts'
import { networkOwnerName } from '../../../api/services/service-labels.ts'
import type { ServiceSpec } from '../../../api/spec.ts'

export interface HostTie {
  /** completes "the service uses …" */
  readonly what: string
  /** True if the tie is common and other warnings cover it. It is then reported only if Compose ran the service on a node. */
  readonly isCommon?: boolean
}

const SAME_EVERYWHERE = /^\/(etc\/(localtime|timezone|ssl\/certs)|usr\/share\/zoneinfo|dev\/(null|zero|u?random))(\/|$)/
const OF_HARDWARE = ['devices', 'device-requests', 'device-cgroup-rules', 'blkio', 'runtime']
const NAMESPACES = ['pid', 'ipc', 'uts', 'cgroup']

/** @param all the project's services; those that share this one's network namespace run on its node, so their ties count too */
export function hostTies(spec: ServiceSpec, all: readonly ServiceSpec[]): readonly HostTie[] {
  if (spec.Mode?.Global || spec.Mode?.GlobalJob) return []
  const joiners = all.filter(({ Labels }) => networkOwnerName(Labels) === spec.Name)
  return [spec, ...joiners].flatMap(ownTies)
}

function ownTies({ Labels = {}, TaskTemplate: task, EndpointSpec }: ServiceSpec): readonly HostTie[] {
  const { Hosts = [], Mounts = [] } = task?.ContainerSpec ?? {}
  const option = (name: string): string | undefined => Labels[containerLabel(name)]
  const named = [
    ...OF_HARDWARE.flatMap((name) => (option(name) ? (name === 'devices' ? `the devices ${option(name)}` : name) : [])),
    ...NAMESPACES.flatMap((name) => (option(name) === 'host' ? `the host's ${name} namespace` : [])),
    ...(option('privileged') === 'true' ? ['privileged mode'] : []),
    ...(Hosts.some((line) => line.startsWith('host-gateway ')) ? ['host-gateway'] : []),
    ...(task?.Networks?.some(({ Target }) => Target === 'host') ? ["the host's network"] : []),
  ]
  const hasHostPort = EndpointSpec?.Ports?.some(({ PublishMode }) => PublishMode === 'host')
  // A folder that the service writes to keeps it on its node already.
  const binds = Mounts.flatMap((mount): readonly HostTie[] => {
    const { Type, Source = '', ReadOnly } = mount
    if (Type !== 'bind' || SAME_EVERYWHERE.test(Source) || !(ReadOnly || isSystemPath(Source))) return []
    return [{ what: `the host's ${Source}`, isCommon: isSocketMount(mount) || !isSystemPath(Source) }]
  })
  return [
    ...named.map((what) => ({ what })),
    ...binds,
    ...(hasHostPort ? [{ what: 'a port of the host', isCommon: true }] : []),
  ]
}
