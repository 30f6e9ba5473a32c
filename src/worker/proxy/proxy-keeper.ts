// Keeps the configuration of this node's proxies equal to the sites that the leader has sent. A node runs two proxies during an update of
// the proxy's service. Without the leader or the worker, a proxy keeps its last configuration.

import { DEFAULT_PROXY_SETTINGS } from '../../api/http/proxy-settings.ts'
import type { Site, SitesMessage } from '../../api/http/site.ts'
import type { ProxyReport } from '../../api/spec.ts'
import { poll } from '../../lib/async/poll.ts'
import { untilAborted } from '../../lib/async/scope.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { stepAborted, taskFailed } from '../executor.ts'
import type { Frame, ProxyAccess, ProxyVersion } from '../proxy-driver.ts'
import { probesFor, withProbeSites } from './probe.ts'
import type { StoredSites } from './stored-sites.ts'

export interface ProxyKeeperOptions {
  /** Returns the ids of the proxy's tasks whose containers run on this node and are not being stopped. */
  readonly running: () => readonly string[]
  /** Returns the access to a proxy's container; undefined if the executor runs no real containers. */
  readonly access: (taskId: string) => ProxyAccess | undefined
  /** keeps the sites across a boot; undefined if the node does not */
  readonly stored?: Pick<StoredSites, 'follow' | 'recall'>
  readonly onReport: () => void
  readonly clock: Clock
  readonly log: Log
}

interface ProxyState {
  readonly access: ProxyAccess | undefined
  /** the last value of `#revision` whose sites the proxy has accepted or refused */
  revision: number
  /** the thumbprint of the ACME account's key that the proxy has; undefined until it has accepted any sites */
  thumbprint: string | undefined
  problem: string
  /** undefined until it is known */
  version?: ProxyVersion | undefined
}

const START_POLL_MS = 25
const START_TIMEOUT_MS = 60_000
const RETRY_MS = 1_000
/** A reload may disturb a single probe. */
const PROBING = { everyMs: 250, withinMs: 5_000 } as const

export class ProxyKeeper {
  readonly #options: ProxyKeeperOptions
  readonly #proxies = new Map<string, ProxyState>()
  readonly #sites = new Map<string, Site>()
  /** a snapshot of `#sites` after the last complete change */
  #whole: readonly Site[] = []
  /** `#whole` and its frame, as they are stored */
  #message: SitesMessage | undefined
  #frame: Frame = { thumbprint: '', settings: DEFAULT_PROXY_SETTINGS }
  /** Whether `#sites` is complete. False until the first sites have arrived, and between the messages of one change. */
  #isWhole = false
  #revision = 0
  #changed = new AbortController()
  #report: ProxyReport | undefined

  constructor(options: ProxyKeeperOptions) {
    this.#options = options
  }

  get report(): ProxyReport | undefined {
    return this.#report
  }

  /** The current sites. Returns the same array until they change, so callers can compare by identity. */
  get sites(): readonly Site[] {
    return this.#whole
  }

  accept({ complete, more, set, removed, thumbprint, settings }: SitesMessage): void {
    if (complete) this.#sites.clear()
    for (const host of removed) this.#sites.delete(host)
    for (const site of set) this.#sites.set(site.host, site)
    this.#frame = { thumbprint, settings }
    if (!more) {
      this.#whole = [...this.#sites.values()]
      this.#message = { kind: 'sites', complete: true, more, set: this.#whole, removed: [], thumbprint, settings }
    }
    this.#isWhole = !more
    this.#revision++
    this.poke()
  }

  /** Call this when a proxy's container may have started or ended, or its task has changed. */
  poke(): void {
    this.#changed.abort()
  }

