// When a worker loads its proxy, and the parts of Caddy's configuration that test/e2e/https.test.ts cannot show.

import { text } from 'node:stream/consumers'
import t from 'tap'
import { DEFAULT_PROXY_SETTINGS } from '../../src/api/http/proxy-settings.ts'
import type { Site, SiteRoute, SitesMessage } from '../../src/api/http/site.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { proxyContainerSpec } from '../../src/worker/caddy/caddy-admin.ts'
import { parseLogLine } from '../../src/worker/caddy/caddy-access-log.ts'
import { caddyConfig } from '../../src/worker/caddy/caddy-config.ts'
import { shareLimit } from '../../src/worker/caddy/caddy-handlers.ts'
import { aboveRegex } from '../../src/worker/caddy/caddy-steps.ts'
import { type Probe, probesFor, withProbeSites } from '../../src/worker/proxy/probe.ts'
import { ProxyKeeper } from '../../src/worker/proxy/proxy-keeper.ts'
import { underConditions } from '../../src/worker/caddy/site-rules.ts'
import { LINK_LEVELS, tableFiles } from '../../src/worker/caddy/table-files.ts'
import { type StreamSourceOptions, streamSource } from '../../src/worker/streams/stream-server.ts'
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
const SERVING = { loadedId: async () => '', probe: async ({ status }: Probe) => status, goVersion: async () => '' }
const upTo = (count: number): readonly number[] => [...Array(count).keys()]

t.test('Caddy contacts no ACME or OCSP server, and stores no keys', async (t) => {
  const off = { automatic_https: { disable: true } }
  t.has(caddyConfig([site('a.test')], '', 'current'), {
    admin: { config: { persist: false } },
    apps: { http: { servers: { http: off, https: off } }, tls: { disable_ocsp_stapling: true } },
  })
})

t.test('the expressions for shares and sizes are exact', async (t) => {
  const starts = upTo(0x1000).map((number) => number.toString(16).padStart(3, '0'))
  const share = (limit: string) => Math.round((100 * starts.filter((start) => `${start}0` < limit).length) / 0x1000)
  t.same(
    upTo(100).filter((below) => share(shareLimit(below + 1)) !== below + 1),
    [],
  )
  for (const limit of [1, 9, 10, 909, 1024]) {
    const regex = new RegExp(aboveRegex(limit))
    t.same(
      upTo(20_000).filter((size) => regex.test(String(size)) !== size > limit),
      [],
    )
  }
})

t.test(
  'a route with a guard takes a request under either reading of its query, any other only under both',
  async (t) => {
    const alternatives = (steps: SiteRoute['steps']) => {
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
      return underConditions(route, []).map(({ match }) => match?.length)
    }
    t.same(alternatives([]), [1])
    t.same(alternatives([{ kind: 'allow-hosts', hosts: ['a.test'] }]), [2])
  },
)

t.test('a proxy gets only whole sets, is ready only with one, and a refusal is reported', async (t) => {
  const clock = new VirtualClock()
  const loaded: string[] = []
  const running = ['old']
  let failure: Error | undefined
  const load = async (config: string): Promise<void> => {
    if (failure) throw failure
    loaded.push([...new Set(config.match(/\w\.test/g))].join())
  }
  const folder = { secret: undefined, note: undefined, write: async () => {} }
  const access = () => ({ folder: { ...folder }, load, ...SERVING })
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
    const folder = { secret: undefined, note: undefined, write: async () => {} }
    const probe = async (asked: Probe) => (asked === broken ? 503 : asked.status)
    const access = () => ({ ...SERVING, folder, load: async () => {}, probe })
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

t.test("the trial routes have entries of each size, and no user's route answers a trial request", async (t) => {
  const own = withProbeSites([])
  const files = own.flatMap((one) => [...tableFiles(one, 'current').files.keys()])
  for (const levels of LINK_LEVELS) t.ok(files.some((file) => file.startsWith(`links/${levels}/`)))
  t.same(withProbeSites([site('*.probe.swarmctl.invalid'), site('none.probe.swarmctl.invalid')]), own)
  t.notOk(probesFor([site('')]).some(({ status }) => status === 404))
})

t.test('the access log of a Caddy that cannot write one says why it is missing', async (t) => {
  const clock = new VirtualClock()
  const load = async (config: string): Promise<void> => {
    if (config.includes('first_exist_fallback')) throw new CodedError('PROXY_REFUSED', 'unknown try policy')
  }
  const folder = { secret: 'secret', note: undefined, write: async () => {} }
  const access = () => ({ folder, load, ...SERVING })
  const proxies = new ProxyKeeper({ running: () => ['proxy'], access, onReport: () => {}, clock, log: silentLog })
  const stop = new AbortController()
  const ended = proxies.run(stop.signal)
  proxies.accept(message('a.test'))
  await clock.wait(proxies.configured('proxy', stop.signal), 1_000)
  const tasks = { isUnseen: () => false, container: () => ({ state: 'running' }) }
  const executor = { accessLogFolder: async () => '/nowhere' }
  const options = { executor, tasks, proxies, clock } as unknown as StreamSourceOptions
  const query = { host: '', service: '', statuses: [], sinceMs: 0, tail: undefined, follow: false }
  const stream = streamSource(options, { kind: 'access-log', taskId: 'proxy', query }, stop.signal)
  await t.rejects(text(stream), { code: 'NO_ACCESS_LOG', message: /Caddy before 2\.9/ })
  stop.abort()
  await ended
})

t.test('a line of the access log counts only if its time, duration and status are amounts', async (t) => {
  const line = (duration: unknown) => JSON.stringify({ ts: 1, duration, status: 200, request: {} })
  t.match(parseLogLine(line(0)), { duration: 0 })
  for (const duration of [-1, '1', null, 1e11]) t.equal(parseLogLine(line(duration)), undefined, String(duration))
})

t.test("the user's GOGC comes before ours", async (t) => {
  t.same(proxyContainerSpec({ Env: ['A=1'] }).Env, ['A=1', 'GOGC=200'])
  t.same(proxyContainerSpec({ Env: ['GOGC=50'] }).Env, ['GOGC=50'])
})
