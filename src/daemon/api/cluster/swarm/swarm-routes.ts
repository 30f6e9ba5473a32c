// /swarm: this node's membership, and the cluster's settings. retirement-routes.ts has /swarm/leave.

import { DEFAULT_ADDRESS_POOL, swarmSpecWithDefaults } from '../../../../api/validation/defaults.ts'
import { validateInit, validateJoin } from '../../../../api/validation/object-checks.ts'
import {
  initDecoder,
  joinDecoder,
  swarmSpecDecoder,
  unlockDecoder,
} from '../../../../api/validation/object-decoders.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { showUnlockKey } from '../../../../manager/ca/unlock-key.ts'
import { requireCluster, updateCluster } from '../../../../manager/control/cluster/cluster.ts'
import { encodeSwarm } from '../../../../manager/render/render.ts'
import { validateSwarmSpec } from '../../../../manager/specs/swarm-spec.ts'
import { unlessRefused } from '../../../../worker/docker/docker-over.ts'
import { remoteAddress } from '../../../addresses.ts'
import type { Engine } from '../../../engine/engine.ts'
import { asObject, asText } from '../../../engine/engine-json.ts'
import type { DiskAccess, MembershipAccess } from '../../cluster-access.ts'
import {
  booleanParameter,
  type Call,
  decodeJson,
  sendEmpty,
  sendJson,
  sendJsonText,
  versionParameter,
} from '../../http/call.ts'
import { leaderRoute, managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import { isFree, requireManager, swarmExists } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

type Server = ServerContext<MembershipAccess & DiskAccess>

export function swarmRoutes(server: Server): readonly Route[] {
  const { cluster } = server
  return [
    managerRoute('GET', '/swarm', { action: 'administer', object: 'cluster', recorded: true }, async (call, state) =>
      sendJsonText(call, 200, encodeSwarm(requireCluster(state.view))),
    ),
    managerRoute(
      'GET',
      '/swarmd/feature-level',
      {
        action: 'read',
        object: 'cluster',
        purpose: "Returns the cluster's feature level.",
        answer: 'FeatureLevelJson',
      },
      async (call, { view }) => sendJson(call, 200, { Level: requireCluster(view).featureLevel }),
    ),
    nodeRoute('POST', '/swarm/init', { action: 'administer', object: 'machine' }, (call) => init(server, call)),
    nodeRoute('POST', '/swarm/join', { action: 'administer', object: 'machine' }, (call) => join(server, call)),
    leaderRoute('POST', '/swarm/update', { action: 'administer', object: 'cluster' }, async (call, state) => {
      const rotate = {
        workerToken: booleanParameter(call, 'rotateWorkerToken'),
        managerToken: booleanParameter(call, 'rotateManagerToken'),
        unlockKey: booleanParameter(call, 'rotateManagerUnlockKey'),
      }
      const version = versionParameter(call, 'swarm')
      const spec = decodeJson(call, swarmSpecDecoder)
      const newJoinToken = (digest: string) => cluster.newJoinToken(digest)
      const control = controlOf(server, state, call)
      await updateCluster(control, version, spec, rotate, newJoinToken, cluster.externalSigner())
      sendEmpty(call, 200)
    }),
    managerRoute(
      'GET',
      '/swarm/unlockkey',
      { action: 'administer', object: 'cluster', recorded: true },
      async (call, state) => sendJson(call, 200, { UnlockKey: showUnlockKey(requireCluster(state.view).unlockKey) }),
    ),
    nodeRoute('POST', '/swarm/unlock', { action: 'administer', object: 'machine' }, async (call) => {
      const state = call.state()
      if (state.kind !== 'locked') {
        requireManager(state)
        throw new CodedError('NOT_LOCKED', 'swarm is not locked')
      }
      await cluster.unlock(decodeJson(call, unlockDecoder).UnlockKey)
      sendEmpty(call, 200)
    }),
  ]
}

/** @throws {CodedError} INVALID_PARAMETER */
export function snapshotIndex(text: string): number {
  if (!/^[1-9]\d{0,14}$/.test(text)) throw refusal(`invalid index of a snapshot: ${JSON.stringify(text)}`)
  return Number(text)
}

/**
 * Refuses an engine that is in swarm mode: two swarms on one machine would conflict over containers and networks.
 * @throws {CodedError} ENGINE_IN_SWARM_MODE
 */
export async function refuseEnginesSwarm(engine: Engine): Promise<void> {
  const info: unknown = await engine.docker(undefined, 'newest').info().catch(unlessRefused)
  const problem = enginesSwarmProblem(engine, asObject(info))
  if (problem !== undefined) throw new CodedError('ENGINE_IN_SWARM_MODE', problem)
}

/**
 * @param info the engine's own answer to `GET /info`
 * @returns a text for the user if the engine is in swarm mode; otherwise undefined
 */
export function enginesSwarmProblem(engine: Engine, info: Readonly<Record<string, unknown>>): string | undefined {
  const state = asText(asObject(info.Swarm).LocalNodeState)
  if (state === '' || state === 'inactive') return undefined
  return `The Docker Engine at ${engine.name} is part of a swarm of its own (${state}). On a manager, save that swarm with \`swarmctl -H ${engine.name} swarm import --output swarm.yml\`. Then take the engine out of it: docker -H ${engine.name} swarm leave --force. On the last manager this deletes its services, secrets, configs and overlay networks`
}

async function init(server: Server, call: Call): Promise<void> {
  const body = decodeJson(call, initDecoder)
  if (body.ForceNewCluster) call.authorized.trail.notes('--force-new-cluster')
  const state = call.state()
  if (!isFree(state) && !body.ForceNewCluster) throw swarmExists()
  // ForceNewCluster starts from a manager's state, so it is refused on a worker. On a machine in no cluster, the flag has no effect.
  if (!isFree(state)) requireManager(state)
  const from = call.query.get('fromSnapshot') ?? ''
  if (from !== '' && !body.ForceNewCluster) throw refusal('fromSnapshot is for ForceNewCluster')
  const fromSnapshot = from === '' ? undefined : snapshotIndex(from)
  // A wrong index must be refused here, before `init` stops this manager.
  const there = server.cluster.snapshots().map(({ index }) => index)
  if (fromSnapshot !== undefined && !there.includes(fromSnapshot))
    throw refusal(`this manager has no snapshot at index ${from}; available: ${there.join(', ') || 'none'}`)
  const given = body.AutoLockManagers ? { ...body.Spec, EncryptionConfig: { AutoLockManagers: true } } : body.Spec
  const spec = swarmSpecWithDefaults(given)
  const view = state.kind === 'manager' ? state.view : undefined
  const stored = (fromSnapshot === undefined ? view : await server.cluster.snapshotState(fromSnapshot))?.cluster()?.spec
  const AutoLockManagers = [spec, stored].some((one) => one?.EncryptionConfig?.AutoLockManagers)
  const Labels = { ...stored?.Labels, ...spec.Labels }
  validateSwarmSpec({ ...spec, Labels, EncryptionConfig: { AutoLockManagers } }, stored)
  const { ListenAddr } = body
  const pools = call.version >= 39 ? body.DefaultAddrPool : undefined
  const SubnetSize = call.version >= 39 ? body.SubnetSize : 0
  const dataPathPort = call.version >= 40 ? body.DataPathPort : 0
  validateInit({ ListenAddr, DefaultAddrPool: pools ?? [], SubnetSize, DataPathPort: dataPathPort })
  await refuseEnginesSwarm(server.engine)
  const nodeId = await server.cluster.init({
    listenAddress: body.ListenAddr,
    advertiseAddress: body.AdvertiseAddr,
    dataPathAddress: body.DataPathAddr,
    dataPathPort,
    defaultAddressPools: pools ?? [DEFAULT_ADDRESS_POOL],
    hasChosenPools: (pools ?? []).length > 0,
    subnetSize: SubnetSize,
    forceNewCluster: body.ForceNewCluster,
    fromSnapshot,
    availability: body.Availability,
    spec,
    given,
  })
  server.events.refresh()
  sendJson(call, 200, nodeId)
}

async function join(server: Server, call: Call): Promise<void> {
  const body = decodeJson(call, joinDecoder)
  if (!isFree(call.state())) throw swarmExists()
  validateJoin(body)
  await refuseEnginesSwarm(server.engine)
  await server.cluster.join({
    listenAddress: body.ListenAddr,
    advertiseAddress: body.AdvertiseAddr,
    dataPathAddress: body.DataPathAddr,
    remoteAddresses: body.RemoteAddrs.map(remoteAddress),
    joinToken: body.JoinToken,
    availability: body.Availability,
  })
  server.events.refresh()
  sendEmpty(call, 200)
}
