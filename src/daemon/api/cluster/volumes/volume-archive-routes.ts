// A volume's files, for `volume backup`, `volume restore`, and the fills and edits of `up`. A manager finds the volume's node and passes the
// request on to `/swarmd/node-volumes` there.

import { LEVELS } from '../../../../api/feature-levels.ts'
import { LIMITS } from '../../../../api/limits.ts'
import { isVolumeName } from '../../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../../api/objects.ts'
import type { Labels } from '../../../../api/spec.ts'
import {
  count,
  type Decoder,
  decodeBody,
  flag,
  labels,
  list,
  object,
  taskCount,
  text,
} from '../../../../api/validation/decode.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { checkCount } from '../../../../api/validation/sizes.ts'
import type { CompareFilesRequest } from '../../../../api/volumes/json.ts'
import { parseLineage } from '../../../../api/volumes/lineage.ts'
import { isAnonymousName } from '../../../../api/volumes/project-names.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { findVolume, matchingVolumes } from '../../../../manager/control/volumes/volumes.ts'
import { find } from '../../../../manager/store/lookup.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { isDown } from '../../../../manager/tasks/slots.ts'
import { nodeName } from '../../../../manager/volumes/records/volume-texts.ts'
import { isLost, lineageOf, settingsOf } from '../../../../manager/volumes/records/volume-users.ts'
import { compareFiles } from '../../../../worker/volumes/edited-files.ts'
import { Engine } from '../../../engine/engine.ts'
import type { StreamAccess, VolumeAccess } from '../../cluster-access.ts'
import { passThrough } from '../../engine/pass-through.ts'
import { type Call, decodeJson, flagParameter, parameter, sendJson } from '../../http/call.ts'
import { callerHeader } from '../../http/passed-headers.ts'
import { managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'

type Server = ServerContext<StreamAccess & VolumeAccess>

/** The fields of a volume's record that the volume's node needs to write or restore an archive. */
interface ArchiveOptions {
  readonly Stamp?: string
  readonly Labels?: Labels
  /** JSON: the lineage of the volume that the archive replaces, or the one that a backup must at least have */
  readonly Lineage?: string
  readonly Hook?: string
  readonly MaxPauseMs?: number
  /** The archive may only create the volume. */
  readonly IsFill?: boolean
  /** How many folders around the data are dropped. */
  readonly Strip?: number
  /** The archive is refused if it has no files, or its data seems to lie in a folder. A node below level 18 ignores this. */
  readonly ChecksFolder?: boolean
}

const optionsDecoder: Decoder<ArchiveOptions> = object<ArchiveOptions>({
  Stamp: text,
  Labels: labels,
  Lineage: text,
  Hook: text,
  MaxPauseMs: count,
  IsFill: flag,
  Strip: count,
  ChecksFolder: flag,
})

const compareDecoder = object<CompareFilesRequest>({
  Files: list(object<NonNullable<CompareFilesRequest['Files']>[number]>({ Path: text, SizeBytes: taskCount })),
  Since: text,
})

interface Place {
  readonly nodeId: string
  readonly name: string
  readonly options: ArchiveOptions
}

export function volumeArchiveRoutes(server: Server): readonly Route[] {
  const [path, onNode] = ['/swarmd/volumes/{id}/archive', '/swarmd/node-volumes/{id}/archive']
  const editing = { action: 'administer', object: 'volume', recorded: true, streamsBody: true } as const
  const comparing = { ...editing, recorded: false } as const
  return [
    managerRoute(
      'GET',
      path,
      {
        action: 'administer',
        object: 'volume',
        recorded: true,
        purpose: 'Returns the files of a volume.',
        answer: 'a tar archive',
      },
      (call, { view }) => passOn(server, call, view, backupPlace),
    ),
    managerRoute(
      'PUT',
      path,
      {
        action: 'administer',
        object: 'volume',
        recorded: true,
        streamsBody: true,
        purpose:
          'Replaces the data of a volume, and keeps the former data. `NODE/NAME` may name a new volume. `strip` drops that many folders around the data. `check-folder` refuses an archive that has no files, or has in a folder what the volume has at its root. `SharesNoName` says that the root has kept none of its names.',
        body: 'a tar archive',
        answer: '{ KeptAs, SharesNoName }',
      },
      (call, { view }) =>
        passOn(server, call, view, (_, input) => withFolderChoice(view, restorePlace(view, input), call)),
    ),
    managerRoute(
      'PUT',
      '/swarmd/volumes/{id}/fill',
      {
        action: 'administer',
        object: 'volume',
        recorded: true,
        streamsBody: true,
        purpose:
          'Creates the volume `NODE/NAME` with these files, and with `labels` in JSON. Refuses a name that exists.',
        body: 'a tar archive',
        answer: '{ KeptAs }',
      },
      (call, { view }) => passOn(server, call, view, (_, input) => fillPlace(view, input, parameter(call, 'labels'))),
    ),
    managerRoute(
      'PUT',
      '/swarmd/volumes/{id}/edits',
      {
        ...editing,
        purpose: 'Writes files into a volume while its containers are paused, and keeps the files that they replace.',
        body: 'a tar archive',
        answer: '{ KeptAs }',
      },
      (call, { view }) => passOn(server, call, view, editPlace, 'edits'),
    ),
    managerRoute(
      'POST',
      '/swarmd/volumes/{id}/compare',
      {
        ...comparing,
        purpose: 'Returns the sizes, times and digests of files in a volume, so that `swarmctl up` finds edits.',
        body: 'CompareFilesRequest',
        answer: 'ComparedFilesJson',
      },
      (call, { view }) => passOn(server, call, view, editPlace, 'compare'),
    ),
    nodeRoute(
      'PUT',
      '/swarmd/node-volumes/{id}/edits',
      {
        ...editing,
        purpose: 'Internal: writes files into a volume on this node.',
        body: 'a tar archive',
        answer: '{ KeptAs }',
      },
      (call) => edit(server, call),
    ),
    nodeRoute(
      'POST',
      '/swarmd/node-volumes/{id}/compare',
      {
        action: 'administer',
        object: 'volume',
        recorded: false,
        purpose: 'Internal: returns the sizes, times and digests of files in a volume on this node.',
        body: 'CompareFilesRequest',
        answer: 'ComparedFilesJson',
      },
      (call) => compare(server, call),
    ),
    nodeRoute(
      'GET',
      onNode,
      {
        action: 'administer',
        object: 'volume',
        recorded: true,
        purpose: 'Internal: returns the files of a volume on this node.',
        answer: 'a tar archive',
      },
      (call) => backUp(server, call),
    ),
    nodeRoute(
      'PUT',
      onNode,
      {
        action: 'administer',
        object: 'volume',
        recorded: true,
        streamsBody: true,
        purpose: 'Internal: replaces or creates a volume on this node.',
        body: 'a tar archive',
        answer: '{ KeptAs, SharesNoName }',
      },
      (call) => restore(server, call),
    ),
  ]
}

function backupPlace(view: StoreView, input: string): Place {
  const [node = '', name = ''] = input.split(/\/(.*)/)
  // Anonymous volumes have no records.
  if (isAnonymousName(name)) return { nodeId: find(view, 'node', node).id, name, options: {} }
  const volume = findVolume(view, input)
  if (volume.presence === 'missing')
    throw new CodedError('VOLUME_MISSING', `the volume ${volume.spec.Name} is missing on its node`)
  const { hook, maxPauseMs } = settingsOf(view, [volume])
  const Lineage = JSON.stringify(lineageOf(volume) ?? null)
  return {
    nodeId: volume.nodeId,
    name: volume.spec.Name,
    options: { Stamp: volume.stamp, Lineage, Hook: hook, MaxPauseMs: Math.ceil(maxPauseMs) },
  }
}

function restorePlace(view: StoreView, input: string): Place {
  const [node = '', name] = input.split(/\/(.*)/)
  if (matchingVolumes(view, input).length > 0) {
    const volume = findVolume(view, input)
    const { nodeId, spec, move } = volume
    if (move) throw new CodedError('CONFLICT', `cannot restore the volume ${spec.Name} while it moves`)
    return { nodeId, name: spec.Name, options: replacing(volume) }
  }
  if (name === undefined)
    throw new CodedError('NO_SUCH_OBJECT', `no node has a volume ${input}: write NODE/${input} to create it`)
  // If the only volume of this name is lost, the restored volume takes over its stamp, labels and lineage, and so replaces it.
  const [only, ...others] = view.volumesNamed(name)
  const replaces = only && others.length === 0 && isLost(view, only)
  return {
    nodeId: find(view, 'node', node).id,
    name,
    options: replaces ? replacing(only) : {},
  }
}

function withFolderChoice(view: StoreView, place: Place, call: Call): Place {
  const strip = parameter(call, 'strip') || '0'
  if (!/^\d{1,2}$/.test(strip)) throw refusal('the number of folders to strip must be from 0 to 99')
  const Strip = Number(strip)
  // A node of 0.9.0 would ignore `Strip`, and restore the folder.
  if (Strip > 0 && (view.get('node', place.nodeId)?.olderLevel ?? LEVELS.strippedFolders) < LEVELS.strippedFolders)
    throw new CodedError('CONFLICT', `the swarmd of node ${nodeName(view, place.nodeId)} is too old to strip folders`)
  return { ...place, options: { ...place.options, Strip, ChecksFolder: flagParameter(call, 'check-folder') } }
}

/** @param input NODE/NAME */
function fillPlace(view: StoreView, input: string, labelsJson: string): Place {
  const [reference = '', name = ''] = input.split(/\/(.*)/)
  const node = find(view, 'node', reference)
  if (view.volumesNamed(checkedName(name)).length > 0)
    throw new CodedError('CONFLICT', `the volume ${name} exists already, and stays as it is: repeat the command`)
  return { nodeId: node.id, name, options: { Labels: decodeBody(labels, labelsJson || '{}'), IsFill: true } }
}

function editPlace(view: StoreView, input: string): Place {
  const { nodeId, spec, stamp, move } = findVolume(view, input)
  if (move) throw new CodedError('CONFLICT', `the volume ${spec.Name} is moving: try again when it has arrived`)
  return { nodeId, name: spec.Name, options: { Stamp: stamp } }
}

function replacing(volume: Volume): ArchiveOptions {
  const lineage = lineageOf(volume)
  return { Stamp: volume.stamp, Labels: volume.spec.Labels, ...(lineage && { Lineage: JSON.stringify(lineage) }) }
}

async function passOn(
  server: Server,
  call: Call,
  view: StoreView,
  placeOf: typeof backupPlace,
  part = 'archive',
): Promise<void> {
  const { nodeId, name, options } = placeOf(view, call.id)
  const shown = `node ${nodeName(view, nodeId)}`
  if (isDown(view.get('node', nodeId))) throw new CodedError('CONFLICT', `${shown} is down`)
  const engine = new Engine({ kind: 'dialed', name: shown, dial: () => server.cluster.dialNode(nodeId) }, server.clock)
  call.request.url = `/swarmd/node-volumes/${part === 'archive' ? checkedName(name) : encodeURIComponent(name)}/${part}?options=${encodeURIComponent(JSON.stringify(options))}`
  Object.assign(call.request.headers, callerHeader(call.caller))
  await passThrough(engine, call.request, call.response, call.method === 'GET' ? call.body : undefined)
}

function checkedName(name: string): string {
  if (isVolumeName(name)) return name
  throw refusal(`${JSON.stringify(name)} is not the name of a volume: use 2 to 255 of the characters [a-zA-Z0-9_.-]`)
}

function optionsOf(call: Call): ArchiveOptions {
  return decodeBody(optionsDecoder, parameter(call, 'options') || '{}')
}

async function backUp(server: Server, call: Call): Promise<void> {
  const { response, signal } = call
  const { Stamp: stamp = '', Hook: hook = '', MaxPauseMs: maxPauseMs = 0, Lineage } = optionsOf(call)
  const reached = parseLineage(tryJson(Lineage ?? 'null'))
  response.setHeader('Content-Type', 'application/x-tar')
  await server.cluster
    .nodeVolumes()
    .backUp({ name: checkedName(call.id), stamp, ...(reached && { reached }) }, { hook, maxPauseMs }, response, signal)
  response.end()
}

async function restore(server: Server, call: Call): Promise<void> {
  const {
    Stamp: stamp = '',
    Labels = {},
    Lineage,
    IsFill: isFill = false,
    Strip = 0,
    ChecksFolder = false,
  } = optionsOf(call)
  const lost = parseLineage(tryJson(Lineage ?? 'null'))
  const { keptAs, sharesNoName } = await server.cluster
    .nodeVolumes()
    .restore(
      { name: checkedName(call.id), stamp },
      { labels: Labels, lost, isFill, strip: Strip, checksFolder: ChecksFolder },
      call.request,
      call.signal,
    )
  sendJson(call, 200, { KeptAs: keptAs, ...(sharesNoName && { SharesNoName: true }) })
}

function volumeOf(call: Call): { readonly name: string; readonly stamp: string } {
  return { name: isFolder(call.id) ? call.id : checkedName(call.id), stamp: optionsOf(call).Stamp ?? '' }
}

async function compare(server: Server, call: Call): Promise<void> {
  const request = decodeJson(call, compareDecoder)
  checkCount('files in a comparison', LIMITS.editedFiles, request.Files?.length ?? 0)
  sendJson(call, 200, await compareFiles(await server.cluster.nodeVolumes().directoryOf(volumeOf(call)), request))
}

async function edit(server: Server, call: Call): Promise<void> {
  sendJson(call, 200, { KeptAs: await server.cluster.nodeVolumes().edit(volumeOf(call), call.request, call.signal) })
}