  /**
   * Waits until a started proxy has the current routes and serves them, because it gets requests as soon as its task counts as running. Also resolves if
   * the container ends.
   * @throws {CodedError} TASK_FAILED, STEP_ABORTED
   */
  async configured(taskId: string, signal: AbortSignal): Promise<void> {
    const { clock, running, stored } = this.#options
    const deadlineMs = clock.nowMs() + START_TIMEOUT_MS
    const revision = Math.max(1, this.#revision)
    while (running().includes(taskId)) {
      const recalled = this.#revision === 0 && stored?.recall()
      if (recalled) this.accept(recalled)
      const state = this.#proxies.get(taskId)
      const hasAnswered = state !== undefined && state.revision >= revision
      if (hasAnswered && state.thumbprint !== undefined) return this.#probe(taskId, state, signal)
      if (signal.aborted) throw stepAborted()
      if (hasAnswered || clock.nowMs() > deadlineMs)
        throw taskFailed(state?.problem || 'no manager has sent the routes')
      this.poke()
      await sleep(clock, START_POLL_MS, signal)
    }
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, running, stored } = this.#options
    signal.addEventListener('abort', () => this.poke(), { once: true })
    while (!signal.aborted) {
      this.#changed = new AbortController()
      stored?.follow(this.#message)
      const ids = this.#revision > 0 ? running() : []
      for (const id of this.#proxies.keys()) if (!ids.includes(id)) this.#proxies.delete(id)
      await Promise.all(ids.map((id) => this.#configure(id, signal)))
      this.#publish()
      const isBehind = [...this.#proxies.values()].some(({ revision }) => revision !== this.#revision)
      await (isBehind ? sleep(clock, RETRY_MS, this.#changed.signal) : untilAborted(this.#changed.signal))
    }
  }

  async #probe(taskId: string, { access }: ProxyState, signal: AbortSignal): Promise<void> {
    if (!access) return
    const { clock, running } = this.#options
    let failure: string | undefined
    const isOver = await poll(clock, { ...PROBING, signal }, async () => {
      failure = await failedProbe(access, this.#whole, signal)
      return failure === undefined || !running().includes(taskId)
    })
    if (signal.aborted) throw stepAborted()
    if (!isOver) throw taskFailed(`the proxy has accepted the routes, but does not serve them: ${failure}`)
  }

  async #configure(taskId: string, signal: AbortSignal): Promise<void> {
    const state = this.#proxies.get(taskId) ?? this.#newState(taskId)
    this.#proxies.set(taskId, state)
    const [revision, frame, sites] = [this.#revision, this.#frame, this.#whole]
    if (!this.#isWhole || state.revision === revision) return
    try {
      const refused = await state.access?.apply(withProbeSites(sites), frame, signal)
      state.version ??= await state.access?.version(signal)
      state.problem = refused ?? ''
      state.thumbprint = frame.thumbprint
      state.revision = revision
    } catch (error) {
      state.problem = `could not load the routes: ${errorMessage(error)}`
      if (errorCode(error) === 'PROXY_REFUSED') state.revision = revision
    }
  }

  #newState(taskId: string): ProxyState {
    return { access: this.#options.access(taskId), revision: 0, thumbprint: undefined, problem: '' }
  }

  #publish(): void {
    const states = [...this.#proxies.values()].filter(({ revision }) => revision > 0)
    const worst = states.find(({ problem }) => problem !== '') ?? states[0]
    const report = worst && { Thumbprint: worst.thumbprint ?? '', Problem: worst.problem, ...worst.version }
    if (JSON.stringify(report) === JSON.stringify(this.#report)) return
    if (report?.Problem) this.#options.log.warn({ reason: report.Problem }, 'the HTTP proxy does not serve all routes')
    this.#report = report
    this.#options.onReport()
  }
}

/** Describes the first trial request that gets a wrong answer; undefined if there is none. */
async function failedProbe(
  access: ProxyAccess,
  sites: readonly Site[],
  signal: AbortSignal,
): Promise<string | undefined> {
  for (const probe of probesFor(sites)) {
    const answer = await access.probe(probe, signal).catch(errorMessage)
    if (answer !== probe.status)
      return `a trial request for ${probe.subject} got ${typeof answer === 'number' ? `status ${answer}` : answer}`
  }
  return undefined
}
