// Finds which nodes have data at an absolute path, and how much. A project's first `up` uses this to start where its data is.

import { stat } from 'node:fs/promises'
import { MAX_BIND_SOURCE_LENGTH } from '../../../../api/mounts/bind-sources.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import type { PathContentsJson } from '../../../../api/volumes/json.ts'
import { withinTime } from '../../../../lib/async/within-time.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import type { Clock } from '../../../../lib/time/clock.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { BindProbe } from '../../../../worker/docker/bind-probe.ts'
import { isEmpty, measureTree } from '../../../../worker/volumes/directories.ts'
import { asList, asObject, asText } from '../../../engine/engine-json.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import { sendJson } from '../../http/call.ts'
import { managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'
import { ClusterEngines, hostnameOrId, readyNodes } from '../../view/cluster-engines.ts'

const MAX_PATHS = 50
const MEASURE_WITHIN_MS = 2_000
const ON_NODE = '/swarmd/node-path-contents'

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
        const paths = call.query.getAll('path')
        if (paths.length > MAX_PATHS || paths.some((path) => path[0] !== '/' || path.length > MAX_BIND_SOURCE_LENGTH))
          throw refusal(
            `name at most ${MAX_PATHS} absolute paths, each of at most ${MAX_BIND_SOURCE_LENGTH} characters`,
          )
        const states = await probe.lookAt(paths)
        const found = paths
          .filter((path) => states[path] !== 'missing')
          .map(async (Path) => ({ Path, SizeBytes: states[Path] === 'local' ? await sizeOf(Path, clock) : -1 }))
        sendJson(call, 200, await Promise.all(found))
      },
    ),
  ]
}

/** A node that lacks a path or does not answer has no entry. */
export async function askForContents(
  engines: ClusterEngines,
  view: StoreView,
  paths: readonly string[],
): Promise<readonly PathContentsJson[]> {
  if (paths.length === 0) return []
  const query = new URLSearchParams(paths.slice(0, MAX_PATHS).map((path): [string, string] => ['path', path]))
  const answers = await engines.ask(readyNodes(view), `${ON_NODE}?${query.toString()}`)
  return answers.flatMap(({ node, status, body }) =>
    asList(status === 200 ? tryJson(body) : [])
      .map(asObject)
      .map((one) => ({
        NodeID: node.id,
        Node: hostnameOrId(node),
        Path: asText(one.Path),
        SizeBytes: Number(one.SizeBytes),
      })),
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
