// Converts the networks, volumes, secrets and configs of a checked file to the model.

import { bool, compact, dictionary, extensions, given, itemsIn, mapIn, text } from './fields.ts'
import type { Lookup } from './interpolate.ts'
import type { FileObjectModel, NetworkModel, VolumeModel } from './model.ts'
import { ComposeError, type Entry, type MapNode, place } from './node.ts'
import type { StackSize } from './stack-size.ts'

export interface LoadOptions {
  readonly lookup: Lookup
  readonly warn: (message: string) => void
  readonly size: StackSize
  /** See LoadSettings. */
  readonly isProject: boolean
  /** See LoadSettings. */
  readonly skipsEnvFiles: boolean
}

interface External {
  readonly external: boolean
  /** The object's name in the cluster, if the file sets it. Otherwise that name is made of the stack's name and the object's key. */
  readonly name: string | undefined
}

type Kind = 'network' | 'volume' | 'secret' | 'config'

function external(kind: Kind, key: string, entry: Entry, warn: (message: string) => void): External {
  const node = given(entry.node, 'external')
  const name = text(entry.node, 'name')
  if (node?.kind === 'map') {
    const inner = text(node, 'name')
    if (inner && name && inner !== name) {
      throw new ComposeError(
        node.at,
        `${kind} ${key}: ${kind}.external.name and ${kind}.name conflict; only use ${kind}.name`,
      )
    }
    if (inner) warn(`${place(node.at)}: ${kind} ${key}: ${kind}.external.name is deprecated in favor of ${kind}.name`)
    return { external: true, name: inner || name || key }
  }
  const isExternal = node?.kind === 'scalar' && node.value === true
  return { external: isExternal, name: isExternal ? name || key : name }
}

export function loadNetwork(key: string, entry: Entry, { warn }: LoadOptions): NetworkModel {
  const map = mapOf(entry)
  const ipam = mapIn(map, 'ipam')
  return compact<NetworkModel>({
    ...external('network', key, entry, warn),
    driver: text(map, 'driver'),
    driver_opts: dictionary(map, 'driver_opts'),
    ipam:
      ipam &&
      compact({
        driver: text(ipam, 'driver'),
        config: itemsIn(ipam, 'config')?.map((pool) =>
          compact({
            subnet: text(pool, 'subnet'),
            ip_range: text(pool, 'ip_range'),
            gateway: text(pool, 'gateway'),
            aux_addresses: dictionary(pool, 'aux_addresses'),
          }),
        ),
        options: dictionary(ipam, 'options'),
      }),
    internal: bool(map, 'internal'),
    attachable: bool(map, 'attachable'),
    enable_ipv4: bool(map, 'enable_ipv4'),
    enable_ipv6: bool(map, 'enable_ipv6'),
    labels: dictionary(map, 'labels'),
    extensions: extensions(map),
    at: entry.keyAt,
  })
}

export function loadVolume(key: string, entry: Entry, { warn }: LoadOptions): VolumeModel {
  const map = mapOf(entry)
  const where = external('volume', key, entry, warn)
  const volume = compact<VolumeModel>({
    ...where,
    driver: text(map, 'driver'),
    driver_opts: dictionary(map, 'driver_opts'),
    labels: dictionary(map, 'labels'),
    extensions: extensions(map),
    at: entry.keyAt,
  })
  const clash = [
    volume.driver ? 'driver' : '',
    volume.driver_opts?.size ? 'driver_opts' : '',
    volume.labels?.size ? 'labels' : '',
  ].find((name) => name !== '')
  if (volume.external && clash !== undefined) {
    throw new ComposeError(
      given(map, clash)?.at ?? entry.keyAt,
      `conflicting parameters "external" and "${clash}" specified for volume "${key}"`,
    )
  }
  return volume
}

/** @throws {ComposeError} if the contents have two sources, or if those of a stack come from a variable that is not set */
export function loadFileObject(
  kind: 'secret' | 'config',
  key: string,
  entry: Entry,
  { lookup, warn, isProject }: LoadOptions,
): FileObjectModel {
  const map = mapOf(entry)
  const where = external(kind, key, entry, warn)
  const driver = text(map, 'driver')
  const file = text(map, 'file')
  if (!where.external && driver && file) {
    throw new ComposeError(
      entry.keyAt,
      `${kind} ${key}: ${kind}.driver and ${kind}.file conflict; only use ${kind}.driver`,
    )
  }
  const sources = ['file', 'environment', 'content'].filter((source) => given(map, source) !== undefined)
  if (sources.length > 1) {
    const [first, second] = sources
    throw new ComposeError(
      given(map, second!)!.at,
      `${kind} ${key}: ${kind}.${first} and ${kind}.${second} conflict; only use one of them`,
    )
  }
  const variable = text(map, 'environment')
  const content = text(map, 'content')
  const value = variable === undefined ? content : lookup(variable)
  const fault =
    variable !== undefined && value === undefined && !where.external
      ? new ComposeError(
          given(map, 'environment')!.at,
          `${kind} ${key}: the environment variable ${JSON.stringify(variable)} is not set`,
        )
      : undefined
  if (fault && !isProject) throw fault
  const isFromFile = !where.external && !driver && variable === undefined && content === undefined
  if (isFromFile && !file) {
    throw new ComposeError(entry.keyAt, `${kind} ${key}: no content: it needs ${wanted(kind)}`)
  }
  return compact<FileObjectModel>({
    ...where,
    file,
    environment: variable,
    content,
    value,
    fault,
    labels: dictionary(map, 'labels'),
    driver,
    driver_opts: dictionary(map, 'driver_opts'),
    template_driver: text(map, 'template_driver'),
    extensions: extensions(map),
    at: given(map, 'file')?.at ?? entry.keyAt,
  })
}

const wanted = (kind: 'secret' | 'config') =>
  kind === 'secret' ? 'file, environment, driver or external: true' : 'file, environment, content or external: true'

const mapOf = (entry: Entry): MapNode | undefined => (entry.node.kind === 'map' ? entry.node : undefined)
