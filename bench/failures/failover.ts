/**
 * Measures how long writes fail after the leader's daemon was killed or its network cable was cut. The time begins before the fault, and
 * the first write after it is in place, so that the old leader can acknowledge none.
 */
import { setMaxListeners } from 'node:events'
import { callApi } from '../../lab/engine-api.ts'
import { type BenchCluster, pause, until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, sides, Values } from '../support/measure.ts'
import { removeServices, serviceSpec } from '../support/services.ts'

/**
 * How often a write is attempted, and how many attempts may be open. A new attempt does not wait for earlier ones,
 * because one that hangs would delay the first success.
 */
const ATTEMPTS = {
  kill: { everyMs: 20, pendingMax: 60 },
  // after a cut, requests that were forwarded to the old leader stay open for long
  cut: { everyMs: 50, pendingMax: 600 },
} as const
const DEADLINE_MS = 60_000
const SETTLE_MS = 1000
const KILLS = { ours: 20, theirs: 3 } as const
const CUTS = 3
const TARGET_KILL = { median: 0.5, worst: 1.5 } as const
const TARGET_CUT = { worst: 3 } as const

type Attempts = (typeof ATTEMPTS)[keyof typeof ATTEMPTS]

/** Creates services through each of `sockets` in turn until one is acknowledged. @returns the time of that */
async function firstWriteAtMs(sockets: readonly string[], attemptPrefix: string, attempts: Attempts): Promise<number> {
  const startedMs = performance.now()
  const stop = new AbortController()
  setMaxListeners(attempts.pendingMax * 2, stop.signal)
  let writtenMs: number | undefined
  let pending = 0
  const attempt = async (number: number): Promise<void> => {
    pending++
    try {
      const body = serviceSpec(`${attemptPrefix}${number}`, { replicas: 0 })
      const socketPath = sockets[number % sockets.length] ?? ''
      const call = { method: 'POST', path: '/services/create', body, signal: stop.signal }
      if ((await callApi(socketPath, call)).status === 201) writtenMs ??= performance.now()
    } catch {
      // the daemon refused, or the attempt was cancelled
    } finally {
      pending--
    }
  }
  for (let number = 0; writtenMs === undefined; number++) {
    if (performance.now() - startedMs > DEADLINE_MS)
      throw new Error(`no write succeeded within ${DEADLINE_MS / 1000} s`)
    if (pending < attempts.pendingMax) void attempt(number)
    await pause(attempts.everyMs)
  }
  stop.abort()
  return writtenMs
}

async function failed(cluster: BenchCluster, how: 'kill' | 'cut', prefix: string): Promise<number> {
  const leader = await cluster.agreedLeader()
  const sockets = cluster.lab.managers.filter((host) => host !== leader).map((host) => cluster.socket(host))
  const faultMs = performance.now()
  await (how === 'kill' ? cluster.killDaemon(leader) : cluster.lab.cut(leader.name))
  const tookMs = (await firstWriteAtMs(sockets, prefix, ATTEMPTS[how])) - faultMs
  await (how === 'kill' ? cluster.startDaemon(leader) : cluster.lab.heal(leader.name))
  // A new leader may call a manager reachable that still reads its log. The next fault would then leave no majority.
  await until('the former leader answers', () => cluster.api(leader, 'GET', '/nodes').then(() => true))
  await cluster.whole()
  await removeServices(cluster)
  await pause(SETTLE_MS)
  return tookMs
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const killed = new Values()
  const cut = new Values()
  const measure = async (cluster: BenchCluster, how: 'kill' | 'cut', prefix: string): Promise<void> => {
    const seconds = (await failed(cluster, how, prefix)) / 1000
    ;(how === 'kill' ? killed : cut).add(cluster.title, seconds)
    bench.say(
      `${cluster.title}, leader ${how === 'kill' ? 'killed' : 'cut off'}: ${seconds.toFixed(2)} s until a write`,
    )
  }
  // Both clusters are measured at once, because they mostly wait for timeouts.
  for (const round of rounds(bench, bench.quick ? 1 : CUTS)) {
    await Promise.all(sides(bench, round).map((cluster) => measure(cluster, 'cut', `c${round}-`)))
  }
  const kills = bench.quick ? { ours: 3, theirs: 1 } : { ours: Math.max(bench.runs, KILLS.ours), theirs: KILLS.theirs }
  for (const round of rounds(bench, kills.ours)) {
    for (const cluster of sides(bench, round)) {
      if (cluster === bench.ours || round < kills.theirs) await measure(cluster, 'kill', `f${round}-`)
    }
  }
  const about = { unit: 's', better: 'lower' } as const
  return [
    killed.figure(bench, { ...about, name: 'leader SIGKILL → a write acknowledged', limit: TARGET_KILL }),
    cut.figure(bench, { ...about, name: "leader's links cut → a write acknowledged", limit: TARGET_CUT }),
  ]
}

export const failover: Measure = { name: 'failover', minutes: 3, run }
