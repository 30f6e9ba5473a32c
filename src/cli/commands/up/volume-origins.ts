// Decides where the named and anonymous volumes of a project's new services get their data. Pure.

import { resolve } from 'node:path/posix'
import { storageOf } from '../../../api/mounts/data-mounts.ts'
import type { MountSpec, ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { firstVolumeName, isAnonymousName } from '../../../api/volumes/project-names.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { scopedName } from '../../compose/names.ts'
import type { DataChange } from './data-switches.ts'
import type { EngineVolume } from './engine-volumes.ts'
import type { ComposeContainer, Installation } from './installation.ts'

/** A volume of Compose that is not the cluster's volume itself. */
export interface Original extends EngineVolume {
  readonly container: ComposeContainer | undefined
}

export type VolumeOrigin = { readonly name: string } & (
  | { readonly kind: 'empty' }
  /** It is external, and no node has it. */
  | { readonly kind: 'missing'; readonly original: Original | undefined }
  /** `unsure` is a volume of that name on this machine's engine, which may be newer. */
  | {
      readonly kind: 'in place'
      readonly records: readonly VolumeJson[]
      readonly nodes: readonly string[]
      readonly unsure?: Original | undefined
    }
  /** `replaces` is the cluster's volume, if it has one. */
  | { readonly kind: 'copy'; readonly original: Original; readonly replaces?: VolumeJson }
  /** The original is on this machine's engine, and the user has not asked for it. */
  | { readonly kind: 'offered'; readonly original: Original }
  /** Compose has used the volume on its node, while the cluster has a volume of the same name on another node. */
  | { readonly kind: 'rivals'; readonly ofCompose: VolumeJson; readonly ofCluster: VolumeJson }
  /** Compose has used the original since it was copied, or may have, because its container was removed. */
  | { readonly kind: 'outdated'; readonly original: Original; readonly record: VolumeJson }
)

/** @param takes whether the user has asked for Compose's volumes */
export function volumeOrigins(change: DataChange, installation: Installation, takes: boolean): readonly VolumeOrigin[] {
  const { stack, paths, wanted, current } = change
  const seen = new Set([
    ...current.flatMap(volumeMounts).map(({ Source = '' }) => firstVolumeName(Source)),
    ...paths.flatMap(({ volume }) => (volume ? scopedName(stack, volume.name) : [])),
  ])
  return wanted.flatMap((spec) =>
    volumeMounts(spec).flatMap((mount) => {
      const name = firstVolumeName(mount.Source ?? '')
      if (seen.has(name) || name.includes('{{')) return []
      seen.add(name)
      return originOf(change, installation, { name, mount, service: spec.Name ?? '', takes })
    }),
  )
}

/** The data of a volume with a driver or options lies elsewhere. */
export function volumeMounts({ TaskTemplate }: ServiceSpec): readonly MountSpec[] {
  return (TaskTemplate?.ContainerSpec?.Mounts ?? []).filter(
    ({ Type = 'volume', Source, VolumeOptions }) =>
      Type === 'volume' && Source && storageOf(VolumeOptions?.DriverConfig) === 'plain',
  )
}

interface Wanted {
  readonly name: string
  readonly mount: MountSpec
  readonly service: string
  readonly takes: boolean
}

function originOf({ volumes, current }: DataChange, installation: Installation, wanted: Wanted): VolumeOrigin {
  const { name, mount, service, takes } = wanted
  const records = volumes.filter(({ Name }) => Name === name)
  const nodes = installation.volumes.flatMap((one) => (one.name === name && one.node !== '' ? one.node : []))
  // Ignore Compose's container if the service is already deployed in the cluster.
  const original = current.some(({ Name }) => Name === service) ? undefined : originalOf(installation, wanted)
  const [record] = records
  if (record && original) {
    const { Path, SeenAt = '', FolderID: seenId = '' } = record.Source ?? {}
    const { container } = original
    // Whether Compose has run since the copy; undefined if there was no container then and there is none now.
    const hasRun = container ? container.endedMs > parseTime(SeenAt) : seenId !== '' || undefined
    const wasCopied = Path === original.name
    if (takes && (!wasCopied || hasRun !== false)) return { name, kind: 'copy', original, replaces: record }
    if (wasCopied && hasRun) return { name, kind: 'outdated', original, record }
  }
  const home = installation.containers.find((one) => one.mounts.some(({ Name }) => Name === name))?.node
  const ofCompose = records.find(({ Node, SizeBytes, Slots }) => Node === home && SizeBytes !== 0 && Slots.length === 0)
  const ofCluster = records.find(({ Slots }) => Slots.length > 0)
  if (ofCompose && ofCluster) return { name, kind: 'rivals', ofCompose, ofCluster }
  if (record) return { name, kind: 'in place', records, nodes, unsure: original?.container ? undefined : original }
  if (original && (original.node !== '' || takes)) return { name, kind: 'copy', original }
  const isExternal = mount.VolumeOptions?.Labels?.[STACK_LABEL] === undefined
  if (isExternal)
    return nodes.length > 0 ? { name, kind: 'in place', records, nodes } : { name, kind: 'missing', original }
  if (original) return { name, kind: 'offered', original }
  const hasOptions = installation.volumes.some((one) => one.name === name && one.node !== '' && one.hasOptions)
  return hasOptions ? { name, kind: 'in place', records, nodes } : { name, kind: 'empty' }
}

function originalOf({ containers, volumes }: Installation, { name, mount, service }: Wanted): Original | undefined {
  const container = containers.find((one) => one.service === service)
  const isThere = ({ Destination }: ComposeContainer['mounts'][number]): boolean =>
    resolve('/', Destination) === resolve('/', mount.Target ?? '')
  const used = container?.mounts.find(isThere)?.Name
  if (container && container.node !== '' && used === name) return undefined
  // Like Compose, do not carry over a named volume that the file no longer mounts.
  const isOwn = used !== undefined && (used === name || (isAnonymousName(used) && mount.Source !== name))
  const { node, name: source } = container && isOwn ? { node: container.node, name: used } : { node: '', name }
  const found = volumes.find((one) => one.name === source && one.node === node && !one.hasOptions)
  return found && { ...found, container: isOwn ? container : undefined }
}
