// The requests that take a node out of the cluster: the progress of a drain, `swarm leave` and `node rm`. Without `force`, the last two
// wait for volumes that are being moved, and refuse if data would stay behind.

import { isFolder } from '../../../../api/mounts/stored-folders.ts'
import {
  type BlockerJson,
  blockersText,
  NOTES_HEADER,
  type NodeRemovalJson,
  retirementRefusal,
} from '../../../../api/volumes/retirement.ts'
import { CodedError, errorCode, errorMessage } from '../../../../lib/errors.ts'
import { leaveRefusal } from '../../../../manager/control/cluster/cluster.ts'
import { drainOf } from '../../../../manager/control/cluster/drain.ts'
import { dataRefusal, removalRefusal, removeNode } from '../../../../manager/control/cluster/nodes.ts'
import { closedPortNotes } from '../../../../manager/problems/closed-ports.ts'
import { find, findOptional } from '../../../../manager/store/lookup.ts'
import { removalNotes } from '../../../../manager/volumes/advice/removal-notes.ts'
import { volumeBlockers } from '../../../../manager/volumes/removal/retirement.ts'
import type { RetirementAccess, VolumeAccess } from '../../cluster-access.ts'
import { type Call, flagParameter, sendEmpty, sendJson } from '../../http/call.ts'
import { leaderRoute, nodeRoute, type Route } from '../../http/router.ts'
import { type ManagerState, noLeader, notInSwarm, observationOf, requireManager } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'
import { awaitRetirement } from './await-retirement.ts'

type Server = ServerContext<RetirementAccess & VolumeAccess>

export function retirementRoutes(server: Server): readonly Route[] {
  return [
    leaderRoute(
      'GET',
      '/swarmd/nodes/{id}/drain',
      {
        action: 'administer',
        object: 'node',
        purpose: 'Returns what the drain of a node still waits for.',
        answer: 'DrainJson',
      },
      async (call, { view }) => {
        const drain = drainOf(view, find(view, 'node', call.id), server.clock.wallMs())
        const { keeper } = server.cluster.volumeLoops()
        const Holds = drain.Holds.map((blocker) => ({ ...blocker, Transfer: keeper.transferOf(blocker.ID) }))
        sendJson(call, 200, { ...drain, Holds })
      },
    ),
    nodeRoute(
      'GET',
      '/swarmd/retirement',
      {
        action: 'administer',
        object: 'machine',
        purpose: 'Lists the data that keeps this worker from leaving the cluster.',
        answer: '{ Holds } with BlockerJson[]',
      },
      async (call) => {
        const { cluster } = server
        // The list is empty unless this node is a worker, because only a worker waits for its volumes before it leaves.
        sendJson(call, 200, { Holds: call.state().kind === 'worker' ? await cluster.ownProgress() : [] })
      },
    ),
    nodeRoute('POST', '/swarm/leave', { action: 'administer', object: 'machine' }, (call) => leave(server, call)),
    nodeRoute('DELETE', '/nodes/{id}', { action: 'administer', object: 'node' }, (call) => remove(server, call)),
  ]
}

async function leave(server: Server, call: Call): Promise<void> {
  const { cluster } = server
  const force = flagParameter(call, 'force')
  const before = call.state()
  if (before.kind === 'worker' && !force) {
    if (before.managerWaitsFor && before.hasJoined) throw startingManagerRefusal(before.managerWaitsFor)
    await awaitOwnVolumes(server, call, before.nodeId)
    if (call.signal.aborted) return
  }
  const state = call.state()
  if (state.kind === 'inactive') throw notInSwarm()
  if (state.kind === 'locked' && !force) {
    throw new CodedError(
      'SWARM_LOCKED',
      'Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.',
    )
  }
  if (state.kind === 'error' && state.isDamaged && !force)
    throw new CodedError('CONFLICT', `${state.message} To delete the state and leave all the same, use \`--force\`.`)
  if (state.kind === 'manager' && !force) throw managerLeaveRefusal(state, server.clock.wallMs())
  await cluster.leave(force)
  server.events.refresh()
  sendEmpty(call, 200)
}

function startingManagerRefusal(awaited: string): CodedError {
  return new CodedError(
    'NOT_MANAGER',
    `You are attempting to leave the swarm on a manager that is still starting, and waits for ${awaited}. Let it start first. If it is the last manager, leaving erases all current state of the swarm. Use \`--force\` to ignore this message.`,
  )
}

