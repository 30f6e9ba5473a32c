// POST /networks/create: decides whether the new network belongs to the cluster or to this node's engine. Before the request goes to the
// leader, checks it against this node's plugins and local networks.

import { NODE_LOCAL_DRIVERS } from '../../../../api/networks/node-local-network.ts'
import { STACK_LABEL } from '../../../../api/stacks/stack-plan.ts'
import {
  type NetworkCreateBody,
  networkCreateDecoder,
  networkSpecOf,
} from '../../../../api/validation/object-decoders.ts'
import { invalidArgument } from '../../../../api/validation/refusal.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { createNetwork, nameTaken, networkWarnings } from '../../../../manager/control/networks/networks.ts'
import { asObject } from '../../../engine/engine-json.ts'
import { networkPartOf } from '../../../engine/network-parts.ts'
import { networkPlugin } from '../../../plugins/driver-plugins.ts'
import { passThrough } from '../../engine/pass-through.ts'
import { type Call, decodeJson, sendJson } from '../../http/call.ts'
import { requireManager } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'
import { isOfCompose, localNetwork, managerState } from './network-lookup.ts'

const BUILT_IN: ReadonlySet<string> = new Set(['', 'overlay', 'host', 'null', ...NODE_LOCAL_DRIVERS])

export async function createNetworkRoute(server: ServerContext, call: Call): Promise<void> {
  const body = decodeJson(call, networkCreateDecoder)
  const ofCluster = isOfCluster(body)
  requireRole(call, body)
  if (ofCluster) requireManager(call.state())
  if (!call.forwarded && !body.ConfigOnly) await checkDriver(server, call, body.Driver, ofCluster)
  if (!ofCluster) return createOnEngine(server, call, body.Name)
  if (!call.forwarded) await checkOnEngine(server, call, body)
  await server.onLeader(call, async (state) => {
    const Id = await createNetwork(controlOf(server, state, call), networkSpecOf(body))
    sendJson(call, 201, { Id, Warning: networkWarnings(state.view, Id).join('; ') })
  })
}

/**
 * Checks a network of a release as `createNetworkRoute` checks one that is created directly. Throws a CodedError.
 * @param mayComposeRun whether Docker Compose may still have containers on its network of that name
 */
export async function checkReleasedNetwork(
  server: ServerContext,
  call: Call,
  body: NetworkCreateBody,
  mayComposeRun = false,
): Promise<void> {
  try {
    requireRole(call, body)
    if (!isOfCluster(body))
      throw new CodedError(
        'FORBIDDEN',
        `The network ${body.Name} cannot be used with services. Only networks scoped to the swarm can be used, such as those created with the overlay driver.`,
      )
    await checkDriver(server, call, body.Driver, true)
    await checkOnEngine(server, call, body, mayComposeRun)
  } catch (error) {
    if (!(error instanceof CodedError)) throw error
    const message = `failed to create network ${body.Name}: ${error.message}`
    throw new CodedError(error.code, message, { details: error.details, cause: error })
  }
}

function isOfCluster({ ConfigOnly, Driver, Ingress, Scope }: NetworkCreateBody): boolean {
  return !ConfigOnly && (Driver === 'overlay' || Ingress || Scope === 'swarm')
}

function requireRole({ rights }: Call, body: NetworkCreateBody): void {
  if (rights.role === 'admin' || (isOfCluster(body) && BUILT_IN.has(body.Driver))) return
  const message = 'only admins may create a network of one machine, or with a plugin: use --driver overlay'
  throw new CodedError('FORBIDDEN', message, { details: { rule: 'network' } })
}

/** @throws {CodedError} INVALID_ARGUMENT, FORBIDDEN, NO_SUCH_OBJECT */
async function checkDriver(server: ServerContext, call: Call, driver: string, ofCluster: boolean): Promise<void> {
  if (ofCluster && (driver === 'host' || driver === 'null')) {
    throw new CodedError('FORBIDDEN', `only one instance of "${driver}" network is allowed`)
  }
  if (BUILT_IN.has(driver) || call.state().kind === 'inactive') return
  const plugin = await networkPlugin(driver, { ...server, places: server.pluginPlaces }, call.signal)
  // A plugin with global scope is refused: the engine is not in swarm mode, so its network would look cluster-wide without being so.
  if (plugin?.isGlobal) {
    const kind = plugin.isManaged ? 'global' : 'legacy'
    throw invalidArgument(`${kind} plugin ${driver} of type NetworkDriver is not supported in swarm mode`)
  }
  if (!plugin && ofCluster) throw new CodedError('NO_SUCH_OBJECT', `plugin ${JSON.stringify(driver)} not found`)
}

async function createOnEngine(server: ServerContext, call: Call, name: string): Promise<void> {
  const state = await managerState(server, call)
  if (state?.view.byName('network', name) !== undefined) throw nameTaken(name)
  // The engine may still have its local network for a removed cluster network of this name. That leftover is removed first.
  const left = state && networkPartOf((await localNetwork(server, call, name)) ?? {})
  if (left?.name === name && !left.hidden) await server.parts.remove(left)
  await passThrough(server.engine, call.request, call.response, call.body)
}

/** @throws {CodedError} CONFLICT, NO_SUCH_OBJECT */
async function checkOnEngine(
  server: ServerContext,
  call: Call,
  { Name, ConfigFrom, Labels }: NetworkCreateBody,
  mayComposeRun = false,
): Promise<void> {
  const local = await localNetwork(server, call, Name)
  // The engine may still have its local network for a removed cluster network of this name. Such a leftover does not count as a conflict.
  const isTaken = local?.Name === Name && networkPartOf(local) === undefined
  // A project moved from Compose leaves the name on the engine to its old network, or to the guard's stand-in for that.
  const isUnused = Object.keys(asObject(local?.Containers)).length === 0
  const movesIn = isOfCompose(local) && (isUnused || mayComposeRun) && Labels?.[STACK_LABEL] !== undefined
  if (isTaken && !movesIn) throw nameTaken(Name)
  const from = ConfigFrom?.Network ?? ''
  const config = from === '' ? undefined : await localNetwork(server, call, from)
  if (from !== '' && (config?.ConfigOnly !== true || config.Name !== from)) {
    throw new CodedError('NO_SUCH_OBJECT', `configuration network ${JSON.stringify(from)} does not exist`)
  }
}
