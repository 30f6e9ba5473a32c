// Compares the clock of each node with the leader's, and stores a difference in the node's record.

import { realClock } from '../../lib/time/awake-clock.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { CLOCKS_DIFFER_MS } from '../../lib/time/steady-time.ts'
import type { StoreView } from '../store/types.ts'
import type { NodeChange } from './node-writes.ts'

export interface ClockWatchOptions {
  readonly view: StoreView
  readonly write: (nodeId: string, change: NodeChange) => void
  readonly clock: Clock
}

interface Reading {
  readonly aheadMs: number
  /** When the reading was taken, on the leader's monotonic clock. */
  readonly atMs: number
}

/**
 * A delayed message looks like a clock that is behind. So a clock difference counts only if it varies by at most `withinMs` during `forMs`.
 */
const STEADY = { forMs: 3_000, withinMs: 2_000 } as const
/** If a node has sent nothing for this long, its clock difference is forgotten, because the clock may have been set since. */
const FORGET_MS = 60_000

export class ClockWatch {
  readonly #options: ClockWatchOptions
  readonly #clock: Clock
  /** For each node id, the first of the consecutive readings that show about the same clock difference. */
  readonly #readings = new Map<string, Reading>()
  /** the nodes that have sent a message since `#sweptMs` */
  readonly #heard = new Set<string>()
  #sweptMs = 0

  constructor(options: ClockWatchOptions) {
    this.#options = options
    this.#clock = realClock(options.clock)
  }

  /** Call this when this manager becomes the leader. */
  lead(): void {
    this.#readings.clear()
    this.#heard.clear()
    this.#sweptMs = this.#clock.nowMs()
  }

  /** @param wallMs what the node's clock showed when it sent the message */
  heard(nodeId: string, wallMs: number): void {
    const node = this.#options.view.get('node', nodeId)
    if (!node) return
    this.#heard.add(nodeId)
    const reading = { aheadMs: Math.round(wallMs - this.#clock.wallMs()), atMs: this.#clock.nowMs() }
    const first = this.#readings.get(nodeId)
    if (!first || Math.abs(reading.aheadMs - first.aheadMs) > STEADY.withinMs) this.#readings.set(nodeId, reading)
    else if (reading.atMs - first.atMs >= STEADY.forMs && isNews(reading.aheadMs, node.clockAheadMs)) {
      this.#readings.set(nodeId, reading)
      this.#store(nodeId, Math.abs(reading.aheadMs) > CLOCKS_DIFFER_MS ? reading.aheadMs : undefined)
    }
  }

  /** Call this regularly: forgets the clock differences of nodes that have been silent for FORGET_MS. */
  look(): void {
    if (this.#clock.nowMs() - this.#sweptMs < FORGET_MS) return
    for (const nodeId of this.#readings.keys()) if (!this.#heard.has(nodeId)) this.#readings.delete(nodeId)
    for (const { id, clockAheadMs } of this.#options.view.list('node'))
      if (clockAheadMs !== undefined && !this.#heard.has(id)) this.#store(id, undefined)
    this.#heard.clear()
    this.#sweptMs = this.#clock.nowMs()
  }

  #store(nodeId: string, clockAheadMs: number | undefined): void {
    this.#options.write(nodeId, ({ clockAheadMs: _outdated, ...node }) =>
      clockAheadMs === undefined ? node : { ...node, clockAheadMs },
    )
  }
}

/** Whether the measured clock difference must be stored. Small changes are ignored, so that a difference near the limit does not flap. */
function isNews(aheadMs: number, storedMs: number | undefined): boolean {
  return storedMs === undefined
    ? Math.abs(aheadMs) > CLOCKS_DIFFER_MS
    : Math.abs(aheadMs - storedMs) > CLOCKS_DIFFER_MS / 2
}
