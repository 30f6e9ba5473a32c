// Reports the external services whose hosts this node refuses or cannot find. It resolves the hosts regularly, so that a report neither
// waits for a client's query nor outlasts its cause. It does nothing while the node knows no external service.

import { isDeepStrictEqual } from 'node:util'
import { type DataPlaneProblem, EXTERNAL_REFUSED, EXTERNAL_UNKNOWN } from '../../api/networks/data-plane.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { Resolved } from './answer.ts'
import type { Asker, ExternalNames } from './external-names.ts'
import { RCODE, TYPE } from './message.ts'
import type { ExternalHost } from './name-table.ts'

export interface HostUse {
  readonly target: ExternalHost
  readonly asker: Asker
}

export interface RefusalWatchOptions {
  /** What the containers of this node may ask for. */
  readonly uses: () => readonly HostUse[]
  readonly names: Pick<ExternalNames, 'resolve'>
  readonly onChange: () => void
  readonly clock: Clock
}

export const REFUSAL_CHECK_MS = 5000

export class RefusalWatch {
  readonly #options: RefusalWatchOptions
  #problems: readonly DataPlaneProblem[] = []
  /** Stays set during a check. Whatever clears it discards that check's result. */
  #timer: Timer | undefined

  constructor(options: RefusalWatchOptions) {
    this.#options = options
  }

  get problems(): readonly DataPlaneProblem[] {
    return this.#problems
  }

  start(): void {
    this.#timer ??= this.#options.clock.setTimer(REFUSAL_CHECK_MS, () => void this.#check())
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#say([])
  }

  async #check(): Promise<void> {
    const timer = this.#timer
    const found = (await Promise.all(this.#options.uses().map((use) => this.#problemOf(use)))).flat()
    if (timer !== this.#timer) return
    this.#timer = undefined
    this.start()
    this.#say([...new Map(found.map((problem) => [`${problem.code} ${problem.subject}`, problem])).values()])
  }

  /** A host that keeps an IPv4 address works, so it is not reported: routers add link-local addresses to the names of their machines. */
  async #problemOf({ target, asker }: HostUse): Promise<readonly DataPlaneProblem[]> {
    const { names } = this.#options
    const v4 = await names.resolve(target, TYPE.A, asker)
    if (v4.allowed.length > 0) return []
    const v6 = v4.refusals.length > 0 ? undefined : await names.resolve(target, TYPE.AAAA, asker)
    if (v6 && v6.allowed.length > 0) return []
    // Name servers rotate their addresses, and each new text would be written to the store.
    const [refusal] = (v6 ?? v4).refusals.toSorted()
    const { name, serviceId: subject } = target.service
    const host = `the host ${target.host} of the service ${name}`
    if (refusal !== undefined) return [{ code: EXTERNAL_REFUSED, message: `${host} is refused: ${refusal}`, subject }]
    const lack = v6 && lackOf(target.host, v4, v6)
    return lack
      ? [{ code: EXTERNAL_UNKNOWN, message: `${host} does not resolve: the name server ${lack}`, subject }]
      : []
  }

  #say(problems: readonly DataPlaneProblem[]): void {
    if (isDeepStrictEqual(problems, this.#problems)) return
    this.#problems = problems
    this.#options.onChange()
  }
}

/** What the name server says about a host without addresses; undefined if it is silent or has a fault of its own. */
function lackOf(host: string, v4: Resolved, v6: Resolved): string | undefined {
  if (v4.isUnanswered) return undefined
  if (v4.rcode === RCODE.NOERROR) return v6.rcode === RCODE.NOERROR ? 'knows no address for that name' : undefined
  // Some name servers, such as systemd-resolved, answer a name without a dot with an error.
  return v4.rcode === RCODE.NXDOMAIN || !host.includes('.') ? 'knows no such name' : undefined
}
