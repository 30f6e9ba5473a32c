// When a worker loads its proxy, and which requests a route takes.

import t from 'tap'
import { DEFAULT_PROXY_SETTINGS } from '../../src/api/http/proxy-settings.ts'
import type { Site, SiteRoute, SitesMessage } from '../../src/api/http/site.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { parseLogLine } from '../../src/worker/proxy/access-log.ts'
import { type Probe, probesFor, withProbeSites } from '../../src/worker/proxy/probe.ts'
import { ProxyKeeper } from '../../src/worker/proxy/proxy-keeper.ts'
import { routeTests } from '../../src/worker/proxy/route-rules.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const site = (host: string): Site => ({ host, routes: [], certificate: undefined, passesChallenges: false })
const message = (host: string, over: Partial<SitesMessage> = {}): SitesMessage => ({
  kind: 'sites',
  complete: false,
  more: false,
  set: [site(host)],
  removed: [],
  thumbprint: '',
  settings: DEFAULT_PROXY_SETTINGS,
  ...over,
})
const SERVING = { probe: async ({ status }: Probe) => status, version: async () => ({}) }

t.test(
  'a route with a guard takes a request under either reading of its query, any other only under both',
  async (t) => {
    const ifOnlyOne = (steps: SiteRoute['steps']) => {
      const when = [{ kind: 'query', name: 'admin', value: '1' }] as const
      const route: SiteRoute = {
        scheme: 'http',
        path: '',
        match: 'prefix',
        when,
        steps,
        url: '',
        backend: { serviceId: 'web', service: 'web', port: 80 },
      }
      return routeTests(route)?.ifOnlyOne
    }
    t.same(ifOnlyOne([]), 'skip')
    t.same(ifOnlyOne([{ kind: 'allow-hosts', hosts: ['a.test'] }]), 'take')
  },
)

t.test('a proxy gets only whole sets, is ready only with one, and a refusal is reported', async (t) => {
  const clock = new VirtualClock()
  const loaded: string[] = []
  const running = ['old']
  let failure: Error | undefined
  const apply = async (all: readonly Site[]): Promise<undefined> => {
    if (failure) throw failure
    loaded.push(all.flatMap(({ host }) => (host.endsWith('.test') ? host : [])).join())
  }
  const access = () => ({ apply, ...SERVING })
  const keeper = new ProxyKeeper({ running: () => running, access, onReport: () => {}, clock, log: silentLog })
  const stop = new AbortController()
  const ended = keeper.run(stop.signal)
  const ready = keeper.configured('old', stop.signal).then(() => [...loaded])
  await clock.advance(1_000)
  keeper.accept(message('a.test', { complete: true, more: true }))
  await clock.advance(1_000)
  keeper.accept(message('b.test'))
  t.same(await clock.wait(ready, 1_000), ['a.test,b.test'])

  failure = new Error('no answer')
  keeper.accept(message('c.test', { removed: ['a.test'] }))
  await clock.advance(100)
  failure = undefined
  await clock.advance(5_000)
  t.same(loaded.slice(1), ['b.test,c.test'])

  failure = new CodedError('PROXY_REFUSED', 'unknown module')
  running.push('new')
  await t.rejects(clock.wait(keeper.configured('new', stop.signal), 1_000), { code: 'TASK_FAILED' })
  t.equal(keeper.report?.Problem, 'could not load the routes: unknown module')
  stop.abort()
  await ended
})

t.test('a proxy fails its start if any one trial request gets a wrong answer', async (t) => {
  for (const broken of probesFor([])) {
    const clock = new VirtualClock()
    const probe = async (asked: Probe) => (asked === broken ? 503 : asked.status)
    const access = () => ({ ...SERVING, apply: async () => undefined, probe })
    const keeper = new ProxyKeeper({ running: () => ['proxy'], access, onReport: () => {}, clock, log: silentLog })
    const stop = new AbortController()
    const ended = keeper.run(stop.signal)
    keeper.accept(message('a.test'))
    const failure = { code: 'TASK_FAILED', message: new RegExp(`${broken.subject} got status 503`) }
    await t.rejects(clock.wait(keeper.configured('proxy', stop.signal), 10_000), failure)
    stop.abort()
    await ended
  }
})

t.test("no user's route answers a trial request", async (t) => {
  const own = withProbeSites([])
  t.same(withProbeSites([site('*.probe.swarmctl.invalid'), site('none.probe.swarmctl.invalid')]), own)
  t.notOk(probesFor([site('')]).some(({ status }) => status === 404))
})

t.test('a line of the access log counts only if its time, duration and status are amounts', async (t) => {
  const line = (duration: unknown) => JSON.stringify({ ts: 1, duration, status: 200, request: {} })
  t.match(parseLogLine(line(0)), { duration: 0 })
  for (const duration of [-1, '1', null, 1e11]) t.equal(parseLogLine(line(duration)), undefined, String(duration))
})
