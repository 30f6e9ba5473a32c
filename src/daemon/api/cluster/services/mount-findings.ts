// Asks nodes about the bind sources, volumes and images of a stack that is not deployed yet, for the warnings of its plan.

import { MAX_BIND_SOURCE_LENGTH } from '../../../../api/mounts/bind-sources.ts'
import type { Node } from '../../../../api/objects.ts'
import type { BindSourceStates, Driver, Labels } from '../../../../api/spec.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import type { NodeFindings, NodeQuestions } from '../../../../manager/control/stacks/mount-warnings.ts'
import { BindProbe } from '../../../../worker/docker/bind-probe.ts'
import { TASK_ID_LABEL } from '../../../../worker/docker/container-body.ts'
import { hidesConfig } from '../../../../worker/docker/declared-volumes.ts'
import { asList, asObject, asText, type JsonObject } from '../../../engine/engine-json.ts'
import { sendJson } from '../../http/call.ts'
import { nodeRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'
import type { ClusterEngines } from '../../view/cluster-engines.ts'

/** A plan asks at most this many nodes, each about at most this many paths and images, and does not wait longer for an answer. */
const MAX_NODES = 32
const MAX_PATHS = 100
const MAX_IMAGES = 100
const ANSWER_WITHIN_MS = 1500
/** Nearly every plan asks about images, so a node that hangs must delay it less. */
const IMAGE_WITHIN_MS = 800

/** `GET /swarmd/bind-sources?path=…`: what this node has at these paths. Only admins and managers may ask. */
export function bindSourceRoute({ engine, clock }: ServerContext): Route {
  const probe = new BindProbe(() => engine.docker(), clock)
  return nodeRoute(
    'GET',
    '/swarmd/bind-sources',
    {
      action: 'administer',
      object: 'node',
      purpose: 'Internal: says what this node has at each `path`, for the warnings of a plan.',
      answer: 'BindSourceStates',
    },
    async (call) => {
      const paths = call.query.getAll('path')
      if (
        paths.length > MAX_PATHS ||
        paths.some((path) => !path.startsWith('/') || path.length > MAX_BIND_SOURCE_LENGTH)
      )
        throw refusal(`name at most ${MAX_PATHS} absolute paths, each of at most ${MAX_BIND_SOURCE_LENGTH} characters`)
      sendJson(call, 200, await probe.lookAt(paths))
    },
  )
}

/** A node that does not answer in time has no findings. */
export async function askNodes(
  engines: ClusterEngines,
  questions: readonly NodeQuestions[],
): Promise<ReadonlyMap<string, NodeFindings>> {
  const asked = questions
    .slice(0, MAX_NODES)
    .map(async ({ node, paths, volumes, images }): Promise<[string, NodeFindings]> => {
      const get = async (path: string, query: readonly [string, string][]): Promise<unknown> => {
        if (query.length === 0) return {}
        const [answer] = await engines.ask(
          [node],
          `${path}?${new URLSearchParams([...query]).toString()}`,
          ANSWER_WITHIN_MS,
        )
        return answer?.status === 200 ? tryJson(answer.body) : {}
      }
      const volumesOf = async (image: string): Promise<readonly (readonly [string, readonly string[]])[]> => {
        const config = await imageConfig(engines, node, image)
        return config ? [[image, Object.keys(asObject(config.Volumes))]] : []
      }
      const [sources, listed, declared] = await Promise.all([
        get(
          '/swarmd/bind-sources',
          paths.slice(0, MAX_PATHS).map((path) => ['path', path]),
        ),
        get('/volumes', volumes.length > 0 ? [['filters', JSON.stringify({ name: volumes })]] : []),
        Promise.all(images.slice(0, MAX_IMAGES).map(volumesOf)),
      ])
      const drivers = asList(asObject(listed).Volumes)
        .map(asObject)
        .map((one): [string, Driver] => [
          asText(one.Name),
          { Name: asText(one.Driver), Options: asObject(one.Options) as Labels },
        ])
      return [
        node.id,
        {
          sources: asObject(sources) as BindSourceStates,
          drivers: new Map(drivers),
          imageVolumes: new Map(declared.flat()),
        },
      ]
    })
  return new Map(await Promise.all(asked))
}

/** If the engine hides the image's configuration, the container of a task shows it. undefined if the node cannot tell. */
async function imageConfig(engines: ClusterEngines, node: Node, name: string): Promise<JsonObject | undefined> {
  const get = async (path: string): Promise<unknown> => {
    const [answer] = await engines.ask([node], path, IMAGE_WITHIN_MS)
    return answer?.status === 200 ? tryJson(answer.body) : undefined
  }
  const configOf = (found: unknown): JsonObject | undefined => (found ? asObject(asObject(found).Config) : undefined)
  const image = await get(`/images/${encodeURIComponent(name)}/json`)
  if (!hidesConfig(asObject(image))) return configOf(image)
  const filters = encodeURIComponent(JSON.stringify({ label: [TASK_ID_LABEL] }))
  const containers = asList(await get(`/containers/json?all=1&filters=${filters}`)).map(asObject)
  const container = containers.find(({ ImageID }) => ImageID === asObject(image).Id)
  return container && configOf(await get(`/containers/${encodeURIComponent(asText(container.Id))}/json`))
}
