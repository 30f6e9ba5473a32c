// Decides from a spec whether a replica may keep its host name, as a container of Compose does. Programs such as RabbitMQ file their data
// under that name. Pure.

import { bindSources } from '../mounts/bind-sources.ts'
import { dataMounts, isPerTask, mayBeShared, type SlotSpec } from '../mounts/data-mounts.ts'
import { isSocketMount } from '../mounts/socket-checks.ts'
import { containerLabel } from '../services/container-labels.ts'
import { networkOwnerName } from '../services/service-labels.ts'
import { SERVICE } from '../settings/services.ts'
import { settingValue } from '../settings/setting.ts'
import type { Labels, MountSpec, ServiceSpec } from '../spec.ts'

/** also that of a rootless engine, or of a proxy for the socket */
const SOCKET_PATH = /(^|\/)docker\.sock$/

/** Only the managers know whether the service is stop-first, so they check that too (manager/tasks/kept-hostname.ts). */
export function mayKeepHostname({ Name = '', Labels = {}, TaskTemplate = {}, Mode }: ServiceSpec): boolean {
  if (!asksForKeptHostname(Labels) || !Mode?.Replicated) return false
  const slot = { spec: TaskTemplate, serviceId: '', serviceName: Name, serviceLabels: Labels, slot: 1 }
  return hasData(slot) && hasFreeHostname(slot)
}

/** `up` sets these two labels, and stored services have them too. A deployed project therefore needs no new release. */
export function asksForKeptHostname(labels: Labels = {}): boolean {
  const isOfUp = SERVICE.firstStart.label in labels && SERVICE.imageVolumes.label in labels
  return isOfUp && settingValue(SERVICE.keepHostname, labels)
}

/** False if the name comes from elsewhere, or if the program may give it to an engine as the id of its container. */
export function hasFreeHostname({ spec, serviceLabels }: SlotSpec): boolean {
  const { Hostname, Env = [], Mounts = [] } = spec.ContainerSpec ?? {}
  const isGiven =
    Boolean(Hostname) ||
    networkOwnerName(serviceLabels) !== undefined ||
    serviceLabels[containerLabel('uts')] === 'host' ||
    spec.Networks?.some(({ Target }) => Target === 'host') === true
  return !isGiven && !Mounts.some(isDockerSocket) && !Env.some((entry) => /^DOCKER_HOST=./.test(entry))
}

export function hasData(slot: SlotSpec): boolean {
  return (
    dataMounts(slot).some(({ writes, isBind }) => writes && !isBind) ||
    bindSources(slot).some(({ holdsData }) => holdsData) ||
    (slot.spec.ContainerSpec?.Mounts ?? []).some(isSharedData)
  )
}

function isSharedData({ Type = 'volume', Source, ReadOnly, VolumeOptions }: MountSpec): boolean {
  return Type === 'volume' && !!Source && !isPerTask(Source) && !ReadOnly && mayBeShared(VolumeOptions?.DriverConfig)
}

function isDockerSocket(mount: MountSpec): boolean {
  const { Type, Source = '', Target = '' } = mount
  const isFolderOfSocket = Type === 'bind' && /^(\/var)?\/run\/?$/.test(Source)
  return isSocketMount(mount) || isFolderOfSocket || SOCKET_PATH.test(Source) || SOCKET_PATH.test(Target)
}
