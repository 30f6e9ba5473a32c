// Lists and inspects the engine's containers. Their networks are shown with the names and ids that they have in the cluster.

import { SECRET_VARIABLES_LABEL } from '../../../api/specs/secret-variables.ts'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import { SecretMask } from '../../../lib/text/secret-mask.ts'
import { filterText, parseFilters } from '../../../manager/control/filters.ts'
import { HIDDEN } from '../../../manager/rbac/hidden-values.ts'
import { TASK_ID_LABEL } from '../../../worker/docker/container-body.ts'
import { asList, asObject, asText, type JsonObject } from '../../engine/engine-json.ts'
import type { NetworkParts } from '../../engine/network-parts.ts'
import { type Call, sendAnswer, sendJson } from '../http/call.ts'
import { nodeRoute, type Route } from '../http/router.ts'
import type { ServerContext } from '../server-context.ts'
import { ExposedPorts, withExposedPorts } from './exposed-ports.ts'
import { namesOf } from './network-names.ts'
import { type NetworkNames, networkIdsOf, shownContainer } from './network-view.ts'

export function containerRoutes(server: ServerContext): readonly Route[] {
  const exposed = new ExposedPorts(server.engine)
  return [
    nodeRoute('GET', '/containers/json', { action: 'read', object: 'container' }, (call) =>
      list(server, exposed, call),
    ),
    nodeRoute('GET', '/containers/{id}/json', { action: 'read', object: 'container' }, (call) => inspect(server, call)),
  ]
}

function isOnCluster(container: JsonObject, { parts }: NetworkNames): boolean {
  return networkIdsOf(container).some((id) => parts.has(id))
}

async function list(server: ServerContext, exposed: ExposedPorts, call: Call): Promise<void> {
  const path = await server.engine.versionedPath(call.version, '/containers/json')
  const query = withTaskFilter(call.query)
  const search = await engineSearch(server.parts, { query, search: query === call.query ? call.search : `?${query}` })
  const answer = await server.engine.get(`${path}${search}`)
  const containers = answer.status === 200 ? asList(tryJson(answer.body)).map(asObject) : []
  const wanted = tasksExcluded(call.query) ? withoutTasks(containers, call.query) : containers
  const names = await namesOf(server, call, wanted.flatMap(networkIdsOf))
  const shown = await Promise.all(
    wanted.map(async (container) => {
      const named = shownContainer(container, names)
      return container.State === 'running' && isOnCluster(container, names) ? exposed.listed(named) : named
    }),
  )
  const isSame = wanted === containers && shown.every((container, at) => container === containers[at])
  if (isSame) sendAnswer(call, answer)
  else sendJson(call, 200, shown)
}

/**
 * The value of the client's filter `is-task`. undefined if it is absent or invalid: the engine then gets the filter as
 * it is, and refuses an invalid one.
 */
function taskFilter(query: URLSearchParams): boolean | undefined {
  const text = query.get('filters') ?? ''
  if (!text.includes('"is-task"')) return undefined
  const [value, ...others] = parseFilters(text).get('is-task') ?? []
  if (others.length > 0) return undefined
  return ['1', 'true'].includes(value ?? '') ? true : ['0', 'false'].includes(value ?? '') ? false : undefined
}

function tasksExcluded(query: URLSearchParams): boolean {
  return taskFilter(query) === false
}

/**
 * Removes the filter `is-task` from the query, because the engine knows only the tasks of its own Swarm mode. For
 * `is-task=true`, the engine filters by the label of swarmd's tasks instead. For `is-task=false`, `withoutTasks`
 * filters the engine's answer, because an engine cannot filter for a missing label.
 */
function withTaskFilter(query: URLSearchParams): URLSearchParams {
  const wanted = taskFilter(query)
  if (wanted === undefined) return query
  const filters = new Map(parseFilters(query.get('filters') ?? ''))
  filters.delete('is-task')
  if (wanted) filters.set('label', [...(filters.get('label') ?? []), TASK_ID_LABEL])
  const changed = new URLSearchParams(query)
  changed.set('filters', filterText(filters))
  if (!wanted && Number(changed.get('limit') ?? 0) > 0) {
    // `withoutTasks` applies the limit after it has removed the tasks, so the engine must not apply it. With a limit,
    // Docker also lists stopped containers; `all` does the same without a limit.
    changed.delete('limit')
    changed.set('all', '1')
  }
  return changed
}

function withoutTasks(containers: readonly JsonObject[], query: URLSearchParams): readonly JsonObject[] {
  const plain = containers.filter(({ Labels }) => asObject(Labels)[TASK_ID_LABEL] === undefined)
  const limit = Number(query.get('limit') ?? 0)
  return limit > 0 ? plain.slice(0, limit) : plain
}

async function inspect(server: ServerContext, call: Call): Promise<void> {
  const path = await server.engine.versionedPath(call.version, `/containers/${encodeURIComponent(call.id)}/json`)
  const answer = await server.engine.get(`${path}${call.search}`)
  const container = answer.status === 200 ? asObject(tryJson(answer.body)) : {}
  const names = await namesOf(server, call, networkIdsOf(container))
  const named = withoutSecretValues(shownContainer(container, names))
  const isExposed = asObject(container.State).Running === true && isOnCluster(container, names)
  const shown = isExposed ? withExposedPorts(named) : named
  // If nothing has changed, the engine's own text is sent, because JSON.parse would round large numbers.
  if (shown === container) sendAnswer(call, answer)
  else sendJson(call, 200, shown)
}

/**
 * Returns the query string for the engine. In the client's filter `network`, the engine's ids replace ids of cluster
 * networks, and are added to their names.
 */
export async function engineSearch(parts: NetworkParts, call: Pick<Call, 'query' | 'search'>): Promise<string> {
  const filters = call.query.get('filters') ?? ''
  if (!/"network"/.test(filters)) return call.search // passed on even if invalid: the engine then refuses it
  const given = parseFilters(filters)
  const wanted = given.get('network')
  if (wanted === undefined) return call.search
  const shown = (await parts.list()).filter(({ hidden }) => !hidden)
  const values = wanted.flatMap((value) => [
    shown.find(({ clusterId }) => clusterId === value)?.engineId ?? value,
    ...shown.filter(({ name }) => name === value).map(({ engineId }) => engineId),
  ])
  const query = new URLSearchParams(call.query)
  query.set('filters', filterText(new Map([...given, ['network', values]])))
  return `?${query.toString()}`
}

/**
 * Hides the variables that hold secrets in an inspected container, and their values in the output of health checks, from admins too.
 * @returns the same object if the container has no such variables
 */
export function withoutSecretValues(container: JsonObject): JsonObject {
  const config = asObject(container.Config)
  const listed = asText(asObject(config.Labels)[SECRET_VARIABLES_LABEL])
  if (listed === '') return container
  const names = new Set(listed.split(','))
  const values: string[] = []
  const Env = asList(config.Env).map((entry) => {
    const [name = ''] = asText(entry).split('=', 1)
    if (!names.has(name)) return entry
    values.push(asText(entry).slice(name.length + 1))
    return `${name}=${HIDDEN}`
  })
  const shown = { ...container, Config: { ...config, Env } }
  const state = asObject(container.State)
  const health = asObject(state.Health)
  if (asList(health.Log).length === 0) return shown
  const mask = new SecretMask(values)
  const Log = asList(health.Log)
    .map(asObject)
    .map((check) => ({ ...check, Output: mask.apply(asText(check.Output)) }))
  return { ...shown, State: { ...state, Health: { ...health, Log } } }
}
