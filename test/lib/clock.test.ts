// Sleeping with several signals, and times as text.

import { getEventListeners } from 'node:events'
import t from 'tap'
import { formatTime, parseTime, sleep } from '../../src/lib/time/clock.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

t.test('any signal ends a sleep, which leaves nothing at the others', async (t) => {
  const [lasting, wake] = [new AbortController(), new AbortController()]
  const sleeping = sleep(new VirtualClock(), 1000, lasting.signal, wake.signal)
  t.equal(getEventListeners(lasting.signal, 'abort').length, 1)
  wake.abort()
  await sleeping
  await sleep(new VirtualClock(), 1000, lasting.signal, wake.signal)
  t.same(getEventListeners(lasting.signal, 'abort'), [])
})

t.test('a time does not depend on the one before', async (t) => {
  t.ok(Number.isNaN(parseTime('')))
  t.equal(parseTime(formatTime(1500.7)), 1500)
  t.equal(parseTime('1970-01-01T00:00:02.000999999Z'), 2000)
  t.equal(formatTime(1501), '1970-01-01T00:00:01.501000000Z')
})
