// The requests that set and lift the guard against Docker Compose (worker/docker/compose-guard.ts). A manager passes them on to the nodes.
// A deployer reaches only the nodes and networks that an admin's `up` has recorded for the stack.

import { LEVELS, requireLevel } from '../../../../api/feature-levels.ts'
import { LIMITS } from '../../../../api/limits.ts'
import type { WrittenFilesJson } from '../../../../api/mounts/written-files.ts'
import type { Volume } from '../../../../api/objects.ts'
import type { EngineGuard, LiftedGuardJson, NodeGuardJson } from '../../../../api/projects/compose-guard.ts'
import type { MovedIn } from '../../../../api/rbac/moved-in.ts'
import { sees } from '../../../../api/rbac/rights.ts'
import { STACK_LABEL } from '../../../../api/stacks/stack-plan.ts'
import { checkCount } from '../../../../api/validation/sizes.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { departedData } from '../../../../manager/control/stacks/departed-data.ts'
import { writtenFiles } from '../../../../manager/control/stacks/written-files.ts'
import { forbidden } from '../../../../manager/rbac/rights-of.ts'
import { wholeView } from '../../../../manager/rbac/scoped-view.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { liftGuard, readGuard, setGuard } from '../../../../worker/docker/compose-guard.ts'
import { asObject, asText } from '../../../engine/engine-json.ts'
import type { StreamAccess, VolumeAccess } from '../../cluster-access.ts'
import { booleanParameter, type Call, sendJson } from '../../http/call.ts'
import { leaderRoute, managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import type { ManagerState } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { ClusterEngines, hostnameOrId, readyNodes } from '../../view/cluster-engines.ts'
import { maintenanceOf } from '../volumes/volume-routes.ts'

type Server = ServerContext<StreamAccess & VolumeAccess>
type Method = 'GET' | 'POST' | 'DELETE'

const OF_STACK = '/swarmd/stacks/{id}/guard'
const OF_NODE = '/swarmd/node-guards/{id}'
/** A node that has just died still counts as ready. */
const READ_MS = 5_000
const CHANGE_MS = 60_000

export function guardRoutes(server: Server): readonly Route[] {
  const ofStack = { action: 'deploy', object: 'stack', answer: 'NodeGuardJson[]' } as const
  const onNode = (method: Method, purpose: string, change?: typeof setGuard): Route =>
    nodeRoute(
      method,
      OF_NODE,
      { action: 'administer', object: 'stack', purpose, answer: 'EngineGuard' },
      async (call) => {
        // A client that hangs up must not leave half a guard.
        const docker = server.engine.docker(change ? undefined : call.signal, 'newest')
        const before = await readGuard(docker, call.id, networksOf(call))
        await change?.(docker, call.id, networksOf(call))
        sendJson(call, 200, before)
      },
    )
  return [
    managerRoute(
      'GET',
      OF_STACK,
      {
        ...ofStack,
        purpose: 'Lists the nodes on which Compose has had the project. `network=A&network=B` are those of its files.',
      },
      async (call, state) => sendJson(call, 200, await survey(server, call, state)),
    ),
    managerRoute(
      'POST',
      OF_STACK,
      {
        ...ofStack,
        purpose: "Sets the guard against Compose, on the nodes in the `Guards` of the stack's `moved-in`.",
      },
      async (call, state) => {
        const { view, movedIn } = recordOf(call, state)
        requireLevel(view.cluster(), LEVELS.movedIn, 'the guard against Compose')
        sendJson(call, 200, await askRecorded(server, view, call.id, movedIn, 'POST'))
      },
    ),
    leaderRoute(
      'DELETE',
      OF_STACK,
      {
        ...ofStack,
        purpose:
          'Lifts the guard of a stack without services, unless data has left its place. `force=1` lifts it anyway.',
        answer: 'LiftedGuardJson',
      },
      async (call, state) => sendJson(call, 200, await lift(server, call, state)),
    ),
    onNode('GET', 'Internal: says what Compose has of a project on this engine.'),
    onNode('POST', 'Internal: sets the guard on this engine, and returns the state before.', setGuard),
    onNode(
      'DELETE',
      'Lifts the guard on this engine, also outside a cluster, and returns the state before.',
      liftGuard,
    ),
  ]
}

function networksOf(call: Call): readonly string[] {
  const names = call.query.getAll('network')
  checkCount('networks of a project', LIMITS.guardedNetworks, names.length)
  return names
}

function recordOf({ id, rights }: Call, state: ManagerState): { readonly view: StoreView; readonly movedIn: MovedIn } {
  if (!sees(rights, id)) throw forbidden('stack', `the stack ${id} is not one of yours`)
  const view = wholeView(state.view)
  return { view, movedIn: view.byName('stack', id)?.movedIn ?? {} }
}

/** Empty below the feature level, because nobody could lift the guard after a return to 0.9.0. */
async function survey(server: Server, call: Call, state: ManagerState): Promise<readonly NodeGuardJson[]> {
  const { view, movedIn } = recordOf(call, state)
  if ((view.cluster()?.featureLevel ?? 0) < LEVELS.movedIn) return []
  if (call.rights.role !== 'admin') return await askRecorded(server, view, call.id, movedIn, 'GET')
  const recorded = [...(movedIn.Guards ?? []), ...(movedIn.Folders ?? [])].map(({ NodeID }) => NodeID)
  const asked = view.list('node').map(({ id }) => ask(server, view, call.id, id, 'GET', networksOf(call)))
  const answers = await Promise.all(asked)
  return answers
    .map((answer) => withoutMoved(answer, answers, movedIn))
    .filter(({ NodeID, Guard }) => Guard?.HasProject || Guard?.Volumes.length || recorded.includes(NodeID))
}

/** A volume keeps Compose's labels when it moves, so it is Compose's on this node only if Compose is not known to have had it elsewhere. */
function withoutMoved(answer: NodeGuardJson, all: readonly NodeGuardJson[], { Guards = [] }: MovedIn): NodeGuardJson {
  const { Guard } = answer
  const known = [...Guards.flatMap(({ Mounts }) => Mounts), ...all.flatMap((one) => one.Guard?.Mounts ?? [])]
  return Guard
    ? { ...answer, Guard: { ...Guard, Volumes: Guard.Volumes.filter((name) => !known.includes(name)) } }
    : answer
}

async function lift(server: Server, call: Call, state: ManagerState): Promise<LiftedGuardJson> {
  const { view, movedIn } = recordOf(call, state)
  const stack = call.id
  if (view.list('service').some(({ spec }) => spec.Labels?.[STACK_LABEL] === stack))
    throw new CodedError('CONFLICT', `the guard against Compose stays while the stack ${stack} has services`)
  const isForced = booleanParameter(call, 'force')
  // The record lacks a node that has joined again, and a guard that is newer than a restored backup.
  const all = isForced ? await survey(server, call, state) : await askRecorded(server, view, stack, movedIn, 'GET')
  const Nodes = all.filter(({ Guard }) => Guard?.IsSet !== false)
  const written = (): Promise<WrittenFilesJson> => writtenFiles({ ...maintenanceOf(server, state, call), view }, stack)
  const departures = isForced || Nodes.length === 0 ? [] : departedData(view, stack, movedIn, await written())
  const counted = departures.map(async ({ data, copy }) =>
    copy && (await isUnchanged(server, view, copy)) ? [] : [data],
  )
  const Departed = (await Promise.all(counted)).flat()
  if (Departed.length > 0) return { Nodes, Departed }
  return { Nodes: await Promise.all(Nodes.map(({ NodeID }) => ask(server, view, stack, NodeID, 'DELETE'))), Departed }
}

function askRecorded(
  server: Server,
  view: StoreView,
  stack: string,
  { Guards = [] }: MovedIn,
  method: Method,
): Promise<readonly NodeGuardJson[]> {
  const members = Guards.filter(({ NodeID }) => view.get('node', NodeID))
  return Promise.all(members.map(({ NodeID, Networks }) => ask(server, view, stack, NodeID, method, Networks)))
}

async function ask(
  { cluster, clock }: Server,
  view: StoreView,
  stack: string,
  NodeID: string,
  method: Method,
  networks: readonly string[] = [],
): Promise<NodeGuardJson> {
  const node = view.get('node', NodeID)
  const query = new URLSearchParams(networks.map((name): [string, string] => ['network', name]))
  const path = `${OF_NODE.replace('{id}', encodeURIComponent(stack))}?${query}`
  const asked = node?.status.state === 'ready' ? [node] : []
  const [answer] = await new ClusterEngines(cluster, clock).ask(
    asked,
    path,
    method === 'GET' ? READ_MS : CHANGE_MS,
    method,
  )
  const named = { NodeID, Node: node ? hostnameOrId(node) : NodeID }
  // A node of 0.9.0 does not know the request.
  if (!answer?.status || answer.status === 404) return named
  const body = tryJson(answer.body)
  return answer.status === 200
    ? { ...named, Guard: body as EngineGuard }
    : { ...named, Error: asText(asObject(body).message) }
}

/** In doubt, false. */
async function isUnchanged({ cluster, clock }: Server, view: StoreView, copy: Volume): Promise<boolean> {
  const { nodeId, spec, stamp, source } = copy
  const nodes = readyNodes(view).filter(({ id }) => id === nodeId)
  const path = `/swarmd/node-volumes/${spec.Name}/compare?options=${encodeURIComponent(JSON.stringify({ Stamp: stamp }))}`
  const [answer] = await new ClusterEngines(cluster, clock).ask(nodes, path, CHANGE_MS, 'POST', {
    Since: source?.FilledAt,
  })
  return answer?.status === 200 && asObject(tryJson(answer.body)).IsChanged === false
}
