// Finds which nodes have data at an absolute path, and how much. A project's first `up` uses this to start where its data is.

import { stat } from 'node:fs/promises'
import { MAX_BIND_SOURCE_LENGTH } from '../../../../api/mounts/bind-sources.ts'
import type { Node } from '../../../../api/objects.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import type { NodePathJson, PathContentsJson } from '../../../../api/volumes/json.ts'
import { withinTime } from '../../../../lib/async/within-time.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import { folderIdOf } from '../../../../lib/files/folder-id.ts'
import { orIfAbsent } from '../../../../lib/files/or-if-absent.ts'
import { lastLink, resolved } from '../../../../lib/files/resolved.ts'
import type { Clock } from '../../../../lib/time/clock.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { BindProbe } from '../../../../worker/docker/bind-probe.ts'
import { isEmpty, measureTree } from '../../../../worker/volumes/directories.ts'
import { asList, asObject, asText } from '../../../engine/engine-json.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import { type Call, sendJson } from '../../http/call.ts'
import { managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'
import { ClusterEngines, hostnameOrId, readyNodes } from '../../view/cluster-engines.ts'

const MAX_PATHS = 50
const MEASURE_WITHIN_MS = 2_000
const ON_NODE = '/swarmd/node-path-contents'
const IDENTITIES = '/swarmd/node-paths'

export function pathContentsRoutes(server: ServerContext<StreamAccess>): readonly Route[] {
  const { engine, clock } = server
  const engines = new ClusterEngines(server.cluster, clock)
  const probe = new BindProbe(() => engine.docker(), clock)
  const action = { action: 'administer', object: 'node' } as const
  return [
    managerRoute(
      'GET',
      '/swarmd/path-contents',
      {
        ...action,
        purpose: 'Lists the nodes that have something at each `path`, with its size.',
        answer: 'PathContentsJson[]',
      },
      async (call, { view }) => sendJson(call, 200, await askForContents(engines, view, call.query.getAll('path'))),
    ),
    nodeRoute(
      'GET',
      ON_NODE,
      {
        ...action,
        purpose: 'Internal: returns the size of what this node has at each `path`.',
        answer: 'a list of { Path, SizeBytes }',
      },
      async (call) => {
        const paths = pathsOf(call)
        const states = await probe.lookAt(paths)
        const found = paths
          .filter((path) => states[path] !== 'missing')
          .map(async (Path) => ({ Path, SizeBytes: states[Path] === 'local' ? await sizeOf(Path, clock) : -1 }))
        sendJson(call, 200, await Promise.all(found))
      },
    ),
    managerRoute(
      'GET',
      '/swarmd/nodes/{id}/paths',
      {
        ...action,
        purpose: 'Returns where each `path` leads on the node, and which folder it is.',
        answer: 'NodePathJson[]',
      },
      async (call, { view }) => {
        const nodes = readyNodes(view).filter(({ id }) => id === call.id)
        const found = await ask(engines, nodes, IDENTITIES, pathsOf(call))
        sendJson(
          call,
          200,
          found.map(({ node, answer }) => ({ ...answer, NodeID: node.id, Node: hostnameOrId(node) })),
        )
      },
    ),
    nodeRoute(
      'GET',
      IDENTITIES,
      { ...action, purpose: 'Internal: returns where each `path` leads on this node.', answer: 'NodePathJson[]' },
      async (call) => {
        const paths = pathsOf(call)
        const states = await probe.lookAt(paths)
        const answering = paths.filter((path) => states[path] !== 'unknown')
        sendJson(call, 200, (await Promise.all(answering.map((path) => identify(path).catch(() => [])))).flat())
      },
    ),
  ]
}

function pathsOf({ query }: Call): readonly string[] {
  const paths = query.getAll('path')
  if (paths.length <= MAX_PATHS && paths.every((path) => path[0] === '/' && path.length <= MAX_BIND_SOURCE_LENGTH))
    return paths
  throw refusal(`name at most ${MAX_PATHS} absolute paths, each of at most ${MAX_BIND_SOURCE_LENGTH} characters`)
}

async function identify(Path: string): Promise<Omit<NodePathJson, 'Node' | 'NodeID'>> {
  const [RealPath, stats] = await Promise.all([resolved(Path), orIfAbsent(stat(Path), undefined)])
  const LastLink = await lastLink(Path)
  if (!stats) return { Path, RealPath, LastLink, IsFile: false, IsEmpty: true, FolderID: '' }
  const IsEmpty = stats.isDirectory() ? await isEmpty(Path) : stats.size === 0
  return { Path, RealPath, LastLink, IsFile: stats.isFile(), IsEmpty, FolderID: folderIdOf(Path) }
}

/** A node that lacks a path or does not answer has no entry. */
export async function askForContents(
  engines: ClusterEngines,
  view: StoreView,
  paths: readonly string[],
): Promise<readonly PathContentsJson[]> {
  const found = await ask(engines, readyNodes(view), ON_NODE, paths.slice(0, MAX_PATHS))
  return found.map(({ node, answer }) => ({
    NodeID: node.id,
    Node: hostnameOrId(node),
    Path: asText(answer.Path),
    SizeBytes: Number(answer.SizeBytes),
  }))
}

async function ask(
  engines: ClusterEngines,
  nodes: readonly Node[],
  route: string,
  paths: readonly string[],
): Promise<readonly { readonly node: Node; readonly answer: Readonly<Record<string, unknown>> }[]> {
  if (paths.length === 0) return []
  const query = new URLSearchParams(paths.map((path): [string, string] => ['path', path]))
  const answers = await engines.ask(nodes, `${route}?${query.toString()}`)
  return answers.flatMap(({ node, status, body }) =>
    asList(status === 200 ? tryJson(body) : []).map((one) => ({ node, answer: asObject(one) })),
  )
}

async function sizeOf(path: string, clock: Clock): Promise<number> {
  try {
    const stats = await stat(path)
    if (!stats.isDirectory()) return stats.size
    if (await isEmpty(path)) return 0
    return (await withinTime(clock, MEASURE_WITHIN_MS, undefined, (signal) => measureTree(path, signal))).sizeBytes || 1
  } catch {
    return -1
  }
}
