// What a host's paths cost the proxy, apart from what its options cost. The last host is the one with four paths of bench/proxy/routes.ts.
// Prints Caddy's CPU time for a request and the rate, each also as a ratio to the first line. REQUESTS in each round, and ROUNDS.
//   node build/bench/paths.js

import t from 'tap'
import type { Services } from '../test/support/label-sites.ts'
import { enterOwnNetwork } from '../test/support/own-network.ts'
import { realProxy } from '../test/support/real-proxy.ts'
import { proxyLoad } from './proxy/proxy-load.ts'
import { SPLIT_SITE } from './proxy/route-peers.ts'

enterOwnNetwork()
t.setTimeout(900_000)

const REQUESTS = Number(process.env.REQUESTS ?? 1_500)
const ROUNDS = Number(process.env.ROUNDS ?? 4)
const HTTP = 'io.swarmctl.http'
const pathsOf = (host: string): string => SPLIT_SITE.paths.map((path) => host + path).join()

const SERVICES: Services = {
  plain: { [HTTP]: `plain.test,four.test,${pathsOf('four.test')}` },
  pages: { [HTTP]: 'headers.test,both.test', ...SPLIT_SITE.headers },
  api: { [HTTP]: `strip.test/api,${pathsOf('both.test')}`, ...SPLIT_SITE.headers, [`${HTTP}.strip-prefix`]: 'on' },
}
const URLS: Readonly<Record<string, string>> = {
  'one path': 'https://plain.test/',
  'one path, headers': 'https://headers.test/',
  'one path, headers, strip-prefix': 'https://strip.test/api/items',
  'third of four paths': 'https://four.test/api/items',
  'last of four paths': 'https://four.test/',
  'third of four paths, headers, strip-prefix': 'https://both.test/api/items',
  'last of four paths, headers': 'https://both.test/',
}

t.test('every request is answered', async (t) => {
  // The worker gives the proxy's container the same GOGC.
  const proxy = await realProxy(t, undefined, { env: { GOGC: '200' } })
  for (const service of Object.keys(SERVICES)) await proxy.tasks.start(service, (_, response) => response.end('hello'))
  t.same(await proxy.serve(SERVICES), [])
  const totals = Object.entries(URLS).map(([title, url]) => ({ title, url, caddyUs: 0, elapsedMs: 0 }))
  // A first round warms both programs up.
  for (const { url } of totals) await proxyLoad(proxy, url, REQUESTS)
  for (let round = 0; round < ROUNDS; round++)
    for (const total of round % 2 === 0 ? totals : totals.toReversed()) {
      const { caddyUs, elapsedMs } = await proxyLoad(proxy, total.url, REQUESTS)
      total.caddyUs += caddyUs
      total.elapsedMs += elapsedMs
    }
  const [first, count] = [totals[0]!, REQUESTS * ROUNDS]
  for (const { title, caddyUs, elapsedMs } of totals) {
    const cpu = `${Math.round(caddyUs / count)} µs, × ${(caddyUs / first.caddyUs).toFixed(2)}`
    const rate = `${Math.round((count * 1e3) / elapsedMs)} a second, × ${(first.elapsedMs / elapsedMs).toFixed(2)}`
    t.comment(`${title}: ${cpu}; ${rate}`)
  }
})
