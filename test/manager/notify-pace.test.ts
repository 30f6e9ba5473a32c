// How many messages a channel may send in a day.

import t from 'tap'
import type { Alert, ChannelType } from '../../src/api/notify/records.ts'
import { afterMessage, isUrgent, isWithinRateLimit } from '../../src/manager/notify/pace.ts'

/** The seconds at which a channel that always has such news sends a message. */
function sentInADay(type: ChannelType, severity: (second: number) => Alert['severity']): readonly number[] {
  const sent: number[] = []
  let channel = { type, paceMs: 0, outcome: { atMs: 0, error: '', failures: 0, retryAtMs: 0 } }
  for (let second = 0; second < 86_400; second += 5) {
    const atMs = 1e12 + second * 1_000
    const alerts = [{ state: 'new', severity: severity(second) } as Alert]
    if (!isWithinRateLimit(channel, atMs) && !isUrgent(channel, alerts, atMs)) continue
    channel = { type, paceMs: afterMessage(channel, atMs), outcome: { ...channel.outcome, atMs } }
    sent.push(second)
  }
  return sent
}

t.test('ntfy gets less than the 250 messages a day that ntfy.sh takes, and never falls silent', async (t) => {
  for (const severity of ['warning', 'critical'] as const) {
    const sent = sentInADay('ntfy', () => severity)
    t.ok(sent.length <= 221, `${sent.length} messages`)
    t.ok(sent.every((second, at) => (sent[at + 1] ?? 86_400) - second <= 420))
  }
  const urgent = sentInADay('ntfy', (second) => (second === 4_000 ? 'critical' : 'warning'))
  t.ok(urgent.includes(4_000), 'a critical problem does not wait behind warnings')
  t.equal(sentInADay('slack', () => 'warning').length, 297)
})
