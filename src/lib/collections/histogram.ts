// Counts durations in buckets. It is a plain object, fast enough for frequent operations, and read by the metrics exporter.

/**
 * Upper bounds of the buckets in milliseconds. From 5 ms on, they are the bounds of Docker's own histograms. The two
 * lower bounds are for writes to fast disks and in clusters with one node.
 */
const LATENCY_BUCKETS_MS: readonly number[] = [1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000]

export class Histogram {
  /** upper bounds of the buckets in milliseconds; one more bucket counts all higher values */
  readonly boundsMs: readonly number[]
  /** number of durations in each bucket; each duration counts in one bucket only */
  readonly counts: number[]
  count = 0
  sumMs = 0
  maxMs = 0

  constructor(boundsMs: readonly number[] = LATENCY_BUCKETS_MS) {
    this.boundsMs = boundsMs
    this.counts = new Array<number>(boundsMs.length + 1).fill(0)
  }

  observe(durationMs: number): void {
    const { boundsMs, counts } = this
    let at = 0
    while (at < boundsMs.length && durationMs > boundsMs[at]!) at++
    counts[at] = counts[at]! + 1
    this.count++
    this.sumMs += durationMs
    this.maxMs = Math.max(this.maxMs, durationMs)
  }
}
