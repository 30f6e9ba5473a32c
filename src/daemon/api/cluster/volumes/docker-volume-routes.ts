// Docker's GET /volumes and /volumes/{name}. The engine answers an admin. A restricted caller gets the volumes of the caller's stacks from
// the store, one entry for each name, whichever nodes have it.

import { isFolder } from '../../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../../api/objects.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { equalsOne, hasLabels, parseFilters } from '../../../../manager/control/filters.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { nodeName } from '../../../../manager/volumes/records/volume-texts.ts'
import { passThrough } from '../../engine/pass-through.ts'
import { type Call, parameter, sendJson } from '../../http/call.ts'
import { nodeRoute, type Route } from '../../http/router.ts'
import { requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { managerState } from '../networks/network-lookup.ts'

export function dockerVolumeRoutes(server: ServerContext): readonly Route[] {
  const route = (path: string, answer: (view: StoreView, call: Call) => unknown): Route =>
    nodeRoute('GET', path, { action: 'read', object: 'volume' }, async (call) => {
      if (call.rights.role === 'admin') return passThrough(server.engine, call.request, call.response, call.body)
      const { view } = (await managerState(server, call)) ?? requireManager(call.state())
      sendJson(call, 200, answer(view, call))
    })
  return [route('/volumes', list), route('/volumes/{id}', inspect)]
}

function list(view: StoreView, call: Call): object {
  const filters = parseFilters(parameter(call, 'filters'), ['dangling', 'driver', 'label', 'name'])
  const dangling = filters.get('dangling')?.map((value) => /^(1|true)$/i.test(value))
  const byName = groupBy(view.list('volume').filter(isInEngine), ({ spec }) => spec.Name)
  const Volumes = [...byName.values()]
    .map((namesakes) => dockerVolume(view, namesakes))
    .filter(
      ({ Name, Driver, Labels }) =>
        (filters.get('name')?.some((value) => Name.includes(value)) ?? true) &&
        equalsOne(filters, 'driver', Driver) &&
        hasLabels(filters, 'label', Labels) &&
        (dangling?.includes(view.servicesMounting(Name).length === 0) ?? true),
    )
  return { Volumes, Warnings: null }
}

function inspect(view: StoreView, { id }: Call): object {
  const namesakes = view.volumesNamed(id).filter(isInEngine)
  if (namesakes.length === 0) throw new CodedError('NO_SUCH_OBJECT', `get ${id}: no such volume`)
  return dockerVolume(view, namesakes)
}

/** Whether the record stands for a volume that exists in an engine. A record of a bind-mounted folder, whose name is a path, does not. */
function isInEngine({ spec, presence }: Volume): boolean {
  return presence === 'present' && !isFolder(spec.Name)
}

function dockerVolume(view: StoreView, namesakes: readonly Volume[]) {
  const { spec, meta } = namesakes[0]!
  const driver = view
    .servicesMounting(spec.Name)
    .flatMap((service) => service.spec.TaskTemplate?.ContainerSpec?.Mounts ?? [])
    .find(({ Source }) => Source === spec.Name)?.VolumeOptions?.DriverConfig
  return {
    CreatedAt: meta.createdAt,
    Driver: driver?.Name || 'local',
    Labels: spec.Labels,
    Mountpoint: '',
    Name: spec.Name,
    Options: driver?.Options ?? null,
    Scope: 'local',
    Status: { Nodes: namesakes.map(({ nodeId }) => nodeName(view, nodeId)).sort() },
  }
}
