// Collects the data for metrics, the readiness check and support bundles. The engine, swarmd-net and the disk have a time limit each: if one
// of them hangs, the answer is late but still comes.

import { statfs } from 'node:fs/promises'
import { errorMessage } from '../../lib/errors.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { DataPlaneStatistics } from '../../overlay/control/client.ts'
import type { DiskState } from '../disk/disk-watch.ts'
import type { Engine } from '../engine/engine.ts'
import type { Answering, NodeFacts, Sample } from './node-facts.ts'

export interface SamplerOptions {
  readonly facts: () => NodeFacts
  readonly engine: Engine
  /** asks swarmd-net for its statistics, with the kernel's counters if `kernel` is set; throws if swarmd-net does not answer */
  readonly dataPlane: (kernel: boolean, signal: AbortSignal) => Promise<DataPlaneStatistics>
  /** Updates the usage counters that `facts` returns. If they lagged by a varying time, the rates computed from them would jump. */
  readonly refreshUsage?: () => Promise<void> | undefined
  readonly dataRoot: string
  readonly disk: () => DiskState
  readonly clock: Clock
  /** time limit for each of the engine, swarmd-net and the disk; default: 2 s */
  readonly answerWithinMs?: number
}

const ANSWER_WITHIN_MS = 2_000

export class Sampler {
  readonly #options: SamplerOptions

  constructor(options: SamplerOptions) {
    this.#options = options
  }

  /** Collects the data. With `counted`, it includes the kernel's counters, which take some time to read. */
  async take(counted: boolean): Promise<Sample> {
    const { facts, engine, dataPlane, dataRoot, clock } = this.#options
    const [engineAnswer, dataPlaneAnswer, disk] = await Promise.all([
      this.#within(async () => ({ version: (await engine.docker(undefined, 'newest').version()).Version ?? '' })),
      this.#within((signal) => dataPlane(counted, signal)),
      this.#within(() => statfs(dataRoot)),
      counted && this.#options.refreshUsage?.(),
    ])
    return {
      ...facts(),
      wallMs: clock.wallMs(),
      engine: engineAnswer,
      dataPlane: dataPlaneAnswer,
      disk: this.#options.disk(),
      diskBytes:
        disk.kind === 'up'
          ? { free: disk.value.bavail * disk.value.bsize, size: disk.value.blocks * disk.value.bsize }
          : undefined,
    }
  }

  async #within<T>(ask: (signal: AbortSignal) => Promise<T>): Promise<Answering<T>> {
    const { clock, answerWithinMs = ANSWER_WITHIN_MS } = this.#options
    const late = new AbortController()
    const answered = new AbortController()
    const deadline = sleep(clock, answerWithinMs, answered.signal).then((): Answering<T> => {
      late.abort()
      return { kind: 'down', reason: `no answer within ${answerWithinMs / 1000} s` }
    })
    const answer = ask(late.signal).then(
      (value): Answering<T> => ({ kind: 'up', value }),
      (error: unknown): Answering<T> => ({ kind: 'down', reason: errorMessage(error) }),
    )
    const first = await Promise.race([answer, deadline])
    answered.abort()
    return first
  }
}
