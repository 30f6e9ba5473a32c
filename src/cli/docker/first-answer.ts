// Tries the managers of a context in order, without waiting long for an unresponsive one (as RFC 8305 tries addresses).

import { type Clock, sleep } from '../../lib/time/clock.ts'
import { limitText } from '../../lib/time/no-progress.ts'
import { ConnectionError } from './connection-error.ts'

/** How long a manager is tried before the next one is tried in parallel. */
const HEAD_START_MS = 300
const GIVE_UP_MS = 20_000

/**
 * @param attempt must change nothing, because several run at once; `signal` aborts when another has won
 * @param headStartMs how long the first candidate is tried alone
 * @throws {ConnectionError} with the reason of each candidate
 */
export function firstAnswer<C extends { readonly host: string }, T>(
  candidates: readonly C[],
  attempt: (candidate: C, signal: AbortSignal) => Promise<T>,
  clock: Clock,
  headStartMs: number = HEAD_START_MS,
): Promise<T> {
  const running = new Set<AbortController>()
  const reasons = new Map<C, string>()
  const ended = new AbortController()
  return new Promise<T>((resolve, reject) => {
    const end = (): void => {
      ended.abort()
      limit.cancel()
      for (const loser of running) loser.abort()
    }
    const giveUp = (): void => {
      const silent = `no answer within ${limitText(GIVE_UP_MS)}`
      const lines = candidates.map((one) => `  ${one.host}: ${reasons.get(one) ?? silent}`)
      reject(new ConnectionError(['Cannot connect to any manager of the context:', ...lines].join('\n')))
      end()
    }
    const limit = clock.setTimer(GIVE_UP_MS, giveUp)
    const tryOne = async (candidate: C, own: AbortController): Promise<void> => {
      running.add(own)
      try {
        resolve(await attempt(candidate, own.signal))
        running.delete(own)
        end()
      } catch (error) {
        own.abort()
        reasons.set(candidate, reasonOf(error))
        if (reasons.size === candidates.length) giveUp()
      }
    }
    void (async () => {
      for (const [at, candidate] of candidates.entries()) {
        if (ended.signal.aborted) return
        const own = new AbortController()
        void tryOne(candidate, own)
        await sleep(clock, at === 0 ? headStartMs : HEAD_START_MS, own.signal, ended.signal)
      }
    })()
  })
}

function reasonOf(error: unknown): string {
  const cause = error instanceof ConnectionError && error.cause instanceof Error ? error.cause : error
  return cause instanceof Error ? cause.message : String(cause)
}
