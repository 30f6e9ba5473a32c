// The requests that set and lift the guard against Docker Compose (worker/docker/compose-guard.ts). A manager passes them on to the nodes.

import { LIMITS } from '../../../../api/limits.ts'
import type { Volume } from '../../../../api/objects.ts'
import type { EngineGuard, NodeGuardJson } from '../../../../api/projects/compose-guard.ts'
import { sees } from '../../../../api/rbac/rights.ts'
import { checkCount } from '../../../../api/validation/sizes.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import {
  type GuardContext,
  type GuardMethod,
  liftGuards,
  setGuards,
  surveyGuards,
} from '../../../../manager/control/stacks/guards.ts'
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

const OF_STACK = '/swarmd/stacks/{id}/guard'
const OF_NODE = '/swarmd/node-guards/{id}'
/** A node that has just died still counts as ready. */
const READ_MS = 5_000
const CHANGE_MS = 60_000

export function guardRoutes(server: Server): readonly Route[] {
  const ofStack = { action: 'deploy', object: 'stack', answer: 'NodeGuardJson[]' } as const
  const onNode = (method: GuardMethod, purpose: string, change?: typeof setGuard): Route =>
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
      async (call, state) => sendJson(call, 200, await surveyGuards(guardsOf(server, call, state), networksOf(call))),
    ),
    managerRoute(
      'POST',
      OF_STACK,
      {
        ...ofStack,
        purpose: "Sets the guard against Compose, on the nodes in the `Guards` of the stack's `moved-in`.",
      },
      async (call, state) => sendJson(call, 200, await setGuards(guardsOf(server, call, state))),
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
      async (call, state) =>
        sendJson(call, 200, await liftGuards(guardsOf(server, call, state), booleanParameter(call, 'force'))),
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

function guardsOf(server: Server, call: Call, state: ManagerState): GuardContext {
  const { id: stack, rights } = call
  if (!sees(rights, stack)) throw forbidden('stack', `the stack ${stack} is not one of yours`)
  const view = wholeView(state.view)
  return {
    view,
    stack,
    isAdmin: rights.role === 'admin',
    ask: (nodeId, method, networks) => ask(server, view, stack, nodeId, method, networks),
    writtenFiles: () => writtenFiles({ ...maintenanceOf(server, state, call), view }, stack),
    isUnchanged: (copy) => isUnchanged(server, view, copy),
  }
}

async function ask(
  { cluster, clock }: Server,
  view: StoreView,
  stack: string,
  NodeID: string,
  method: GuardMethod,
  networks: readonly string[],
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
