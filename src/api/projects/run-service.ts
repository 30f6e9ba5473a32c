// The temporary service of `compose run`. It belongs to its stack, but to no version of that stack.

import { SERVICE } from '../settings/services.ts'
import type { ServiceSpec } from '../spec.ts'

const ROOM_FOR_NAME = 53
const ID_CHARACTERS = 5
const NAME = new RegExp(`-run-[a-z0-9]{${ID_CHARACTERS}}$`)

export function runServiceName(service: string, id: string): string {
  return `${service.slice(0, ROOM_FOR_NAME)}-run-${id.slice(0, ID_CHARACTERS)}`
}

export function isRunServiceOf(name: string, service: string): boolean {
  return name === runServiceName(service, name.slice(-ID_CHARACTERS))
}

/** The name of the service that a temporary one stands for. A long name stays truncated. */
export function ownerOfRunService(name: string): string {
  return name.replace(NAME, '')
}

/** Decides by the shape of the spec, because stored services and releases have no label for it. */
export function isRunService({ Name = '', Labels, Mode, EndpointSpec }: ServiceSpec): boolean {
  return (
    Mode?.Replicated?.Replicas === 0 &&
    EndpointSpec?.Mode === 'dnsrr' &&
    Labels?.[SERVICE.imageVolumes.label] === 'drop' &&
    NAME.test(Name)
  )
}
