// What the access log costs: the CPU time of Caddy for a request with and without it, and that of swarmd for the metrics.
// Prints ratios, because the times depend on the machine. REQUESTS in each round, and ROUNDS.
//   node build/bench/access-log.js

import { setTimeout } from 'node:timers/promises'
import t from 'tap'
import { silentLog } from '../src/lib/log.ts'
import { SystemClock } from '../src/lib/time/clock.ts'
import { LOG_FOLDER } from '../src/worker/caddy/caddy-access-log.ts'
import { RequestCounter } from '../src/worker/proxy/request-counter.ts'
import { labelSites } from '../test/support/label-sites.ts'
import { enterOwnNetwork } from '../test/support/own-network.ts'
import { realProxy } from '../test/support/real-proxy.ts'
import { proxyLoad } from './proxy/proxy-load.ts'

enterOwnNetwork()
t.setTimeout(900_000)

const REQUESTS = Number(process.env.REQUESTS ?? 2_000)
const ROUNDS = Number(process.env.ROUNDS ?? 3)
const SERVICES = { web: { 'io.swarmctl.http': 'a.test' } }

const proxy = await realProxy(t)
const { tasks, serve, isOld } = proxy
await tasks.start('web', (_, response) => response.end('hello'))

async function round(setting: 'on' | 'off'): Promise<number> {
  await serve(SERVICES, { cluster: { 'io.swarmctl.http.access-log': setting } })
  return (await proxyLoad(proxy, 'https://a.test/a/b', REQUESTS)).caddyUs
}

t.test('the metrics count every request', { skip: isOld && 'Caddy 2.6 writes no access log' }, async (t) => {
  const { sites } = labelSites(SERVICES)
  let running: readonly string[] = []
  const options = { running: () => running, folderOf: async () => LOG_FOLDER, sites: () => sites }
  const counter = new RequestCounter({ ...options, clock: new SystemClock(), log: silentLog })
  const stop = new AbortController()
  const counting = counter.run(stop.signal)
  const totalUs = { on: 0, off: 0 }
  for (let left = ROUNDS; left > 0; left--)
    for (const setting of ['off', 'on'] as const) totalUs[setting] += await round(setting)

  const count = REQUESTS * ROUNDS
  const before = process.cpuUsage()
  running = ['proxy']
  while ((counter.counts[0]?.durations.count ?? 0) < count) await setTimeout(100)
  const { user, system } = process.cpuUsage(before)
  stop.abort()
  await counting
  t.equal(counter.counts[0]?.requests.get(2), count)
  t.comment(
    `Caddy: ${Math.round(totalUs.off / count)} µs a request; with the log × ${(totalUs.on / totalUs.off).toFixed(2)}`,
  )
  t.comment(
    `metrics: ${((user + system) / count).toFixed(1)} µs a request; × ${((user + system) / totalUs.off).toFixed(3)} of Caddy's time`,
  )
})
