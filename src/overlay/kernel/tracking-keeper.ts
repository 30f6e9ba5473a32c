// Reads the counters around the host's firewall, and switches the tracking of tunnels as ../rules/tracking-mode.ts decides.

import { isDeepStrictEqual } from 'node:util'
import { TIMES } from '../../api/times.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { elementsBySet } from '../rules/host-table.ts'
import { afterReading, isTracked, isUndecided, type TrackingMode } from '../rules/tracking-mode.ts'
import { namesOf, TUNNEL_WAYS, type TunnelWay } from '../rules/tunnel-tracking.ts'
import type { Commands } from './commands.ts'
import { readHostCounters } from './counters.ts'

export interface TrackingKeeperOptions {
  readonly commands: Commands
  readonly hostTable: string
  /** Changes the rules so that exactly these ways are tracked. */
  readonly track: (ways: readonly TunnelWay[]) => Promise<void>
  readonly clock: Clock
  readonly log: Log
}

export class TrackingKeeper {
  readonly #options: TrackingKeeperOptions
  readonly #modes = new Map<TunnelWay, TrackingMode>(TUNNEL_WAYS.map((way) => [way, { phase: 'untracked' }]))
  #looking: Promise<void> | undefined
  readonly #closing = new AbortController()

  constructor(options: TrackingKeeperOptions) {
    this.#options = options
  }

  get tracked(): readonly TunnelWay[] {
    return [...this.#modes].flatMap(([way, mode]) => (isTracked(mode) ? [way] : []))
  }

  /** Takes over what an earlier process has found. Call it before the host's table is replaced. */
  async recall(): Promise<void> {
    const { commands, hostTable } = this.#options
    const sizes = elementsBySet((await commands.host('nft', ['-s', 'list', 'table', 'inet', hostTable])).stdout)
    for (const way of TUNNEL_WAYS) if (sizes.get(namesOf(way).tracked)) this.#modes.set(way, { phase: 'tracked' })
  }

  /** Reads the counters until each mode is decided. Concurrent calls share the readings. Never rejects. */
  look(): Promise<void> {
    this.#looking ??= this.#readUntilDecided().finally(() => {
      this.#looking = undefined
    })
    return this.#looking
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await this.#looking
  }

  async #readUntilDecided(): Promise<void> {
    const { clock, log } = this.#options
    const { signal } = this.#closing
    try {
      while (!signal.aborted) {
        await this.#decide()
        if (![...this.#modes.values()].some(isUndecided)) return
        await sleep(clock, TIMES.probeStepMs, signal)
      }
    } catch (error) {
      if (!signal.aborted) log.warn({ reason: errorMessage(error) }, 'could not check the tracking of tunnels')
    }
  }

  async #decide(): Promise<void> {
    const { commands, hostTable, track, clock, log } = this.#options
    const packets = await readHostCounters(commands, hostTable)
    const before = this.tracked
    for (const [way, mode] of this.#modes) {
      const { offered, passed } = namesOf(way)
      const counts = { offered: packets.get(offered) ?? 0, passed: packets.get(passed) ?? 0 }
      const next = afterReading(mode, counts, clock.nowMs())
      this.#modes.set(way, next)
      if (next.phase === 'tracked' && mode.phase !== 'tracked')
        log.info({ way }, "the host's firewall drops untracked tunnel packets: tracking them")
    }
    if (isDeepStrictEqual(this.tracked, before)) return
    await track(this.tracked)
    await this.#decide()
  }
}
