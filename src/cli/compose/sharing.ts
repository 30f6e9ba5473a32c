// Applies `network_mode: service:X` and `volumes_from`, which only `up` accepts.

import { quote } from '../../lib/go-text/fmt.ts'
import { didYouMean } from '../../lib/text/suggest.ts'
import type { ComposeModel, DependencyModel, ServiceModel, VolumeMountModel } from './model.ts'
import { ComposeError } from './node.ts'

type Services = ComposeModel['services']

interface VolumeSource {
  /** the key of the service whose mounts are taken */
  readonly service: string
  readonly isReadOnly: boolean
}

/** The keys that set up a network namespace, and so belong to its owner. The engine refuses them too. */
const OWNERS_KEYS = ['networks', 'ports', 'hostname', 'dns', 'extra_hosts', 'mac_address'] as const

/**
 * Sets `joins`, and gives each service the mounts of its `volumes_from`. Anonymous volumes must have names by now, or they are not shared.
 * @throws {ComposeError}
 */
export function withSharing(model: ComposeModel): ComposeModel {
  const { services } = model
  const mounts = new Map<string, readonly VolumeMountModel[]>()
  const shared = [...services].map(([key, service]): [string, ServiceModel] => [
    key,
    { ...service, ...sharedNetwork(services, key), ...sharedVolumes(services, key, mounts) },
  ])
  return { ...model, services: new Map(shared) }
}

/** Reads the service's `volumes_from`. @throws {ComposeError} */
function volumeSources(services: Services, key: string): readonly VolumeSource[] {
  return (services.get(key)?.volumes_from ?? []).map((text) => {
    const [, container, name, mode] = /^(container:)?([^:]+)(?::(ro|rw))?$/.exec(text) ?? []
    if (name === undefined)
      throw refusal(services, key, 'volumes_from', `${quote(text)} is invalid: write SERVICE, SERVICE:ro or SERVICE:rw`)
    const service = find(services, key, 'volumes_from', name, container !== undefined)
    return { service, isReadOnly: mode === 'ro' }
  })
}

function sharedNetwork(services: Services, key: string): Partial<ServiceModel> {
  const chain = [key]
  for (let next = networkSource(services, key); next !== undefined; next = networkSource(services, next)) {
    if (chain.includes(next)) throw circle(services, 'network_mode', [...chain, next])
    chain.push(next)
  }
  const owner = chain.at(-1)!
  if (owner === key) return {}
  const own = OWNERS_KEYS.find((name) => isSet(services.get(key)![name]))
  if (own) throw refusal(services, key, own, `it shares the network of ${owner}: move this key to ${owner}`)
  return { joins: owner, ...(services.get(owner)!.network_mode === 'host' && { network_mode: 'host' }) }
}

function networkSource(services: Services, key: string): string | undefined {
  const [, kind, name] = /^(service|container):(.*)$/.exec(services.get(key)!.network_mode ?? '') ?? []
  return name === undefined ? undefined : find(services, key, 'network_mode', name, kind === 'container')
}

function isSet(value: ServiceModel[(typeof OWNERS_KEYS)[number]]): boolean {
  return value !== undefined && (typeof value === 'string' || 'length' in value ? value.length : value.size) > 0
}

function sharedVolumes(
  services: Services,
  key: string,
  known: Map<string, readonly VolumeMountModel[]>,
): Partial<ServiceModel> {
  const sources = volumeSources(services, key)
  if (sources.length === 0) return {}
  const { at, depends_on: own = [] } = services.get(key)!
  // As in Compose, the source starts first, so that its image fills a new volume.
  const started: DependencyModel = { condition: 'service_started', required: true, at }
  const implied = sources.map(({ service }) => [service, started] as const)
  return { volumes: allMounts(services, [key], known), depends_on: new Map([...implied, ...own]) }
}

/** The mounts of the last service of `chain`. As in the engine, a later source overrides an earlier one, and the service's own mounts all. */
function allMounts(
  services: Services,
  chain: readonly string[],
  known: Map<string, readonly VolumeMountModel[]>,
): readonly VolumeMountModel[] {
  const key = chain.at(-1)!
  const found = known.get(key)
  if (found) return found
  const taken = volumeSources(services, key).flatMap(({ service, isReadOnly }) => {
    if (chain.includes(service)) throw circle(services, 'volumes_from', [...chain, service])
    const { keyAt } = services.get(service)!
    if (!keyAt.has('volumes') && !keyAt.has('volumes_from')) {
      const reason = `${service} has no volumes in this file, and those of its image cannot be shared: list their paths under its \`volumes\``
      throw refusal(services, key, 'volumes_from', reason)
    }
    return allMounts(services, [...chain, service], known)
      .filter(({ type }) => type !== 'tmpfs')
      .map((mount) => borrowed(mount, isReadOnly))
  })
  const all = [...taken, ...(services.get(key)!.volumes ?? [])]
  const mounts = [...new Map(all.map((mount) => [mount.target?.replace(/\/+$/, ''), mount])).values()]
  known.set(key, mounts)
  return mounts
}

function borrowed(mount: VolumeMountModel, isReadOnly: boolean): VolumeMountModel {
  return {
    ...mount,
    ...(isReadOnly && { read_only: true }),
    ...(mount.type === 'volume' && { volume: { ...mount.volume, nocopy: true } }),
  }
}

/** The key of the service with this name, or with this `container_name`. */
function find(services: Services, key: string, field: string, name: string, isContainer: boolean): string {
  const found = [...services].find(([other, service]) => name === (isContainer ? service.container_name : other))
  if (found) return found[0]
  const reason = isContainer
    ? `no service of the project has the container_name ${quote(name)}: name one of its services`
    : `the project has no service ${quote(name)}${didYouMean(name, services.keys())}: add it, or enable its profile`
  throw refusal(services, key, field, reason)
}

function circle(services: Services, field: string, chain: readonly string[]): ComposeError {
  return refusal(services, chain[0]!, field, `${chain.join(' -> ')} is a circle: remove the key from one of them`)
}

function refusal(services: Services, key: string, field: string, reason: string): ComposeError {
  const { keyAt, at } = services.get(key)!
  return new ComposeError(keyAt.get(field) ?? at, `service ${key}: ${field}: ${reason}`)
}