/**
 * The error for `swarm leave` on a manager. Docker's text recommends `--force`, so the error also lists the data that would stay behind on
 * this node. The last manager gets no such list, because all services end when it leaves.
 */
function managerLeaveRefusal(state: ManagerState, nowMs: number): CodedError {
  const { view, nodeId } = state
  const refusal = leaveRefusal(view, nodeId, observationOf(state))
  const isLast = !view.list('node').some(({ id, manager }) => manager && id !== nodeId)
  const blockers = isLast ? [] : volumeBlockers(view, nodeId, nowMs)
  if (blockers.length === 0) return refusal
  const demote = `After \`swarmctl node demote ${nodeId}\`, \`swarm leave\` needs no \`--force\` and waits for moves.`
  const data = `With \`--force\`, data would stay behind on this node:\n${blockersText(blockers)}\n${demote}`
  return new CodedError(refusal.code, `${refusal.message}\n${data}`)
}

async function awaitOwnVolumes(server: Server, call: Call, nodeId: string): Promise<void> {
  const { cluster, clock } = server
  let known: readonly BlockerJson[] | undefined
  const look = async (): Promise<readonly BlockerJson[]> => {
    const state = call.state()
    if (state.kind === 'error') return []
    // In the meantime, another request may have made this machine leave the cluster, and even join again under a new node id.
    if (!('nodeId' in state) || state.nodeId !== nodeId) throw notInSwarm()
    known = await cluster.ownBlockers()
    return known
  }
  let lasting: readonly BlockerJson[]
  try {
    lasting = await awaitRetirement(await look(), look, clock, call.signal)
  } catch (error) {
    if (errorCode(error) !== 'NO_MANAGER') throw error
    const Advice = ['Drain the node, and try again when `swarmctl volume ls` on a manager shows the data elsewhere']
    const suspects = known ?? (await suspectedData(server))
    lasting = suspects.map((blocker) => ({ ...blocker, Passes: false, State: errorMessage(error), Advice }))
  }
  if (lasting.length > 0) throw new CodedError('CONFLICT', retirementRefusal('This node', lasting))
}

async function suspectedData({ cluster }: Server): Promise<readonly Pick<BlockerJson, 'ID' | 'Subject' | 'Loss'>[]> {
  return (await cluster.ownData()).map(({ name, serviceName }) => ({
    ID: name,
    Subject: `${isFolder(name) ? 'directory' : 'volume'} ${name}`,
    Loss: `${serviceName} may lose this data`,
  }))
}

async function remove(server: Server, call: Call): Promise<void> {
  const force = flagParameter(call, 'force')
  if (!force && !call.forwarded) await awaitNodesVolumes(server, call)
  await server.onLeader(call, async (state) => {
    const node = findOptional(state.view, 'node', call.id)
    await removeNode(controlOf(server, state, call), call.id, force)
    if (call.request.headers[NOTES_HEADER] !== '1') return sendEmpty(call, 200)
    const answer: NodeRemovalJson = {
      Notes: node
        ? [...removalNotes(state.view, node.id, server.clock.wallMs()), ...closedPortNotes(state.view, node)]
        : [],
    }
    sendJson(call, 200, answer)
  })
}

/**
 * Makes `node rm` wait for the node's volumes to move. A stale store on a follower does no harm here, because the leader checks again when
 * it removes the node.
 */
async function awaitNodesVolumes({ cluster, clock }: Server, call: Call): Promise<void> {
  const { view } = requireManager(call.state())
  const node = findOptional(view, 'node', call.id)
  if (!node) return
  const read = (): readonly BlockerJson[] => {
    const current = view.get('node', node.id)
    return !current || removalRefusal(current, false) ? [] : volumeBlockers(view, node.id, clock.wallMs())
  }
  const look = async (): Promise<readonly BlockerJson[]> => {
    await cluster.readIndex().catch(() => {
      requireManager(call.state())
      throw noLeader()
    })
    return read()
  }
  if (read().length === 0) return
  const lasting = await awaitRetirement(await look(), look, clock, call.signal)
  if (lasting.length > 0) throw dataRefusal(view, node.id, lasting)
}
