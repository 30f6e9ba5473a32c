// What the access log costs: the CPU time of Caddy for a request with and without it, and that of swarmd for the metrics.
// Prints ratios, because the times depend on the machine. REQUESTS in each round, and ROUNDS.
//   node build/bench/access-log.js

import { readFileSync } from 'node:fs'
import { Agent, get } from 'node:https'
import { setTimeout } from 'node:timers/promises'
import t from 'tap'
import { silentLog } from '../src/lib/log.ts'
import { SystemClock } from '../src/lib/time/clock.ts'
import { LOG_FOLDER } from '../src/worker/proxy/caddy-access-log.ts'
import { RequestCounter } from '../src/worker/proxy/request-counter.ts'
import { labelSites, WEB_ROOT } from '../test/support/label-sites.ts'
import { enterOwnNetwork } from '../test/support/own-network.ts'
import { realProxy } from '../test/support/real-proxy.ts'

enterOwnNetwork()
t.setTimeout(900_000)

const REQUESTS = Number(process.env.REQUESTS ?? 2_000)
const ROUNDS = Number(process.env.ROUNDS ?? 3)
const CLIENTS = 8
const TICK_US = 10_000
const SERVICES = { web: { 'io.swarmctl.http': 'a.test' } }

const { tasks, serve, pid, isOld } = await realProxy(t)
await tasks.start('web', (_, response) => response.end('hello'))

function caddyUs(): number {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ').slice(13, 15)
  return (Number(user) + Number(system)) * TICK_US
}

async function round(setting: 'on' | 'off'): Promise<number> {
  await serve(SERVICES, { cluster: { 'io.swarmctl.http.access-log': setting } })
  const agent = new Agent({ keepAlive: true, ca: WEB_ROOT.certPem, servername: 'a.test' })
  const headers = { host: 'a.test', 'user-agent': 'x'.repeat(110), referer: 'https://a.test/page' }
  const client = async (): Promise<void> => {
    for (let left = REQUESTS / CLIENTS; left > 0; left--)
      await new Promise((resolve) =>
        get('https://127.0.0.1/a/b', { agent, headers }, (answer) => answer.resume().on('end', resolve)),
      )
  }
  const beforeUs = caddyUs()
  await Promise.all(Array.from({ length: CLIENTS }, client))
  agent.destroy()
  tasks.received.length = 0
  return caddyUs() - beforeUs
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
