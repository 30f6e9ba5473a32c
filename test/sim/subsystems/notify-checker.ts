// What a webhook's receiver may expect, checked only against the messages that arrive and when each problem really was there.

import type { AlertmanagerBody } from '../../../src/manager/notify/channel-request.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
/** ten in a row, then twelve in an hour; critical news comes on top */
const MOST_IN_AN_HOUR = 22
/** the longest wait for a flapping problem's end, for a turn, and the usual delay */
export const CALM_MS = 23 * MINUTE_MS

/** When a problem was there. `toMs` is Infinity while it lasts. */
export interface Spell {
  readonly fromMs: number
  toMs: number
}

export class NotifyViolation extends Error {
  constructor(rule: string, detail: string) {
    super(`${rule}: ${detail}`)
  }
}

export class NotifyChecker {
  readonly #channel: string
  readonly #spells: ReadonlyMap<string, readonly Spell[]>
  /** the severity of each problem that the receiver believes in */
  readonly #firing = new Map<string, string>()
  /** arrivals whose delivery a leader could record */
  readonly #arrivalsMs: number[] = []
  /** when the end of each problem has last arrived */
  readonly #endsMs = new Map<string, number>()
  #lastMs = 0
  #isInDoubt = false

  constructor(channel: string, spells: ReadonlyMap<string, readonly Spell[]>) {
    this.#channel = channel
    this.#spells = spells
  }

  /** The leader cannot know whether its last request has arrived. */
  doubt(): void {
    if (!this.#isInDoubt) this.#arrivalsMs.pop()
    this.#isInDoubt = true
  }

  /** @returns what the message was good for */
  arrives({ alerts }: AlertmanagerBody, nowMs: number): 'news' | 'reminder' | 'repetition' {
    let isNews = false
    let isUrgent = false
    for (const { status, labels } of alerts) {
      const { service: name = '', severity = '' } = labels
      const spells = this.#spells.get(name) ?? []
      const totalMs = spells.reduce((sum, { fromMs, toMs }) => sum + Math.min(toMs, nowMs) - fromMs, 0)
      if (totalMs < 25_000) this.#fail('a short problem is never told', `${name} has lasted ${totalMs} ms`)
      if (status === 'resolved' && spells.length === 1 && spells[0]!.toMs > nowMs)
        this.#fail('no end is told while the problem lasts', name)
      isNews ||= status === 'resolved' || this.#firing.get(name) !== severity
      isUrgent ||= severity === 'critical' && this.#firing.get(name) !== severity
      // A problem may begin and end while the channel waits for its turn.
      const isUntold = spells.some(({ toMs }) => toMs > (this.#endsMs.get(name) ?? 0))
      if (status === 'resolved') this.#endsMs.set(name, nowMs)
      if (status === 'resolved' && !this.#firing.has(name) && !isUntold && !this.#isInDoubt)
        this.#fail('nothing is told twice', `the end of ${name}`)
      if (status === 'resolved') this.#firing.delete(name)
      else this.#firing.set(name, severity)
    }
    // A reminder is due four hours after the last one, so it may follow news at once.
    const isReminder = !isNews && !this.#isInDoubt && nowMs - this.#lastMs >= 4 * HOUR_MS - MINUTE_MS
    if (!isNews && !isReminder && !this.#isInDoubt) this.#fail('nothing is told twice', 'a message has no news')
    if (isReminder) this.#lastMs = nowMs
    this.#isInDoubt = false
    const hasRested = nowMs - (this.#arrivalsMs.at(-1) ?? 0) >= MINUTE_MS / 2
    if (!isUrgent || !hasRested) this.#arrivalsMs.push(nowMs)
    const recent = this.#arrivalsMs.filter((atMs) => atMs > nowMs - HOUR_MS).length
    if (recent > MOST_IN_AN_HOUR) this.#fail('the rate is bounded', `${recent} messages in an hour`)
    return isNews ? 'news' : isReminder ? 'reminder' : 'repetition'
  }

  /** A failed attempt may hold a problem that the receiver then hears of only as ended. */
  misses(): void {
    this.#isInDoubt = true
  }

  /** After CALM_MS without a fault or a change. */
  atRest(expected: ReadonlyMap<string, string>): void {
    for (const [name, severity] of expected)
      if (this.#firing.get(name) !== severity) this.#fail('each lasting problem is told', `${name} as ${severity}`)
    for (const name of this.#firing.keys()) if (!expected.has(name)) this.#fail('each told problem gets its end', name)
  }

  #fail(rule: string, detail: string): never {
    throw new NotifyViolation(rule, `${this.#channel}: ${detail}`)
  }
}
