// Notices whether anybody comes through a published port or a route to a spare on this node: the successor of a task whose node is silent.
// If that node returns, the leader may drop only a spare that has had no client (manager/orchestrator/was-cut-off.ts).

import {
  type DataPlaneKey,
  MAX_REPORTED,
  type OverlayEndpoint,
  type SpareReport,
} from '../../api/networks/data-plane.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { DesiredState } from '../records/desired-state.ts'

export interface SpareWatchOptions {
  readonly state: () => DesiredState
  /** Whether a client has sent the task a packet since the first call for that task. */
  readonly hasClients: (taskId: string) => Promise<boolean>
  readonly onChange: () => void
  readonly clock: Clock
  readonly log: Log
}

/** Each poll starts two programs. Polling for a spare ends with its first client. */
const POLL_MS = 1_000

export class SpareWatch {
  readonly #options: SpareWatchOptions
  /** the slots of the silent tasks, by the ids of their end points */
  readonly #silent = new Map<string, string>()
  /** by service id; kept until no task is silent any more */
  readonly #hasClients = new Map<string, boolean>()
  /** ids of the tasks whose packets have been counted since before they served */
  readonly #counted = new Set<string>()
  /** aborts the pause between two polls; set while polling */
  #pause: AbortController | undefined
  #isClosed = false

  constructor(options: SpareWatchOptions) {
    this.#options = options
  }

  /** Services with clients come first, because one that is left out counts as doubtful only while its spare exists. */
  get report(): readonly SpareReport[] {
    return [...this.#hasClients]
      .map(([serviceId, hasClients]) => ({ serviceId, hasClients }))
      .sort((a, b) => Number(b.hasClients) - Number(a.hasClients))
      .slice(0, MAX_REPORTED)
  }

  /** Call this when the kernel has got new records, with their keys. */
  follow(keys: readonly DataPlaneKey[]): void {
    const { endpoints } = this.#options.state()
    for (const { kind, id } of keys) {
      const endpoint = kind === 'end-point' ? endpoints.get(id) : undefined
      if (endpoint && isSilent(endpoint)) this.#silent.set(id, slotOf(endpoint))
      else this.#silent.delete(id)
    }
    const hasNew = this.#openSpares().some(({ taskId }) => !this.#counted.has(taskId))
    if (hasNew && !this.#pause) void this.#run()
    else if (hasNew || this.#silent.size === 0) this.#pause?.abort()
  }

  close(): void {
    this.#isClosed = true
    this.#pause?.abort()
  }

  /** The spares on this node whose services have had no client so far. */
  #openSpares(): readonly OverlayEndpoint[] {
    if (this.#silent.size === 0) return []
    const { self, networks, endpoints } = this.#options.state()
    const slots = new Set(this.#silent.values())
    return [...endpoints.values()]
      .filter(({ nodeNumber, networkId }) => nodeNumber === self?.number && networks.get(networkId)?.ingress)
      .filter((one) => slots.has(slotOf(one)) && !isSilent(one) && !this.#hasClients.get(one.serviceId))
  }

  async #run(): Promise<void> {
    const { clock, onChange } = this.#options
    while (this.#silent.size > 0 && !this.#isClosed) {
      const pause = new AbortController()
      this.#pause = pause
      await Promise.all(this.#openSpares().map((one) => this.#look(one)))
      await sleep(clock, POLL_MS, pause.signal)
    }
    this.#pause = undefined
    this.#hasClients.clear()
    this.#counted.clear()
    if (!this.#isClosed) onChange()
  }

  async #look({ taskId, serviceId, serving }: OverlayEndpoint): Promise<void> {
    const isTooLate = serving && !this.#counted.has(taskId)
    this.#counted.add(taskId)
    const hasClients = isTooLate || (await this.#options.hasClients(taskId).catch(() => true))
    const known = this.#hasClients.get(serviceId)
    if (known || known === hasClients) return
    this.#hasClients.set(serviceId, hasClients)
    if (hasClients) this.#options.log.info({ taskId }, 'the successor of a silent task has had a client')
    this.#options.onChange()
  }
}

function slotOf({ serviceId, slot }: OverlayEndpoint): string {
  return `${serviceId} ${slot}`
}

function isSilent({ lost, unknown, slot }: OverlayEndpoint): boolean {
  return slot > 0 && Boolean(lost || unknown)
}
