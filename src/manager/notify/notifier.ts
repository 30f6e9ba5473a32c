// The leader's loop that notifies channels of problems and sends heartbeats. It stores alerts before it sends them, and records the
// delivery afterwards. So the next leader knows every problem that may have been reported, and repeats at most the message in flight.

import { type ChannelState, isMuted } from '../../api/notify/records.ts'
import type { Channel } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { Scope, unlessAborted, untilAborted } from '../../lib/async/scope.ts'
import { CodedError } from '../../lib/errors.ts'
import { sleep } from '../../lib/time/clock.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { changeChannel } from './change-channel.ts'
import { channelRequest } from './channel-request.ts'
import { afterDelivery, dueMessage, type Message, redactedMessage } from './message.ts'
import { nextAlerts, withNewAlerts } from './next-alerts.ts'
import { isUrgent, isWithinRateLimit, nextOutcome, waitMs } from './pace.ts'
import { ProblemWatch } from './problem-watch.ts'
import type { Sender } from './sender.ts'

export interface NotifierOptions extends Omit<LoopOptions, 'random'> {
  readonly send: Sender
  /** returns the cluster's current problems */
  readonly problems: () => Promise<readonly ProblemJson[]>
  /** Asks a quorum whether this manager still leads. */
  readonly stillLeads: () => Promise<boolean>
}

const LOOK_MS = 5_000
/** Maximum age of the cached problem list, because some problems begin and end without a change in the store. */
const OLDEST_LIST_MS = 30_000
/** A new leader reports no problem as resolved until it has heard from all nodes, or until this time has passed. */
const LEARNING_MS = 600_000
const STORE_RETRY_MS = 1_000

export class Notifier {
  readonly #options: NotifierOptions
  readonly #sinceMs: number
  readonly #busy = new Set<string>()
  /** by channel: the monotonic time of its last request */
  readonly #attemptsMs = new Map<string, number>()
  #watch = new ProblemWatch()
  #list: { readonly problems: readonly ProblemJson[]; readonly index: number; readonly atMs: number } | undefined

  constructor(options: NotifierOptions) {
    this.#options = options
    this.#sinceMs = options.clock.nowMs()
  }

  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { view, subscribe, clock } = this.#options
    const scope = new Scope(signal)
    let added = new AbortController()
    const unsubscribe = subscribe((events) => {
      if (events.some(({ kind, objectKind }) => objectKind === 'channel' && kind === 'create')) added.abort()
    })
    try {
      while (!scope.signal.aborted) {
        added = new AbortController()
        if (view.list('channel').some(({ type }) => type !== 'heartbeat')) await this.#observe()
        else this.#watch = new ProblemWatch()
        if (scope.signal.aborted) break
        const delayMs = this.#look(scope)
        if (view.count('channel') > 0) await sleep(clock, delayMs, added.signal, scope.signal)
        else await unlessAborted(untilAborted(added.signal), scope.signal)
      }
      await scope.wait()
    } finally {
      unsubscribe()
      await scope.close()
    }
  }

  /** Starts sending what is due on each channel that is not busy, and returns the delay until the next call. */
  #look(scope: Scope): number {
    const { view } = this.#options
    const channels = view.list('channel')
    for (const id of this.#attemptsMs.keys()) if (!view.get('channel', id)) this.#attemptsMs.delete(id)
    let delayMs = LOOK_MS
    for (const channel of channels) {
      if (this.#waitMs(channel) > 0) delayMs = Math.min(delayMs, this.#waitMs(channel))
      if (this.#busy.has(channel.id)) continue
      this.#busy.add(channel.id)
      scope.spawn('channel', (signal) => this.#serve(channel, signal).finally(() => this.#busy.delete(channel.id)))
    }
    return Math.ceil(delayMs)
  }

  async #observe(): Promise<void> {
    const { view, clock, log, problems } = this.#options
    const nowMs = clock.nowMs()
    try {
      if (this.#list?.index !== view.index || nowMs - this.#list.atMs >= OLDEST_LIST_MS || this.#watch.isSettling)
        this.#list = { index: view.index, atMs: nowMs, problems: await problems() }
    } catch (error) {
      // Only log the error: every leader would fail on the same state, so throwing would stop all managers in turn.
      log.error({ err: error }, 'could not list the problems for notifications')
      return
    }
    const isLearning =
      nowMs - this.#sinceMs < LEARNING_MS && view.list('node').some(({ status }) => status.state === 'unknown')
    this.#watch.observe(this.#list.problems, nowMs, !isLearning)
  }

  async #serve(stored: Channel, signal: AbortSignal): Promise<void> {
    const { view, clock } = this.#options
    if (stored.type === 'heartbeat') return this.#attempt(stored, undefined, signal)
    if (isMuted(stored, clock.wallMs())) return
    const news = nextAlerts(stored, this.#watch, clock.wallMs())
    const maySend = isWithinRateLimit(stored, clock.wallMs()) || isUrgent(stored, news ?? stored.alerts, clock.wallMs())
    const alerts = maySend ? news : withNewAlerts(stored, news ?? [])
    if (alerts) await this.#store(stored.id, () => ({ alerts }), signal)
    if (!maySend) return
    const channel = view.get('channel', stored.id)
    const message = channel && dueMessage(channel, this.#watch, clock.wallMs())
    if (message && !isMuted(channel, clock.wallMs()))
      await this.#attempt(channel, redactedMessage(view, channel, message), signal)
  }

  async #attempt(channel: Channel, message: Message | undefined, signal: AbortSignal): Promise<void> {
    const { view, clock, log, send, stillLeads } = this.#options
    if (this.#waitMs(channel) > 0 || signal.aborted) return
    const startMs = clock.nowMs()
    const leads = await unlessAborted(stillLeads(), signal)
    // Meanwhile the channel may have been muted or removed.
    if (!leads || signal.aborted || view.get('channel', channel.id) !== channel) return
    this.#attemptsMs.set(channel.id, startMs)
    const result = await send(channelRequest(channel, message), signal)
    if (signal.aborted) return
    if (result.kind === 'failed' && result.error !== channel.outcome?.error)
      log.warn({ channel: channel.name, reason: result.error }, 'could not deliver a notification')
    const delivered = result.kind === 'delivered' ? message : undefined
    if (delivered) log.info({ channel: channel.name, alerts: delivered.alerts.length }, 'delivered a notification')
    const wallMs = clock.wallMs()
    const change = (current: Channel): Partial<ChannelState> => ({
      ...(delivered && afterDelivery(current, delivered, wallMs)),
      outcome: nextOutcome(current, result, wallMs),
    })
    await this.#store(channel.id, change, signal)
  }

  #waitMs(channel: Channel): number {
    const { clock } = this.#options
    return waitMs(channel, clock.nowMs() - (this.#attemptsMs.get(channel.id) ?? -Infinity), clock.wallMs())
  }

  /**
   * Stores a change of the channel. It retries as long as this manager leads, because a delivery that is not recorded would be repeated.
   */
  async #store(id: string, change: (channel: Channel) => Partial<ChannelState>, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        return await changeChannel(this.#options, id, change)
      } catch (error) {
        if (!(error instanceof CodedError)) throw error
        await sleep(this.#options.clock, STORE_RETRY_MS, signal)
      }
    }
  }
}
