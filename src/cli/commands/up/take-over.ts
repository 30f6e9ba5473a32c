// Turns the origins of a project's volumes into lines of the plan, refusals, and data to copy.

import type { PathContentsJson } from '../../../api/volumes/json.ts'
import { isAnonymousName } from '../../../api/volumes/project-names.ts'
import { listedReference } from '../../../api/volumes/references.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { bytesSize } from '../../../lib/go-text/units.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import { PROGRAM } from '../../line/program.ts'
import { passArchive } from '../stack/data-archive.ts'
import type { DataSource } from '../stack/fill-volumes.ts'
import { volumePath } from '../volume/transfers.ts'
import { type Installation, placeText } from './installation.ts'
import { localSizes, writeLocalVolume } from './local-engine.ts'
import type { Original, VolumeOrigin } from './volume-origins.ts'

export type SizeOf = (original: Original) => number

export function sizeText(sizeBytes: number): string {
  return sizeBytes < 0 ? 'size unknown' : sizeBytes === 0 ? 'empty' : bytesSize(sizeBytes)
}

export function originalsOf(origins: readonly VolumeOrigin[]): readonly Original[] {
  return origins.flatMap((origin) => ('original' in origin ? (origin.original ?? []) : []))
}

/** Where an original lies on its node's disk. */
export function directoryOf({ container, name, node }: Original): string | undefined {
  return node === '' ? undefined : container?.mounts.find(({ Name }) => Name === name)?.Source
}

export async function sizesOf(
  context: Context,
  { local }: Installation,
  originals: readonly Original[],
  contents: readonly PathContentsJson[],
): Promise<SizeOf> {
  const own = local && originals.some(({ node }) => node === '') ? await localSizes(context, local) : undefined
  return (original) => {
    const found = contents.find(({ Node, Path }) => Node === original.node && Path === directoryOf(original))
    return (original.node === '' ? own?.get(original.name) : found?.SizeBytes) ?? -1
  }
}

function originalText(original: Original): string {
  const { name, container } = original
  const what = isAnonymousName(name) ? `an anonymous volume of ${container?.name}` : `the volume ${name}`
  return `${printable(what)} on ${placeText(original)}`
}

export function originsText(origins: readonly VolumeOrigin[], sizeOf: SizeOf): string {
  const lines = origins.flatMap((origin): readonly string[] => {
    const { name } = origin
    if (origin.kind === 'in place') {
      const sizes = origin.records.map(({ Node, SizeBytes }) => `${printable(Node)} (${sizeText(SizeBytes)})`)
      return [`Volume ${name} is used where it is: on ${(sizes.length > 0 ? sizes : origin.nodes).join(', ')}`]
    }
    if (origin.kind !== 'copy') return []
    const replaced = origin.replaces ? '; its present data is kept in another volume' : ''
    return [
      `Volume ${name} is copied from ${originalText(origin.original)} (${sizeText(sizeOf(origin.original))})${replaced}`,
    ]
  })
  const empty = origins.flatMap(({ kind, name }) => (kind === 'empty' || kind === 'offered' ? name : [])).sort()
  if (empty.length > 0) lines.push(`These volumes are new, and start empty: ${empty.join(', ')}`)
  return lines.length === 0 ? '' : `${lines.join('\n')}\n\n`
}

export function originWarnings(origins: readonly VolumeOrigin[], sizeOf: SizeOf, nodeCount: number): readonly string[] {
  return origins.flatMap((origin) => {
    if (origin.kind === 'offered' && sizeOf(origin.original) !== 0)
      return `${origin.name} starts empty, although Compose has data in ${originalText(origin.original)} (${sizeText(sizeOf(origin.original))}). To copy that data to the cluster, add --take-volumes`
    if (origin.kind === 'in place' && origin.unsure)
      return `${origin.name} keeps the cluster's data. If ${originalText(origin.unsure)} is newer, add --take-volumes`
    if (origin.kind !== 'in place' || origin.records.length > 0 || origin.nodes.length >= nodeCount) return []
    return `volume ${origin.name} exists only on ${origin.nodes.join(', ')}, and a task on another node gets a new, empty one: create it there too, or give its service a placement constraint`
  })
}

/** @param isNew whether the stack has no service yet, and every node has listed its volumes */
export function originRefusals(
  origins: readonly VolumeOrigin[],
  isNew: boolean,
  used: readonly string[],
): readonly string[] {
  return origins.flatMap((origin) => {
    const { name } = origin
    if (origin.kind === 'missing' && isNew)
      return origin.original
        ? `external volume ${quote(name)} is on no node. To copy it from this machine's engine, add --take-volumes`
        : `external volume ${quote(name)} not found on any node: create it with \`docker volume create\` there, or remove \`external\``
    if (origin.kind === 'rivals' && !used.includes(name))
      return [
        `The volume ${name} is on ${origin.ofCluster.Node}, but Compose has another one of that name on ${origin.ofCompose.Node}.`,
        `To continue with Compose's data, run: ${PROGRAM} volume use ${listedReference(origin.ofCompose)}`,
        `To continue with the cluster's data, add: --use-volume ${name}`,
      ].join('\n')
    if (origin.kind !== 'outdated' || used.includes(name)) return []
    return [
      `Compose ${origin.original.container ? 'has' : 'may have'} run on ${originalText(origin.original)} since that was copied to the volume ${name}.`,
      "To copy it again, and keep the volume's present data in another volume, add: --take-volumes",
      `To continue with the volume as it is, add: --use-volume ${name}`,
    ].join('\n')
  })
}

export function copySource(context: Context, { local }: Installation, volume: string, original: Original): DataSource {
  const { name, node } = original
  return {
    volume,
    origin: originalText(original),
    hasData: true,
    labels: {},
    seen: seenOriginal(context, original),
    check: () => {},
    write: async (output, signal) => {
      if (node === '' && local) return await writeLocalVolume(local, name, output, signal)
      const path = `${volumePath(`${node}/${name}`)}/archive`
      await passArchive(await (await context.client()).stream('GET', path, { signal, lasts: 'long' }), name, output)
    },
  }
}

/** The time comes from the original's engine, if that reports one. The id is that of the original's container. */
export function seenOriginal({ clock }: Context, { name, container }: Original): DataSource['seen'] {
  return {
    Path: name,
    FolderID: container?.id ?? '',
    SeenAt: formatTime(container ? container.endedMs + 1 : clock.wallMs()),
  }
}
