// GET /events for a restricted caller: events of the objects that the caller sees, and starts and exits of their containers on all nodes.

import { untilAborted } from '../../../../lib/async/scope.ts'
import { sleep } from '../../../../lib/time/clock.ts'
import { encodeEvent, matchesEvent } from '../../../../manager/control/events/events.ts'
import { type OwnedEvent, shownEvent } from '../../../../manager/control/events/shown-events.ts'
import { parseFilters } from '../../../../manager/control/filters.ts'
import { eventSpan, MAX_BUFFERED_BYTES } from '../../engine/events-route.ts'
import { type Call, parameter } from '../../http/call.ts'
import { eventFormat } from '../../http/event-format.ts'
import { requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'

export async function streamScopedEvents({ events: hub, clock }: ServerContext, call: Call): Promise<void> {
  const filters = parseFilters(parameter(call, 'filters'))
  const { sinceMs, untilMs } = eventSpan(call.query)
  const { view } = requireManager(call.state())
  hub.refresh()
  const { response } = call
  const { contentType, encode } = eventFormat(call.request, call.version)
  response.writeHead(200, { 'Content-Type': contentType }).flushHeaders()
  const write = (owned: OwnedEvent): void => {
    const event = owned.wallMs <= (untilMs ?? Infinity) ? shownEvent(view, call.rights, owned) : undefined
    if (!event || !matchesEvent(filters, event)) return
    if (response.writableLength > MAX_BUFFERED_BYTES) response.destroy()
    else response.write(encode(encodeEvent(event)))
  }
  if (sinceMs !== undefined || untilMs !== undefined) {
    const past = [...hub.history, ...hub.containers.history].filter(({ wallMs }) => wallMs >= (sinceMs ?? -Infinity))
    for (const event of past.sort((a, b) => a.wallMs - b.wallMs)) write(event)
  }
  const stops = [hub.subscribe(write), hub.containers.subscribe(write)]
  try {
    if (untilMs === undefined) await untilAborted(call.signal)
    else await sleep(clock, Math.max(0, untilMs - clock.wallMs()), call.signal)
  } finally {
    for (const stop of stops) stop()
    response.end()
  }
}
