// Which series of answers make a route count as failing, and which end that.

import t from 'tap'
import { FailingRoutes, ROUTE_POLL_MS, type Silence, silenceAfter } from '../../src/worker/proxy/failing-routes.ts'

const NO_REQUEST: Silence = { answers: 0, givenUp: 0 }

/** `look` takes the good and the bad answers of each period, and returns the percentage that is reported after each; 0: none. */
function route(service = 'web') {
  const failing = new FailingRoutes()
  let [good, bad, nowMs] = [0, 0, 0]
  const look = (periods: number, newGood: number, newBad: number): readonly number[] =>
    Array.from({ length: periods }, () => {
      ;[good, bad, nowMs] = [good + newGood, bad + newBad, nowMs + ROUTE_POLL_MS]
      const requests = new Map([
        [2, good],
        [5, bad],
      ])
      failing.observe(
        [{ route: 'http://a.test', service, requests, lastError: 502, silence: NO_REQUEST }],
        nowMs,
        nowMs,
      )
      return failing.report[0]?.Percent ?? 0
    })
  return { failing, look }
}

t.test('a busy route that breaks is reported within a minute, and no longer soon after its repair', async (t) => {
  const { failing, look } = route()
  look(100, 500, 0)
  t.same(look(6, 0, 500), [0, 0, 0, 0, 100, 100])
  t.same(failing.report, [
    { Route: 'http://a.test', Service: 'web', Status: 502, Percent: 100, Since: '1970-01-01T00:16:50.000000000Z' },
  ])
  t.same(look(3, 500, 0), [100, 0, 0])
  t.same(look(2, 0, 500), [0, 0], 'the old errors count no more')
})

t.test('a few errors, a short outage and requests without a route are not reported', async (t) => {
  const never = (percents: readonly number[], what: string) => t.same(new Set(percents), new Set([0]), what)
  never(route().look(200, 95, 5), 'one in twenty')
  never(route().look(9, 1, 1), 'nine errors among good answers')
  never(route().look(4, 0, 1), 'four in a row')
  never(route('').look(20, 0, 50), 'no route')
  const { look } = route()
  for (let times = 0; times < 3; times++) never([...look(4, 0, 900), ...look(7, 900, 0)], 'half a minute')
})

t.test('one broken replica of three is reported, and the report then stays as it is', async (t) => {
  const { failing, look } = route()
  t.equal(look(5, 20, 10).at(-1), 33)
  const [first] = failing.report
  for (let times = 0; times < 50; times++) {
    look(1, 18 + (times % 5), 7 + (times % 7))
    t.equal(failing.report[0], first)
  }
})

t.test('a route with a request a minute is reported too, and ends with good answers or without any', async (t) => {
  for (const good of [1, 0]) {
    const { look } = route()
    const minutes = (count: number, newGood: number, newBad: number) =>
      Array.from({ length: count }, () => [...look(1, newGood, newBad), ...look(5, 0, 0)].at(-1))
    t.same(minutes(7, 0, 1).slice(3), [0, 100, 100, 100])
    t.same(minutes(6, good, 0), [100, 100, 100, 100, 0, 0])
  }
})

type Request = Parameters<typeof silenceAfter>[1]
const ANSWERED: Request = { status: 200, durationMs: 5, isForwarded: true }
const REDIRECTED: Request = { status: 308, durationMs: 0, isForwarded: false }
const left = (count: number, durationMs = 3_000): readonly Request[] =>
  Array.from({ length: count }, () => ({ status: 499, durationMs, isForwarded: true }))

/** The status that is reported after each period; 0: none. */
function statuses(periods: number, requestsOf: (period: number) => readonly Request[]): readonly number[] {
  const failing = new FailingRoutes()
  let silence = NO_REQUEST
  return Array.from({ length: periods }, (_, period) => {
    silence = requestsOf(period).reduce(silenceAfter, silence)
    const totals = { route: 'http://a.test', service: 'web', requests: new Map(), lastError: 0, silence }
    failing.observe([totals], period * ROUTE_POLL_MS, 0)
    return failing.report[0]?.Status ?? 0
  })
}

t.test('a route whose clients all give up is reported until its service answers', async (t) => {
  t.same(
    statuses(8, (period) => (period === 0 || period === 7 ? [ANSWERED] : [...left(3), REDIRECTED])),
    [0, 0, 0, 0, 0, 499, 499, 0],
  )
})

t.test('clients that leave a working route raise no alarm', async (t) => {
  const never = (what: string, requestsOf: (period: number) => readonly Request[]) =>
    t.same(new Set(statuses(100, requestsOf)), new Set([0]), what)
  never('most give up, and more each time', (period) => [ANSWERED, ...left(10 + period)])
  never('an answer every 40 s', (period) => (period % 4 === 0 ? [ANSWERED] : left(50)))
  never('nine in a row', (period) => (period % 10 === 0 ? [ANSWERED] : left(1)))
  never('only long polls', () => left(20, 25_000))
  never('only cancelled requests', () => left(20, 200))
})
