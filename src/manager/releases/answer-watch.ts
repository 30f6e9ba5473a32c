// While a release runs, gets the response counts of old and new tasks from the proxies, for services whose label limits the increase of 5xx
// responses.

import { serves } from '../../api/convergence/slot-task.ts'
import { type AnswerCounts, addressKey, EARLIER, NO_ANSWERS, sumOf } from '../../api/http/answer-counts.ts'
import type { StreamRequest } from '../../api/messages/dispatcher.ts'
import type { Release, Task } from '../../api/objects.ts'
import { Scope, untilAborted } from '../../lib/async/scope.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { parseTime, sleep } from '../../lib/time/clock.ts'
import { proxyService } from '../http/proxy-service.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { hasEndpoints } from '../tasks/serving.ts'
import { type AnswerTally, allowedIncrease, answerTallies, tallyKey } from './error-gate.ts'

export interface AnswerWatchOptions extends Pick<LoopOptions, 'view' | 'subscribe' | 'clock' | 'log'> {
  readonly open: (nodeId: string, request: StreamRequest, signal: AbortSignal) => AsyncIterable<Uint8Array>
}

/**
 * The baseline includes the old tasks' responses from this period before the release, because the first old tasks stop as soon as it
 * begins.
 */
const BASELINE_MS = 300_000
/** The longest that a release waits for a proxy to catch up with its access log. */
const CATCH_UP_MS = 15_000
const POLL_MS = 1_000
const MAX_LINE_CHARACTERS = 1024 * 1024

export class AnswerWatch {
  readonly #options: AnswerWatchOptions
  readonly #tallies: Map<string, AnswerTally>

  constructor(options: AnswerWatchOptions) {
    this.#options = options
    this.#tallies = answerTallies(options.view)
  }

  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { view, subscribe } = this.#options
    const scope = new Scope(signal)
    const begin = (release: Release): void => {
      if (release.state !== 'running' || scope.signal.aborted) return
      for (const step of release.steps) {
        const key = tallyKey(release.id, step.service)
        if (this.#tallies.has(key) || step.state === 'done' || step.state === 'failed') continue
        if (allowedIncrease(view, release, step) === undefined) continue
        this.#tallies.set(key, { old: NO_ANSWERS, new: NO_ANSWERS, isCurrent: false })
        scope.spawn('answers', (inner) => this.#watch(release, step.service, inner))
      }
    }
    const unsubscribe = subscribe((events) => {
      for (const event of events) if (event.new?.kind === 'release') begin(event.new)
    })
    try {
      for (const release of view.list('release')) begin(release)
      scope.spawn('stop', untilAborted)
      await scope.wait()
    } finally {
      unsubscribe()
      await scope.close()
    }
  }

  /** Follows each proxy until the release ends, including proxies that start later. */
  async #watch(release: Release, service: string, signal: AbortSignal): Promise<void> {
    const { view, clock } = this.#options
    const key = tallyKey(release.id, service)
    const scope = new Scope(signal)
    const startMs = clock.nowMs()
    const [known, behind] = [new Set<string>(), new Set<string>()]
    try {
      while (!scope.signal.aborted && view.get('release', release.id)?.state === 'running') {
        for (const proxy of view.tasksOfService(proxyService(view)?.id ?? '')) {
          if (known.has(proxy.id) || !serves(proxy)) continue
          known.add(proxy.id)
          behind.add(proxy.id)
          scope.spawn('proxy', (inner) => this.#follow(release, service, proxy, () => behind.delete(proxy.id), inner))
        }
        const isCurrent = behind.size === 0 || clock.nowMs() - startMs >= CATCH_UP_MS
        this.#change(key, (tally) => ({ ...tally, isCurrent }))
        await sleep(clock, POLL_MS, scope.signal)
      }
      if (scope.failure) throw scope.failure
    } finally {
      await scope.close()
      this.#tallies.delete(key)
    }
  }

  async #follow(
    release: Release,
    service: string,
    { id: taskId, nodeId }: Task,
    onCurrent: () => void,
    signal: AbortSignal,
  ): Promise<void> {
    const { view, open, clock, log } = this.#options
    const beganMs = parseTime(release.meta.createdAt)
    let sinceMs = beganMs - BASELINE_MS
    const runs = (): boolean => view.get('task', taskId)?.status.state === 'running'
    while (!signal.aborted && runs()) {
      try {
        const request = { kind: 'answer-counts', taskId, query: { service, sinceMs, beganMs } } as const
        for await (const counts of countsIn(open(nodeId, request, signal))) {
          this.#add(release, service, counts)
          sinceMs = clock.wallMs()
          onCurrent()
        }
      } catch (error) {
        if (!(error instanceof CodedError)) throw error
        log.debug({ nodeId, reason: errorMessage(error) }, 'could not count the answers of a proxy')
        if (error.code === 'NO_ACCESS_LOG') break
      }
      await sleep(clock, POLL_MS, signal)
    }
    onCurrent()
  }

  #add(release: Release, service: string, counts: AnswerCounts): void {
    const { view } = this.#options
    const ingressId = view.ingressNetwork()?.id
    this.#change(tallyKey(release.id, service), (tally) => {
      const sums = { old: sumOf(tally.old, counts[EARLIER] ?? NO_ANSWERS), new: tally.new }
      for (const task of view.tasksOfService(view.byName('service', service)?.id ?? '').filter(hasEndpoints)) {
        const [address = ''] = task.attachments.find(({ networkId }) => networkId === ingressId)?.addresses ?? []
        const side = task.specVersion > release.baseIndex ? 'new' : 'old'
        sums[side] = sumOf(sums[side], counts[addressKey(address) ?? ''] ?? NO_ANSWERS)
      }
      return { ...tally, ...sums }
    })
  }

  #change(key: string, change: (tally: AnswerTally) => AnswerTally): void {
    const tally = this.#tallies.get(key)
    if (tally) this.#tallies.set(key, change(tally))
  }
}

/** @throws {CodedError} MALFORMED, and the errors of the stream */
async function* countsIn(stream: AsyncIterable<Uint8Array>): AsyncIterable<AnswerCounts> {
  let rest = ''
  for await (const chunk of stream) {
    const lines = (rest + Buffer.from(chunk).toString()).split('\n')
    rest = lines.pop() ?? ''
    if (rest.length > MAX_LINE_CHARACTERS) throw malformed()
    yield* lines.map(parseCounts)
  }
}

function parseCounts(line: string): AnswerCounts {
  try {
    const counts = JSON.parse(line) as AnswerCounts
    const areSound = Object.values(counts).every(
      ({ requests, errors }) => [requests, errors].every(Number.isSafeInteger) && errors >= 0 && errors <= requests,
    )
    if (areSound) return counts
  } catch (error) {
    throw malformed(error)
  }
  throw malformed()
}

function malformed(cause?: unknown): CodedError {
  return new CodedError('MALFORMED', 'the counts of answers are malformed', { cause })
}
