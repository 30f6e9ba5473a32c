// When schedules are due, above all on the days when clocks change.

import t from 'tap'
import { parseExpression } from '../../src/api/cron/expression.ts'
import { countDue, lastDueMs, nextDueMs, type Timing } from '../../src/manager/cron/due-times.ts'
import { expectedDueTimes, PLANS, ZONES } from '../sim/subsystems/schedule-oracle.ts'
import { variants } from '../support/soak.ts'

function timingOf(text: string): Timing {
  const expression = parseExpression(text)
  return { expression, zone: expression.zone ?? 'UTC' }
}

function dueTimes(timing: Timing, fromMs: number, goesOn: (found: readonly number[]) => boolean): readonly number[] {
  const found: number[] = []
  while (goesOn(found)) found.push(nextDueMs(timing, found.at(-1) ?? fromMs)!)
  return found
}

/** Times in UTC, separated by spaces. */
function next(text: string, after: string, count: number): string {
  return dueTimes(timingOf(text), Date.parse(`${after}Z`), (found) => found.length < count)
    .map((dueMs) => new Date(dueMs).toISOString().replace(/(:00)?\.000Z$/, ''))
    .join(' ')
}

t.test('02:30 runs once on both days when clocks change', async (t) => {
  const text = 'CRON_TZ=Europe/Berlin 30 2 * * *'
  t.equal(next(text, '2027-03-27T00:00', 3), '2027-03-27T01:30 2027-03-28T01:00 2027-03-29T00:30')
  t.equal(next(text, '2027-10-30T12:00', 2), '2027-10-31T00:30 2027-11-01T01:30')
  t.equal(next(text, '2027-10-31T01:10', 1), '2027-11-01T01:30', 'also if the search begins in the repeated hour')
})

t.test('a schedule with a wildcard hour keeps its rhythm', async (t) => {
  const text = 'TZ=Europe/Berlin 30 * * * *'
  t.equal(next(text, '2027-03-28T00:00', 3), '2027-03-28T00:30 2027-03-28T01:30 2027-03-28T02:30')
  t.equal(next(text, '2027-10-31T00:00', 3), '2027-10-31T00:30 2027-10-31T01:30 2027-10-31T02:30')
})

t.test('the forms of cron, and untidy ones', async (t) => {
  for (const [text, expected] of Object.entries({
    '*/20 * * * * *': '2027-02-01T12:00:20 2027-02-01T12:00:40',
    '5/30 * ? * *': '2027-02-01T12:05 2027-02-01T12:35',
    ' "0  9\t* *  mon-Tue" ': '2027-02-02T09:00 2027-02-08T09:00',
    '0 0 3 * FRI': '2027-02-03T00:00 2027-02-05T00:00',
    '0 0 L * *': '2027-02-28T00:00 2027-03-31T00:00',
    '0 0 29 2 *': '2028-02-29T00:00 2032-02-29T00:00',
    '@Weekly': '2027-02-07T00:00 2027-02-14T00:00',
    '@every 1h 30m': '2027-02-01T13:30 2027-02-01T15:00',
  }))
    t.equal(next(text, '2027-02-01T12:00', 2), expected, text)
})

t.test('a year of due times is what a walk through that year finds', async (t) => {
  const [fromMs, toMs] = [Date.UTC(2027, 0, 1, 5), Date.UTC(2028, 0, 1)]
  const zones = Object.keys(ZONES).reverse()
  for (const zone of variants(zones))
    for (const plan of PLANS) {
      const found = dueTimes(timingOf(`CRON_TZ=${zone} ${plan.text}`), fromMs, (some) => (some.at(-1) ?? 0) <= toMs)
      t.equal(found.slice(0, -1).join(), expectedDueTimes(plan, zone, fromMs, toMs).join(), `${zone} ${plan.text}`)
    }
})

t.test('the last of millions of due times is found, and their count has a bound', async (t) => {
  const [timing, untilMs] = [timingOf('* * 3 * * *'), Date.UTC(2027, 5, 1, 12)]
  t.equal(lastDueMs(timing, 0, untilMs), Date.UTC(2027, 5, 1, 3, 59, 59))
  t.equal(lastDueMs(timing, untilMs - 3_600_000, untilMs), undefined)
  t.equal(countDue(timing, 0, untilMs, 50), 50)
})

t.test('a star with a step of 1 is a star, as in cronie and swarm-cronjob', async (t) => {
  t.equal(next('0 3 */1 * 1', '2027-03-02T00:00', 2), '2027-03-08T03:00 2027-03-15T03:00')
  t.equal(next('0 3 15 * */1', '2027-03-02T00:00', 2), '2027-03-15T03:00 2027-04-15T03:00')
  t.equal(next('0 3 */2 * 1', '2027-03-06T00:00', 2), '2027-03-07T03:00 2027-03-08T03:00', 'as in swarm-cronjob')
})
