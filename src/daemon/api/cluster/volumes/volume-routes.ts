// `/swarmd/volumes`: the volumes of all nodes. `{id}` is an id, a name, or `node/name`. docker-volume-routes.ts has Docker's `/volumes`.

import { isFolder } from '../../../../api/mounts/stored-folders.ts'
import type { LeftDataJson } from '../../../../api/projects/left-data.ts'
import { flag, labels, list as listOf, object, taskCount, text } from '../../../../api/validation/decode.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { serviceSpecDecoder } from '../../../../api/validation/service-decoder.ts'
import type { VolumeClaimJson, VolumeFillsRequest, VolumeSourceRequest } from '../../../../api/volumes/json.ts'
import { beginsWithOne, equalsOne, hasLabels, parseFilters } from '../../../../manager/control/filters.ts'
import { dismissNotices } from '../../../../manager/control/volumes/dismiss-notices.ts'
import { noteLeftData } from '../../../../manager/control/volumes/left-data.ts'
import { removeVolumeOrFolder } from '../../../../manager/control/volumes/missing-disk.ts'
import { moveFolder } from '../../../../manager/control/volumes/move-folder.ts'
import { checkVolumes } from '../../../../manager/control/volumes/volume-check.ts'
import { useVolume } from '../../../../manager/control/volumes/volume-choice.ts'
import { claimVolume } from '../../../../manager/control/volumes/volume-claims.ts'
import { planVolumeFills } from '../../../../manager/control/volumes/volume-fills.ts'
import {
  type MaintenanceContext,
  pruneVolumes,
  surveyAll,
} from '../../../../manager/control/volumes/volume-maintenance.ts'
import { rememberSource } from '../../../../manager/control/volumes/volume-source.ts'
import {
  copyVolume,
  findVolume,
  moveVolume,
  recoverVolume,
  stopMove,
  volumeRenderer,
} from '../../../../manager/control/volumes/volumes.ts'
import type { StreamAccess, VolumeAccess } from '../../cluster-access.ts'
import { type Call, decodeJson, flagParameter, parameter, sendEmpty, sendJson, sendList } from '../../http/call.ts'
import type { RequestDescription } from '../../http/request-name.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import type { ManagerState } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'
import { ClusterEngines } from '../../view/cluster-engines.ts'
import { dockerVolumeRoutes } from './docker-volume-routes.ts'
import { askForContents, pathContentsRoutes } from './path-contents.ts'

/** Sizes are cached this long, because measuring a volume reads all its directories. */
const SIZE_AGE_MS = 5_000

const claimDecoder = object<VolumeClaimJson>({
  Name: text,
  Node: text,
  Slots: listOf(object<NonNullable<VolumeClaimJson['Slots']>[number]>({ Service: text, Slot: taskCount })),
})
const fillsDecoder = object<VolumeFillsRequest>({
  Names: listOf(text),
  Services: listOf(serviceSpecDecoder),
  Nodes: labels,
})
const leftDecoder = object<Partial<LeftDataJson>>({ Name: text, Node: text, Volume: text, Path: text, IsFile: flag })
const sourceDecoder = object<VolumeSourceRequest>({
  Path: text,
  FolderID: text,
  Digest: text,
  Files: taskCount,
  SeenAt: text,
  IsFill: flag,
})

