// The values of `backup restore --at`.

import t from 'tap'
import { parseMoment } from '../../src/cli/commands/volume/parse-moment.ts'
import { parseTime } from '../../src/lib/time/clock.ts'

const NOW_MS = parseTime('2026-03-01T23:30:00Z')
const HOUR_MS = 3_600_000
const parse = (text: string): ReturnType<typeof parseMoment> => parseMoment(text, NOW_MS, 'Europe/Berlin')

t.test('ages', async (t) => {
  const hours = {
    '2 hours ago': 2,
    ' An  Hour ago': 1,
    '2h': 2,
    '1h30m': 1.5,
    '1 day and 3 hours ago': 27,
    '1.5 days': 36,
    '1 week ago': 168,
  }
  for (const [text, count] of Object.entries(hours)) t.same(parse(text), { AgoMs: count * HOUR_MS }, text)
})

t.test('a time is local unless it names a zone, and a day means its end', async (t) => {
  const times = {
    '2026-02-01 14:30': '2026-02-01T13:30:00.999',
    '2026-07-01 14:30:05': '2026-07-01T12:30:05.999',
    '2026-02-01T14:30:05Z': '2026-02-01T14:30:05.999',
    '2026-02-01T14:30:05.25-05:00': '2026-02-01T19:30:05.250',
    '2026-02-01 14:30 UTC': '2026-02-01T14:30:00.999',
    '2026-02-01': '2026-02-01T22:59:59.999',
    yesterday: '2026-03-01T22:59:59.999',
    'yesterday 9:00': '2026-03-01T08:00:00.999',
    '0:10': '2026-03-01T23:10:00.999',
    '2025-10-26 02:30': '2025-10-26T00:30:00.999',
  }
  for (const [text, time] of Object.entries(times)) t.same(parse(text), { At: `${time}000000Z` }, text)
})

t.test('ids, and texts that are no time', async (t) => {
  t.same([parse('0A1b2c3d'), parse('latest')], [{ Snapshot: '0a1b2c3d' }, {}])
  for (const text of [
    '',
    'ago',
    '2',
    '-2h',
    'in 2 hours',
    '2 fortnights',
    '2026-02-30',
    '25:00',
    '01.02.2026',
    '900 years ago',
    'z',
  ])
    t.throws(() => parse(text), /--at takes an age/, text)
})
