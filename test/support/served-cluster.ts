// swarmd's API before a leader's real loops, for swarmctl in this process. Containers behave as their image's name says (SmallCluster).
// The time is virtual, and passes only while a request waits for a write or all commands sleep, so no result depends on the machine.

import { PassThrough, Readable } from 'node:stream'
import type { Environment } from '../../src/cli/line/flags.ts'
import { run } from '../../src/cli/run.ts'
import { type Clock, SystemClock } from '../../src/lib/time/clock.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import type { Transaction } from '../../src/manager/store/types.ts'
import type { Ran } from '../cli/compose-run.ts'
import { SmallCluster } from '../manager/support/small-cluster.ts'
import { ApiCluster } from './api-cluster.ts'
import type { Teardown } from './listen.ts'
import { type ServedApi, serveApi } from './served-api.ts'

/** Each short timer of swarmctl takes this long, so that polls are few. Longer ones are limits for requests, which take no virtual time. */
const SLEEP_MS = 1_000

export interface RunOptions {
  readonly stdin?: string
  readonly environment?: Environment
  readonly isTTY?: boolean
  /** whether the input is a terminal too */
  readonly isTyped?: boolean
  /** is called with all output so far, whenever the command sleeps; the command goes on when it has resolved */
  readonly meanwhile?: (stdout: string) => Promise<unknown> | undefined
}

export class ServedCluster {
  readonly folder: string
  readonly socket: string
  readonly access: ApiCluster
  readonly cluster: SmallCluster
  /** runs before each write of a request */
  beforeWrite: (transaction: Transaction) => Promise<unknown> | undefined = () => undefined
  /** what the engine answers, by path */
  readonly engineAnswers: Map<string, unknown>
  #turn: Promise<unknown> = Promise.resolve()

  private constructor(cluster: SmallCluster, api: ServedApi) {
    this.cluster = cluster
    this.folder = api.folder
    this.socket = api.socket
    this.access = api.cluster
    this.engineAnswers = api.engine.answers
  }

  static async start(test: Teardown, featureLevel: number = OWN_FEATURE_LEVEL): Promise<ServedCluster> {
    const cluster = await SmallCluster.start({ nodes: 1, cluster: { featureLevel } })
    test.teardown(() => cluster.stop())
    const access = new ApiCluster()
    const propose = async (transaction: Transaction): Promise<number> => {
      await served.beforeWrite(transaction)
      return await served.#inTurn(() => cluster.write(transaction))
    }
    cluster.namesContainers = true
    access.store = cluster.store
    access.become({ nodeId: 'n1', proposer: { propose } })
    const real = new SystemClock()
    const clock = {
      nowMs: () => real.nowMs(),
      wallMs: () => cluster.clock.wallMs(),
      setTimer: real.setTimer.bind(real),
    }
    const served = new ServedCluster(cluster, await serveApi(test, { cluster: access, clock }))
    return served
  }

  pass(durationMs: number): Promise<void> {
    return this.#inTurn(() => this.cluster.clock.advance(durationMs))
  }

  async swarmctl(words: readonly string[], options: RunOptions = {}): Promise<Ran> {
    const texts = { stdout: '', stderr: '' }
    const output = (name: keyof typeof texts): PassThrough =>
      new PassThrough().on('data', (chunk: Buffer) => {
        texts[name] += chunk.toString()
      })
    const virtual = this.cluster.clock
    const clock: Clock = {
      nowMs: () => virtual.nowMs(),
      wallMs: () => virtual.wallMs(),
      setTimer: (delayMs, fire) => {
        const timer = new AbortController()
        const sleep = async (): Promise<void> => {
          await this.pass(SLEEP_MS)
          await options.meanwhile?.(texts.stdout)
          if (!timer.signal.aborted) fire()
        }
        if (delayMs <= SLEEP_MS) void sleep()
        return { cancel: () => timer.abort() }
      },
    }
    const environment = { HOME: this.folder, DOCKER_HOST: `unix://${this.socket}`, ...options.environment }
    const stdin = Object.assign(Readable.from([Buffer.from(options.stdin ?? '')]), { isTTY: options.isTyped ?? false })
    const stdout = Object.assign(output('stdout'), { isTTY: options.isTTY ?? false })
    const stderr = Object.assign(output('stderr'), { isTTY: stdout.isTTY })
    const exitCode = await run(words, environment, { stdin, stdout, stderr, clock })
    await virtual.settle()
    return { exitCode, ...texts }
  }

  /** Only one caller may drive the virtual clock at a time. */
  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(work)
    this.#turn = result.catch(() => {})
    return result
  }
}