export function volumeRoutes(server: ServerContext<StreamAccess & VolumeAccess>): readonly Route[] {
  const engines = new ClusterEngines(server.cluster, server.clock)
  const route = (
    method: string,
    path: string,
    options: RequestDescription & Pick<Route, 'action'>,
    handle: (call: Call, context: MaintenanceContext) => Promise<void>,
  ): Route =>
    leaderRoute(method, path, { ...options, object: 'volume' }, async (call, state) => {
      const context = maintenanceOf(server, state, call)
      // Only admins may refresh, because that makes every node's engine measure its volumes.
      if (flagParameter(call, 'refresh') && call.rights.role === 'admin') await surveyAll(context, SIZE_AGE_MS)
      await handle(call, context)
    })
  return [
    ...dockerVolumeRoutes(server),
    ...pathContentsRoutes(server),
    route(
      'GET',
      '/swarmd/volumes',
      {
        action: 'read',
        purpose:
          "Lists the volumes of all nodes. Takes `filters` (label, name, node, state); an admin's `refresh=1` measures them.",
        answer: 'VolumeJson[]',
      },
      list,
    ),
    route(
      'GET',
      '/swarmd/volumes/{id}',
      { action: 'read', purpose: "Returns a volume. An admin's `refresh=1` measures it.", answer: 'VolumeJson' },
      async (call, context) => show(call, context, call.id),
    ),
    route(
      'POST',
      '/swarmd/volumes/{id}/move',
      {
        action: 'administer',
        purpose:
          'Begins to move a volume or a folder to `node`. With `fromCopy=1`, the copy on that node replaces the volume.',
        answer: 'VolumeJson',
      },
      move,
    ),
    route(
      'DELETE',
      '/swarmd/volumes/{id}/move',
      { action: 'administer', purpose: 'Stops the move of a volume.' },
      async (call, context) => {
        await stopMove(context, call.id)
        sendEmpty(call, 204)
      },
    ),
    route(
      'POST',
      '/swarmd/volumes/{id}/copy',
      {
        action: 'administer',
        purpose:
          'Asks for a fresh copy of a volume: on `node`, or where copies are, or else on the most suitable node.',
        answer: 'VolumeJson',
      },
      async (call, context) => {
        await copyVolume(context, call.id, parameter(call, 'node'))
        show(call, context, call.id)
      },
    ),
    route(
      'POST',
      '/swarmd/volumes/{id}/use',
      {
        action: 'administer',
        purpose: 'Makes this volume, and the others of its slot, the valid data for their names. Deletes nothing.',
        answer: 'VolumeUseJson',
      },
      async (call, context) => sendJson(call, 200, await useVolume(context, call.id)),
    ),
    route(
      'POST',
      '/swarmd/volume-claims',
      { action: 'administer', purpose: 'Ties slots of services to a volume on a node.', body: 'VolumeClaimJson' },
      async (call, context) => {
        await claimVolume(context, decodeJson(call, claimDecoder))
        sendEmpty(call, 204)
      },
    ),
    route(
      'POST',
      '/swarmd/left-data',
      {
        action: 'administer',
        purpose: 'Adds the hint that a project has got a new volume in place of this volume or folder.',
        body: 'LeftDataJson',
      },
      async (call, context) => {
        await noteLeftData(context, decodeJson(call, leftDecoder))
        sendEmpty(call, 204)
      },
    ),
    route(
      'POST',
      '/swarmd/volumes/{id}/dismiss',
      {
        action: 'administer',
        purpose:
          'Ends the warning that a copy has replaced this volume or that its folder is outdated, the hint that this kept volume has newer writes, and the hint that a project has started without this volume or folder.',
      },
      async (call, context) => {
        await dismissNotices(context, call.id)
        sendEmpty(call, 204)
      },
    ),
    route(
      'POST',
      '/swarmd/volume-fills',
      {
        action: 'administer',
        purpose: "Chooses the nodes for the volumes that `swarmctl up` fills from a project's folders.",
        body: 'VolumeFillsRequest',
        answer: 'VolumeFillJson[]',
      },
      async (call, context) =>
        sendJson(
          call,
          200,
          await planVolumeFills(context, decodeJson(call, fillsDecoder), (paths) =>
            askForContents(engines, context.view, paths),
          ),
        ),
    ),
    route(
      'PUT',
      '/swarmd/volumes/{id}/source',
      {
        action: 'administer',
        purpose: "Records which folder of a project a volume's files came from.",
        body: 'VolumeSourceRequest',
      },
      async (call, context) => {
        await rememberSource(context, call.id, decodeJson(call, sourceDecoder))
        sendEmpty(call, 204)
      },
    ),
    route(
      'DELETE',
      '/swarmd/volumes/{id}',
      {
        action: 'administer',
        purpose:
          'Deletes a volume and its copies; with `force=1` even if a service keeps its data there or its node is down.',
      },
      async (call, context) => {
        await removeVolumeOrFolder(context, call.id, flagParameter(call, 'force'))
        sendEmpty(call, 204)
      },
    ),
    route(
      'POST',
      '/swarmd/volumes/prune',
      {
        action: 'administer',
        purpose: 'Deletes copies that are no longer needed, and kept data whose writes are all in another volume.',
        answer: 'VolumePruneJson',
      },
      async (call, context) => sendJson(call, 200, await pruneVolumes(context)),
    ),
    route(
      'GET',
      '/swarmd/volume-check',
      {
        action: 'administer',
        purpose: 'Checks whether the nodes can send and receive volumes.',
        answer: 'VolumeCheckJson',
      },
      async (call, context) => sendJson(call, 200, await checkVolumes(context)),
    ),
  ]
}

export function maintenanceOf(
  server: ServerContext<VolumeAccess>,
  state: ManagerState,
  call: Call,
): MaintenanceContext {
  return { ...controlOf(server, state, call), ...server.cluster.volumeLoops(), signal: call.signal }
}

function rendererOf({ view, keeper, clock }: MaintenanceContext): ReturnType<typeof volumeRenderer> {
  return volumeRenderer(view, (id) => keeper.transferOf(id), clock.wallMs())
}

function show(call: Call, context: MaintenanceContext, id: string): void {
  sendJson(call, 200, rendererOf(context)(findVolume(context.view, id)))
}

async function list(call: Call, context: MaintenanceContext): Promise<void> {
  const filters = parseFilters(parameter(call, 'filters'), ['label', 'name', 'node', 'state'])
  const render = rendererOf(context)
  function* items(): Iterable<string> {
    for (const volume of context.view.list('volume')) {
      const { Name, Labels } = volume.spec
      if (volume.storage === 'shared' || !beginsWithOne(filters, 'name', Name) || !hasLabels(filters, 'label', Labels))
        continue
      const json = render(volume)
      const isOnNode = equalsOne(filters, 'node', json.Node) || equalsOne(filters, 'node', json.NodeID)
      if (isOnNode && equalsOne(filters, 'state', json.State)) yield JSON.stringify(json)
    }
  }
  await sendList(call, context.clock, items())
}

async function move(call: Call, context: MaintenanceContext): Promise<void> {
  const node = parameter(call, 'node')
  if (node === '') throw refusal('the parameter node is necessary')
  const { id, spec } = findVolume(context.view, call.id)
  const begin = flagParameter(call, 'fromCopy') ? recoverVolume : isFolder(spec.Name) ? moveFolder : moveVolume
  await begin(context, id, node)
  show(call, context, id)
}
