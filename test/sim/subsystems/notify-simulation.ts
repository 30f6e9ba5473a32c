// A day of problems that are short, last, flap and come in storms, told through webhooks beside a heartbeat: with elections at any moment,
// leaders that notice late that they are deposed, nodes that a new leader does not know yet, receivers that fail, and maintenance.

import { createHash } from 'node:crypto'
import type { ProblemJson } from '../../../src/api/observe/problems.ts'
import { muteChannel } from '../../../src/manager/control/cluster/channels.ts'
import type { AlertmanagerBody } from '../../../src/manager/notify/channel-request.ts'
import type { SendResult } from '../../../src/manager/notify/sender.ts'
import { ANSWER_MS, type Attempt, DELIVERED, NotifiedCluster } from './notified-cluster.ts'
import { CALM_MS, NotifyChecker, NotifyViolation, type Spell } from './notify-checker.ts'

export interface NotifySimulationResult {
  readonly digest: string
  readonly failure: Error | undefined
  readonly lastEvents: readonly string[]
  readonly virtualMs: number
  readonly marks: Readonly<Record<string, number>>
}

interface Options {
  readonly seed: number
  /** default: a day */
  readonly durationMs?: number
  readonly onTrace?: (line: string) => void
}

const MINUTE_MS = 60_000
const DAY_MS = 24 * 60 * MINUTE_MS
const FILTERS: Readonly<Record<string, (problem: ProblemJson) => boolean>> = {
  all: () => true,
  pager: ({ Severity, Stack }) => Severity === 'critical' && Stack === 'shop',
}

export function simulateNotifications(options: Options): Promise<NotifySimulationResult> {
  return new NotifySimulation(options).run()
}

class NotifySimulation {
  readonly #cluster: NotifiedCluster
  readonly #options: Options
  readonly #spells = new Map<string, Spell[]>()
  readonly #checkers = new Map(Object.keys(FILTERS).map((name) => [name, new NotifyChecker(name, this.#spells)]))
  /** by channel: no request may come before this time */
  readonly #quietUntilMs = new Map<string, number>()
  readonly #events: string[] = []
  readonly #marks: Record<string, number> = {}
  #failsUntilMs = 0
  #killsLeader = false
  #failure: Error | undefined

  constructor(options: Options) {
    this.#options = options
    this.#cluster = new NotifiedCluster(options.seed)
    this.#cluster.receiver = (attempt) => this.#checked(() => this.#receive(attempt)) ?? DELIVERED
  }

