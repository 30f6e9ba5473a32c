// The data and images of `swarmctl export`. Unlike a volume's archive, one request reads several volumes of a node at one moment, and
// also folders, single files and written files. A manager passes it on to that node.

import { LEVELS } from '../../../../api/feature-levels.ts'
import { isVolumeName } from '../../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../../api/mounts/stored-folders.ts'
import type { ExportRequest } from '../../../../api/projects/export-json.ts'
import { always, count, flag, list, object, text } from '../../../../api/validation/decode.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { parseLineage } from '../../../../api/volumes/lineage.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { find } from '../../../../manager/store/lookup.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { isDown } from '../../../../manager/tasks/slots.ts'
import { nodeName } from '../../../../manager/volumes/records/volume-texts.ts'
import { lineageOf, settingsOf } from '../../../../manager/volumes/records/volume-users.ts'
import { Engine } from '../../../engine/engine.ts'
import type { StreamAccess, VolumeAccess } from '../../cluster-access.ts'
import { relay } from '../../engine/pass-through.ts'
import { type Call, decodeJson, parameter } from '../../http/call.ts'
import { callerHeader } from '../../http/passed-headers.ts'
import { managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'

type Server = ServerContext<StreamAccess & VolumeAccess>

interface Source {
  readonly Name: string
  readonly Stamp: string
  /** JSON: the lineage that the volume must at least have */
  readonly Lineage: string
  readonly Hook: string
}

interface NodeRequest {
  readonly Sources?: readonly Source[]
  readonly MaxPauseMs?: number
}

const ON_NODE = '/swarmd/node-export'

const requestDecoder = object<ExportRequest>({ NodeID: text, Names: list(text), IsSnapshot: flag })
const given = always(text, '')
const nodeDecoder = object<NodeRequest>({
  Sources: list(object<Source>({ Name: given, Stamp: given, Lineage: given, Hook: given })),
  MaxPauseMs: count,
})

export function exportRoutes(server: Server): readonly Route[] {
  const recorded = { action: 'administer', recorded: true } as const
  return [
    managerRoute(
      'POST',
      '/swarmd/stacks/{id}/export',
      {
        ...recorded,
        object: 'stack',
        purpose: 'Returns volumes and folders of one node as they are at one moment, for `swarmctl export`.',
        body: 'ExportRequest',
        answer: 'tar archives in a row',
      },
      (call, { view }) => passOn(server, call, view),
    ),
    managerRoute(
      'GET',
      '/swarmd/nodes/{id}/image',
      {
        ...recorded,
        object: 'node',
        purpose:
          "Returns the files of the image `name` on the node's engine, as `docker export` does for a new container.",
        answer: 'a tar archive',
      },
      (call, { view }) => sendImage(engineOf(server, view, find(view, 'node', call.id).id), call),
    ),
    nodeRoute(
      'POST',
      ON_NODE,
      {
        ...recorded,
        object: 'volume',
        purpose: 'Internal: returns volumes and folders of this node as they are at one moment.',
        body: '{ Sources, MaxPauseMs }',
        answer: 'tar archives in a row',
      },
      (call) => send(server, call),
    ),
  ]
}

async function passOn(server: Server, call: Call, view: StoreView): Promise<void> {
  const { NodeID, Names = [], IsSnapshot } = decodeJson(call, requestDecoder)
  if (!NodeID) return void call.response.writeHead(204).end()
  const { id, olderLevel = Infinity } = find(view, 'node', NodeID)
  if (olderLevel < LEVELS.stackCopies)
    throw new CodedError('CONFLICT', `node ${nodeName(view, id)} cannot export data: upgrade its swarmd`)
  const records = Names.map((name) => view.volumesNamed(name).filter(({ nodeId }) => nodeId === id))
  const settings = records.map((found) => settingsOf(view, found))
  const Sources = records.map(([volume], at): Source => {
    const Lineage = JSON.stringify((volume && lineageOf(volume)) ?? null)
    return { Name: Names[at]!, Stamp: volume?.stamp ?? '', Lineage, Hook: settings[at]!.hook }
  })
  // All are paused together, so the strictest limit holds.
  const limitsMs = settings.map(({ maxPauseMs }) => Math.ceil(maxPauseMs))
  const request: NodeRequest = { Sources, MaxPauseMs: IsSnapshot && limitsMs.length > 0 ? Math.min(...limitsMs) : 0 }
  const headers = { ...callerHeader(call.caller), 'content-type': 'application/json' }
  const body = Buffer.from(JSON.stringify(request))
  await relay(engineOf(server, view, id), { method: 'POST', url: ON_NODE, headers, body }, call.response)
}

/** Only a container has the image's layers merged. It is never started. */
async function sendImage(engine: Engine, call: Call): Promise<void> {
  const headers = callerHeader(call.caller)
  const container = { Image: parameter(call, 'name'), Entrypoint: ['none'], HostConfig: { NetworkMode: 'none' } }
  const created = await engine.post(await engine.versionedUrl('/containers/create'), container, headers)
  const { Id, message } = (tryJson(created.body.toString()) ?? {}) as { Id?: string; message?: string }
  if (!Id) throw new CodedError('CONFLICT', `${engine.name} cannot open the image: ${message}`)
  try {
    await relay(
      engine,
      { method: 'GET', url: `/containers/${Id}/export`, headers, body: Buffer.alloc(0) },
      call.response,
    )
  } finally {
    await engine.get(await engine.versionedUrl(`/containers/${Id}?v=1`), 'DELETE', undefined, headers)
  }
}

function engineOf(server: Server, view: StoreView, nodeId: string): Engine {
  const name = `node ${nodeName(view, nodeId)}`
  if (isDown(view.get('node', nodeId))) throw new CodedError('CONFLICT', `${name} is down`)
  return new Engine({ kind: 'dialed', name, dial: () => server.cluster.dialNode(nodeId) }, server.clock)
}

async function send(server: Server, call: Call): Promise<void> {
  const { Sources = [], MaxPauseMs = 0 } = decodeJson(call, nodeDecoder)
  if (Sources.length === 0) throw refusal('name at least one volume or folder')
  const sources = Sources.map(({ Name: name, Stamp: stamp, Lineage, Hook: hook }) => {
    if (!isFolder(name) && !isVolumeName(name))
      throw refusal(`${JSON.stringify(name)} is neither the name of a volume nor an absolute path`)
    const reached = parseLineage(tryJson(Lineage))
    return { name, stamp, hook, ...(reached && { reached }) }
  })
  call.response.setHeader('Content-Type', 'application/x-tar')
  await server.cluster.nodeVolumes().export(sources, MaxPauseMs, call.response, call.signal)
  call.response.end()
}
