// Which clients of a draining task count as paused, by successive listings of its sockets.

import t from 'tap'
import { inboundOf } from '../../src/overlay/kernel/container-sockets.ts'
import { PausedClients } from '../../src/overlay/kernel/paused-clients.ts'

const socket = (details: string, queues = 'ESTAB 0 900', peerPort = 4001): string =>
  `${queues} 10.0.1.12:80 10.0.1.21:${peerPort} cubic data_segs_out:9 data_segs_in:1 ${details}`

/** The first second of a drain of 20 s in which a connection no longer counts. */
function pausedAt(listingAt: (second: number) => string): number | undefined {
  let second = 0
  const paused = new PausedClients({ nowMs: () => second * 1_000 }, 5_000)
  for (; second <= 20; second++) if (paused.leaveOut(listingAt(second)) !== listingAt(second)) return second
  return undefined
}

t.test('a client is paused when it has acknowledged none of its data for 5 s', async (t) => {
  const cases: readonly (readonly [string, (second: number) => string, number | undefined])[] = [
    ['a window that closed long ago', () => socket('bytes_acked:7 lastsnd:13000'), 0],
    ['a window that closed 2 s ago', (s) => socket(`bytes_acked:7 lastsnd:${2_000 + s * 1_000}`), 3],
    ['a program that has closed its socket', () => socket('bytes_acked:7 lastsnd:13000', 'FIN-WAIT-1 0 900'), 0],
    ['a client that has vanished', () => socket('bytes_acked:7 lastsnd:200 unacked:3'), 5],
    ['a client that stops during the drain', (s) => socket(`bytes_acked:${Math.min(s, 8)}`), 13],
    ['a client that reads every 4 s', (s) => socket(`bytes_acked:${Math.floor(s / 4)}`), undefined],
    ['the last data on a slow link', (s) => socket(`bytes_acked:${s} lastsnd:9000 unacked:40`), undefined],
    ['a slow answer', () => socket('bytes_acked:7 lastsnd:13000', 'ESTAB 0 0'), undefined],
    ['data after a silence', (s) => socket('bytes_acked:7 unacked:1', `ESTAB 0 ${s < 10 ? 0 : 9}`), 15],
    ['a listener', () => 'LISTEN 0 511 *:40000 *:* cubic', undefined],
  ]
  for (const [fact, listingAt, second] of cases) t.equal(pausedAt(listingAt), second, fact)
})

t.test('a paused client holds nothing with a further request, and a reading one beside it still counts', async (t) => {
  const listing = [
    socket('bytes_acked:7 lastsnd:13000 lastrcv:9000', 'ESTAB 74 900'),
    socket('bytes_acked:7 lastsnd:10 lastrcv:9000', 'ESTAB 0 900', 4002),
  ].join('\n')
  const kept = new PausedClients({ nowMs: () => 0 }, 5_000).leaveOut(listing)
  t.match(inboundOf(kept, ['10.0.1.12']), { connections: 1, unanswered: 0, unserved: 0, undelivered: 1 })
})
