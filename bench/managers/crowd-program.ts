/**
 * Runs many workers in one process, for crowd.ts. Each joins with its own certificate and runs the real agent over its
 * own TLS connection; engine, disk and kernel are simulated, and most records are dropped on arrival.
 * Any message from the parent is answered with a report.
 */
import { setMaxListeners } from 'node:events'
import { type Joined, joinCluster } from '../../src/daemon/identity/join-cluster.ts'
import { tuneV8ForManager } from '../../src/daemon/tune-v8.ts'
import { errorCode } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { WsDialer } from '../../src/lib/net/ws-connection.ts'
import { SystemRandom } from '../../src/lib/random.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Agent } from '../../src/worker/agent.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { fromRecords, type WorkerStorage } from '../../src/worker/storage/worker-storage.ts'
import { SimulatedEngine } from '../../test/sim/machine/simulated-engine.ts'
import { SimulatedExecutor } from '../../test/sim/machine/simulated-executor.ts'
import { thinningDialer } from './thinning-dialer.ts'

export interface CrowdPlan {
  /** host:port of a manager */
  readonly manager: string
  readonly token: string
  /** number of the first worker, which decides its name and address */
  readonly first: number
  readonly workers: number
}

export interface CrowdReport {
  /** one for each worker with a session: its manager's address */
  readonly sessions: readonly string[]
  /** how often a worker has got its complete assignments */
  readonly completeSets: number
  readonly runningContainers: number
  /** the longest wait for the answer to a heartbeat since the last report */
  readonly heartbeatMs: number
}

const JOINS_AT_ONCE = 8
const JOIN_ATTEMPTS = 5
const JOIN_TIMEOUT_MS = 120_000
/** These workers never restart. */
const NO_DISK: WorkerStorage = { open: async () => fromRecords([]), write: async () => {}, close: async () => {} }

const plan = JSON.parse(process.argv[2] ?? '') as CrowdPlan
const clock = new SystemClock()
const random = new SystemRandom()
const { signal } = new AbortController()
const agents: Agent[] = []

const counts = { completeSets: 0 }
/** To ask all engines four times a second would take a tenth of this process's time. */
const running = new Set<string>()

/** An agent sweeps the files of tasks each time that its assignments are complete. */
class CountingExecutor extends SimulatedExecutor {
  override sweep(exists: (taskId: string) => boolean): Promise<void> {
    counts.completeSets++
    return super.sweep(exists)
  }

  override async start(container: ObservedContainer): Promise<ObservedContainer> {
    const started = await super.start(container)
    running.add(container.taskId)
    return started
  }

  override stop(container: ObservedContainer, signal: AbortSignal): Promise<ObservedContainer | undefined> {
    running.delete(container.taskId)
    return super.stop(container, signal)
  }

  override remove(container: ObservedContainer): Promise<void> {
    running.delete(container.taskId)
    return super.remove(container)
  }
}

/** A join gives up if its first connection takes 5 s, and this process may wait as long for its core. */
async function joined(attemptsLeft: number = JOIN_ATTEMPTS): Promise<Joined> {
  try {
    return await joinCluster({
      addresses: [plan.manager],
      token: plan.token,
      timeoutMs: JOIN_TIMEOUT_MS,
      clock,
      random,
    })
  } catch (error) {
    if (errorCode(error) !== 'CONNECTION_TIMEOUT' || attemptsLeft === 1) throw error
    return joined(attemptsLeft - 1)
  }
}

async function join(number: number): Promise<void> {
  const { identity, managers } = await joined()
  const description = {
    Hostname: `worker${number}`,
    Platform: { Architecture: 'x86_64', OS: 'linux' },
    Resources: { NanoCPUs: 8e9, MemoryBytes: 2 ** 35 },
  }
  const engine = new SimulatedEngine({ clock, description })
  // Nothing is sent there. The address is private, or the cluster would wait for these nodes to encrypt.
  const address = `192.168.${number >> 8}.${number & 255}`
  const agent = new Agent({
    ...{ nodeId: identity.nodeId, managers, address, dataPathAddress: address, clock, random, log: silentLog },
    dialer: thinningDialer(new WsDialer({ credentials: () => identity, clock })),
    executor: new CountingExecutor({ engine, clock }),
    storage: NO_DISK,
    featureLevel: OWN_FEATURE_LEVEL,
    describe: (described) => described,
    onClusterChange: () => {},
  })
  agents.push(agent)
  void agent.run({ signal }) // a failure ends this process, which the parent reports
}

function report(): CrowdReport {
  const heartbeatMs = Math.max(0, ...agents.map(({ heartbeats }) => heartbeats.maxMs))
  for (const { heartbeats } of agents) heartbeats.maxMs = 0
  const sessions = agents.flatMap(({ connectedTo }) => connectedTo?.address ?? [])
  return { ...counts, sessions, runningContainers: running.size, heartbeatMs }
}

tuneV8ForManager() // the heap gets as large as a manager's
setMaxListeners(0, signal)
process.on('message', () => process.send?.(report()))
process.on('disconnect', () => process.exit())
const numbers = Array.from({ length: plan.workers }, (_, at) => plan.first + at).values()
await Promise.all(
  Array.from({ length: JOINS_AT_ONCE }, async () => {
    for (const number of numbers) await join(number)
  }),
)
