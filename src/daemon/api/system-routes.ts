// /_ping, /version, /info and /events: the engine's answers, with information about the cluster added. A restricted caller gets only the
// cluster's part.

import { type DiskPressure, pressureText } from '../../api/nodes/disk-pressure.ts'
import { CLUSTER_HEADER, NO_LEADER_HEADER } from '../../api/rbac/api-address.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import { taskSocketOf } from '../../api/settings/cluster-settings.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { encodeClusterInfo } from '../../manager/render/render.ts'
import { NEWEST_MINOR, OLDEST_MINOR, versionText } from '../engine/api-version.ts'
import { asList, asObject, type JsonObject } from '../engine/engine-json.ts'
import { streamScopedEvents } from './cluster/status/scoped-events.ts'
import { enginesSwarmProblem } from './cluster/swarm/swarm-routes.ts'
import type { DiskAccess } from './cluster-access.ts'
import { unlessAbsent } from './engine/absent-engine.ts'
import { streamEvents } from './engine/events-route.ts'
import { type Call, sendAnswer, sendJson, sendJsonText, sendText } from './http/call.ts'
import { nodeRoute, type Route } from './http/router.ts'
import {
  type ClusterState,
  LOCKED,
  localNodeState,
  type ManagerState,
  requireManager,
  swarmHeader,
} from './node-state.ts'
import type { ServerContext } from './server-context.ts'

type Server = ServerContext<DiskAccess>

export function systemRoutes(server: Server): readonly Route[] {
  const { engine } = server
  const ping = async (call: Call) => {
    const { builderVersion } = await engine.limits()
    const { response } = call
    response.setHeader('Cache-Control', 'no-cache, no-store, must-revalidate')
    response.setHeader('Pragma', 'no-cache')
    if (builderVersion !== '') response.setHeader('Builder-Version', builderVersion)
    const state = call.state()
    response.setHeader('Swarm', swarmHeader(state))
    if (state.kind === 'manager' && !state.isLeader && !state.leader) response.setHeader(NO_LEADER_HEADER, '1')
    if (state.kind === 'manager') response.setHeader(CLUSTER_HEADER, state.view.cluster()?.id ?? '')
    sendText(call, 200, 'text/plain; charset=utf-8', call.method === 'HEAD' ? '' : 'OK')
  }
  return [
    nodeRoute('GET', '/_ping', { action: 'read', object: 'api' }, ping),
    nodeRoute('HEAD', '/_ping', { action: 'read', object: 'api' }, ping),
    nodeRoute('GET', '/version', { action: 'read', object: 'api' }, (call) => version(server, call)),
    nodeRoute('GET', '/info', { action: 'read', object: 'machine' }, (call) => info(server, call)),
    nodeRoute('GET', '/events', { action: 'read', object: 'event' }, (call) =>
      (call.rights.role === 'admin' ? streamEvents : streamScopedEvents)(server, call),
    ),
  ]
}

/**
 * Sends a GET request to the engine.
 * @returns the engine's answer; {} if the engine is unreachable but this node is in a cluster; undefined if the engine answered with an
 *   error, which the client has then received
 */
async function fromEngine({ engine }: Server, call: Call, path: string) {
  const asked = async () => engine.get(await engine.versionedPath(call.version, path))
  const answer = await unlessAbsent(call.state(), asked)
  if (answer === undefined) return {}
  const body = tryJson(answer.body)
  if (answer.status === 200 && body !== undefined) return asObject(body)
  sendAnswer(call, answer)
  return undefined
}

const GO_ARCH: Readonly<Record<string, string>> = { x64: 'amd64', arm64: 'arm64', arm: 'arm', ia32: '386' }

async function version(server: Server, call: Call): Promise<void> {
  const own = call.rights.role === 'admin' ? await fromEngine(server, call, '/version') : {}
  if (own === undefined) return
  const { oldestMinor, newestMinor } = await server.engine.limits()
  // Some clients need `Version`, `Os` and `Arch` in this answer. If the engine has not supplied them, swarmd fills in its own values.
  const platform =
    own.Version === undefined ? { Version: server.version, Os: 'linux', Arch: GO_ARCH[process.arch] } : {}
  const component = {
    Name: 'swarmd',
    Version: server.version,
    Details: { ApiVersion: versionText(NEWEST_MINOR), MinAPIVersion: versionText(OLDEST_MINOR) },
  }
  sendJson(call, 200, {
    ...platform,
    ...own,
    Components: [...asList(own.Components), component],
    ApiVersion: versionText(newestMinor),
    MinAPIVersion: versionText(Math.max(OLDEST_MINOR, oldestMinor)),
  })
}