  async run(): Promise<NotifySimulationResult> {
    const cluster = this.#cluster
    await cluster.create('all')
    await cluster.create('pager', { Severity: 'critical', Stacks: ['shop'] })
    await cluster.create('alive', { Type: 'heartbeat' })
    while (cluster.clock.nowMs() < (this.#options.durationMs ?? DAY_MS) && !this.#failure) {
      const [name, operation] = this.#pick(Object.entries(this.#operations()))
      this.#mark(name)
      await operation()
      await this.#pass(this.#pick([1_000, MINUTE_MS, 10 * MINUTE_MS]))
    }
    await this.#rest()
    for (const name of cluster.problems.keys()) this.#end(name)
    await this.#rest()
    await cluster.stop()
    return {
      digest: createHash('sha256').update(this.#events.join()).digest('hex').slice(0, 16),
      failure: this.#failure,
      lastEvents: this.#failure ? this.#events.slice(-60) : [],
      virtualMs: Math.round(cluster.clock.nowMs()),
      marks: this.#marks,
    }
  }

  #operations(): Readonly<Record<string, () => Promise<unknown>>> {
    const cluster = this.#cluster
    const { clock, random, problems } = cluster
    return {
      'a problem begins': async () => this.#begin(),
      'problems end': async () => {
        for (const name of problems.keys()) if (random.below(2) === 0) this.#end(name)
      },
      'a problem turns critical': async () => {
        for (const [name, problem] of [...problems].slice(0, 1))
          cluster.begin(name, { ...problem, Severity: 'critical' })
      },
      'a short problem': async () => {
        const name = this.#begin()
        await this.#pass(24_000)
        this.#end(name)
      },
      'a problem flaps': async () => {
        const name = this.#begin()
        const problem = problems.get(name)!
        for (let round = random.below(12); round > 0; round--) {
          await this.#pass(90_000)
          this.#end(name)
          await this.#pass(90_000)
          this.#begin(name, problem)
        }
      },
      'a storm': async () => {
        for (let left = random.below(40); left > 0; left--) {
          this.#begin()
          await this.#pass(40_000)
        }
      },
      'an election': async () => {
        this.#elect()
        cluster.setNodeState('unknown')
        await this.#pass(3 * MINUTE_MS)
        cluster.setNodeState('ready')
      },
      'the leader will die while it sends': async () => {
        this.#killsLeader = true
      },
      'the quorum is lost': async () => {
        this.#doubtRecent()
        cluster.loseQuorum(random.below(3 * MINUTE_MS))
        await this.#pass(5 * MINUTE_MS)
        cluster.elect()
      },
      'the store takes no writes': async () => {
        cluster.isBusy = true
        await this.#pass(2 * MINUTE_MS)
        cluster.isBusy = false
        await clock.advance(2_000)
      },
      'the receivers fail': async () => {
        this.#failsUntilMs = clock.nowMs() + random.below(20 * MINUTE_MS)
      },
      maintenance: async () => {
        const [name, seconds] = [this.#pick(Object.keys(FILTERS)), 1 + random.below(1_800)]
        await cluster.request((context) => muteChannel(context, name, seconds))
        this.#quietUntilMs.set(name, cluster.channel(name).mutedUntilMs - clock.wallMs() + clock.nowMs())
      },
      'a rest': () => this.#rest(),
    }
  }

  /** Lets all faults end, and checks what the receivers believe. */
  async #rest(): Promise<void> {
    const { clock, problems, attempts } = this.#cluster
    this.#killsLeader = false
    await clock.advance(Math.max(clock.nowMs(), this.#failsUntilMs, ...this.#quietUntilMs.values()) - clock.nowMs())
    await clock.advance(CALM_MS)
    this.#checked(() => {
      for (const [name, checker] of this.#checkers) {
        const expected = [...problems].filter(([, problem]) => FILTERS[name]!(problem))
        checker.atRest(new Map(expected.map(([key, { Severity }]) => [key, Severity])))
      }
      const beats = attempts.filter(({ channel, atMs }) => channel === 'alive' && atMs > clock.nowMs() - 10 * MINUTE_MS)
      if (Math.abs(beats.length - 10) > 1)
        throw new NotifyViolation('a leader keeps the period of a heartbeat', `${beats.length} in ten minutes`)
    })
  }

  #receive({ channel, body, atMs, byLeaderWithQuorum }: Attempt): SendResult {
    const { clock, random } = this.#cluster
    if (!byLeaderWithQuorum) throw new NotifyViolation('a leader without a quorum sends nothing', channel)
    if (atMs < (this.#quietUntilMs.get(channel) ?? 0)) throw new NotifyViolation('a muted channel is quiet', channel)
    const checker = this.#checkers.get(channel)
    const fails = atMs < this.#failsUntilMs
    const arrives = !fails || random.below(3) === 0
    if (checker && arrives) {
      const parsed = JSON.parse(body) as AlertmanagerBody
      this.#trace(`${channel} gets ${parsed.alerts.map(({ status, labels }) => `${labels.service} ${status}`).join()}`)
      this.#mark(`a message with ${checker.arrives(parsed, atMs)}`)
      if (fails) checker.doubt()
    } else checker?.misses()
    if (checker && this.#killsLeader) {
      this.#killsLeader = false
      clock.setTimer(random.below(ANSWER_MS + 30), () => this.#elect())
    }
    if (!fails) return DELIVERED
    return { kind: 'failed', error: 'the receiver fails', retryAfterMs: this.#pick([0, 0, 30_000]) }
  }

  #elect(): void {
    this.#trace('a new leader')
    this.#doubtRecent()
    this.#cluster.elect(this.#pick([0, 0, 2 * MINUTE_MS]))
  }

  #doubtRecent(): void {
    const { attempts, clock, isBusy } = this.#cluster
    const sinceMs = clock.nowMs() - (isBusy ? 2 * MINUTE_MS : ANSWER_MS + 100)
    for (const [name, checker] of this.#checkers) {
      if (attempts.some(({ channel, atMs }) => channel === name && atMs >= sinceMs)) checker.doubt()
      else if (this.#cluster.channel(name).alerts.some(({ state }) => state !== 'told')) checker.misses()
    }
  }

  #begin(name = `p${this.#spells.size}`, over?: ProblemJson): string {
    const Severity = this.#pick(['warning', 'critical'] as const)
    this.#cluster.begin(name, over ?? { Severity, Stack: this.#pick(['shop', 'shop', 'blog']) })
    this.#spells.set(name, [...(this.#spells.get(name) ?? []), { fromMs: this.#cluster.clock.nowMs(), toMs: Infinity }])
    this.#trace(`${name} begins`)
    return name
  }

  #end(name: string): void {
    this.#cluster.end(name)
    this.#spells.get(name)!.at(-1)!.toMs = this.#cluster.clock.nowMs()
    this.#trace(`${name} ends`)
  }

  #pass(mostMs: number): Promise<void> {
    return this.#cluster.clock.advance(this.#cluster.random.below(mostMs))
  }

  #checked<T>(check: () => T): T | undefined {
    try {
      return check()
    } catch (error) {
      if (!(error instanceof NotifyViolation)) throw error
      this.#trace(error.message)
      this.#failure ??= error
      return undefined
    }
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#cluster.random.below(choices.length)]!
  }

  #mark(what: string): void {
    this.#marks[what] = (this.#marks[what] ?? 0) + 1
    this.#trace(what)
  }

  #trace(text: string): void {
    if (this.#failure) return
    const line = `${(this.#cluster.clock.nowMs() / 1_000).toFixed(3)}  ${text}`
    this.#events.push(line)
    this.#options.onTrace?.(line)
  }
}
