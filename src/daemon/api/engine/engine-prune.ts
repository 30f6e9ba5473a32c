// Prunes the engine's own networks, but not the local networks that the engine has for cluster networks.

import { refusal } from '../../../api/validation/refusal.ts'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import { durationMs, hasDays } from '../../../lib/go-text/units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { hasLabels, parseFilters } from '../../../manager/control/filters.ts'
import { NETWORK_ID_KEY } from '../../../overlay/records/driver-options.ts'
import type { EngineAnswer } from '../../engine/engine.ts'
import { asList, asObject, asText } from '../../engine/engine-json.ts'
import { type Call, parameter } from '../http/call.ts'
import type { ServerContext } from '../server-context.ts'

/**
 * Sends the prune request with a `label!` filter that spares swarmd's networks. The engine spares only networks that have all labels in
 * `label!`, so swarmd cannot add its own label to the user's filter. If the user gives that filter, the engine only validates the request,
 * and swarmd removes the networks one by one.
 */
export async function pruneEngineNetworks({ engine, clock }: ServerContext, call: Call): Promise<EngineAnswer> {
  const filters = parseFilters(parameter(call, 'filters'))
  const isByHand = filters.has('label!')
  // With `isByHand`, the filter asks for networks that both have and lack the label, so that the engine itself removes nothing.
  const ours = { 'label!': [NETWORK_ID_KEY], ...(isByHand && { label: [NETWORK_ID_KEY] }) }
  const query = new URLSearchParams(call.query)
  query.set('filters', JSON.stringify({ ...Object.fromEntries(filters), ...ours }))
  const answer = await engine.get(`${await engine.versionedPath(call.version, '/networks/prune')}?${query}`, 'POST')
  if (answer.status !== 200 || !isByHand) return answer
  const [until] = filters.get('until') ?? []
  const untilMs = until === undefined ? Number.POSITIVE_INFINITY : parsePruneTime(until, clock.wallMs())
  const path = await engine.versionedPath(41, '/networks')
  const listing = await engine.get(path)
  if (listing.status !== 200) return listing
  const removed: string[] = []
  for (const { Id, Name, Labels, Created, ConfigOnly, Scope } of asList(tryJson(listing.body)).map(asObject)) {
    const labels = Object.fromEntries(Object.entries(asObject(Labels)).map(([key, value]) => [key, asText(value)]))
    const isSpared = NETWORK_ID_KEY in labels || ConfigOnly === true || Scope === 'swarm'
    const isAsked = hasLabels(filters, 'label', labels) && !hasLabels(filters, 'label!', labels)
    if (isSpared || !isAsked || parseTime(asText(Created)) > untilMs) continue
    // the engine refuses to remove its predefined networks and those in use
    if ((await engine.get(`${path}/${asText(Id)}`, 'DELETE')).status === 204) removed.push(asText(Name))
  }
  return { ...answer, body: JSON.stringify({ NetworksDeleted: removed.length === 0 ? null : removed }) }
}

const DATE = /^\d{4}-\d{2}-\d{2}(T\d{2}:\d{2}(:\d{2}(\.\d+)?)?)?(Z|[+-]\d{2}:\d{2})?$/

/**
 * Parses `until` as dockerd does (a Unix time, a date, or a Go duration before now) into milliseconds since 1970.
 * @throws {CodedError} INVALID_PARAMETER
 */
export function parsePruneTime(text: string, nowMs: number): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1000
  // Days are refused, because the engine gets the same filter and does not support them.
  const agoMs = hasDays(text) ? undefined : durationMs(text)
  if (agoMs !== undefined) return nowMs - agoMs
  const timeMs = DATE.test(text) ? parseTime(text) : Number.NaN
  if (Number.isNaN(timeMs)) throw refusal(`failed to parse value as time or duration: ${JSON.stringify(text)}`)
  return timeMs
}