async function info(server: Server, call: Call): Promise<void> {
  const own = call.rights.role === 'admin' ? await fromEngine(server, call, '/info') : nodeInfo(call.state())
  if (own === undefined) return
  const state = call.state()
  const { swarm, labels, ...told } = swarmInfo(state)
  const warnings = [...told.warnings, ...pressureWarnings(state, server.cluster.diskPressure())]
  const { Swarm: _engines, ...rest } = own
  const beside = state.kind === 'inactive' ? undefined : enginesSwarmProblem(server.engine, own)
  if (beside !== undefined) warnings.push(`WARNING: ${beside}`)
  const isAbsent = own.ID === undefined
  if (isAbsent)
    warnings.push(
      `WARNING: the Docker Engine at ${server.engine.name} does not answer: the values above are only the cluster's`,
    )
  if (call.rights.role !== 'admin')
    warnings.push("WARNING: only admins see the engine's values: those above are the cluster's")
  const merged = JSON.stringify({
    ...(isAbsent && state.kind === 'manager' && { Name: hostnameOf(state) }),
    ...rest,
    Labels: [...asList(own.Labels), ...labels],
    Warnings: warnings.length === 0 ? (own.Warnings ?? null) : [...asList(own.Warnings), ...warnings],
  })
  sendJsonText(call, 200, `${merged.slice(0, -1)},"Swarm":${swarm}}`)
}

/** What `node inspect` tells about this machine, in the fields of /info. */
function nodeInfo(state: ClusterState): JsonObject {
  const { view, nodeId } = requireManager(state)
  const { Hostname, Platform, Resources, Engine } = view.get('node', nodeId)?.description ?? {}
  return {
    ID: nodeId,
    Name: Hostname,
    OSType: Platform?.OS,
    Architecture: Platform?.Architecture,
    NCPU: Math.round((Resources?.NanoCPUs ?? 0) / 1e9),
    MemTotal: Resources?.MemoryBytes,
    ServerVersion: Engine?.EngineVersion,
  }
}

const MAX_PRESSURE_WARNINGS = 10

/** Returns warnings about this node's disk pressure and, on a manager, about that of the other nodes. */
function pressureWarnings(state: ClusterState, own: readonly DiskPressure[]): readonly string[] {
  if (state.kind !== 'worker' && state.kind !== 'manager') return []
  const warning = (who: string, disks: readonly DiskPressure[] = []): readonly string[] =>
    disks.map((disk) => `WARNING: ${who} takes no new replicas because of ${pressureText(disk)}`)
  const others = (state.kind === 'manager' ? state.view.list('node') : [])
    .filter(({ id, status }) => id !== state.nodeId && status.state === 'ready')
    .flatMap(({ id, description }) => warning(`node ${description.Hostname || id}`, description.DiskPressure))
  const more = others.length - MAX_PRESSURE_WARNINGS
  return [
    ...warning('this node', own),
    ...others.slice(0, MAX_PRESSURE_WARNINGS),
    ...(more > 0 ? [`WARNING: ${more} more disks are nearly full: \`swarmctl node ls\` lists them`] : []),
  ]
}

function hostnameOf({ view, nodeId }: ManagerState): string {
  return view.get('node', nodeId)?.description.Hostname ?? ''
}

const TWO_MANAGERS = `WARNING: Running Swarm in a two-manager configuration. This configuration provides
         no fault tolerance, and poses a high risk to lose control over the cluster.
         Refer to https://docs.docker.com/engine/swarm/admin_guide/ to configure the
         Swarm for fault-tolerance.`

function swarmInfo(state: ClusterState): {
  readonly swarm: string
  readonly warnings: readonly string[]
  readonly labels: readonly string[]
} {
  const LocalNodeState = localNodeState(state)
  const failure = state.kind === 'error' ? state.message : state.kind === 'locked' ? LOCKED : ''
  const nothing = {
    NodeID: '',
    NodeAddr: '',
    LocalNodeState,
    ControlAvailable: false,
    Error: failure,
    RemoteManagers: null,
  }
  const plain = (fields: object) => ({ swarm: JSON.stringify(fields), warnings: [], labels: [] })
  switch (state.kind) {
    case 'inactive':
    case 'locked':
    case 'error':
      return plain(nothing)
    case 'pending':
      return plain({ ...nothing, NodeID: state.nodeId })
    case 'worker':
      return plain({
        ...nothing,
        NodeID: state.nodeId,
        NodeAddr: state.nodeAddress,
        RemoteManagers: state.managers.map(({ nodeId, address }) => ({ NodeID: nodeId, Addr: address })),
      })
    case 'manager': {
      const managers = state.view
        .managers()
        .flatMap((node) => (node.manager === undefined ? [] : [{ NodeID: node.id, Addr: node.manager.address }]))
      const warnings = managers.length === 2 ? [TWO_MANAGERS] : []
      const fields = JSON.stringify({
        NodeID: state.nodeId,
        NodeAddr: state.nodeAddress,
        LocalNodeState,
        ControlAvailable: true,
        Error: failure,
        RemoteManagers: managers,
        Nodes: state.view.count('node'),
        Managers: managers.length,
        ...(warnings.length === 0 ? {} : { Warnings: warnings }),
      })
      const cluster = state.view.cluster()
      return {
        swarm: cluster === undefined ? fields : `${fields.slice(0, -1)},"Cluster":${encodeClusterInfo(cluster)}}`,
        warnings,
        labels: cluster === undefined ? [] : [`${CLUSTER.taskSocket.label}=${taskSocketOf(cluster.spec)}`],
      }
    }
  }
}
