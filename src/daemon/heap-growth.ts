// Limits heap growth. By default, V8 lets a manager's heap grow to four times its live data before it collects garbage. Here a small heap
// may still grow by a large share, because each collection costs time. A large heap grows by a fixed amount, to save memory.
//
// V8 also starts a full collection for every 64 MiB of new buffers, and then spends milliseconds on it in each further buffer allocation.
// With a large heap, that can stall the leader for seconds during a snapshot. So with a large heap, buffers count as part of the heap.

import { constants, type NodeGCPerformanceDetail, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'

const GROWTH_BYTES = 256 * 1024 * 1024
const LARGE_BYTES = 128 * 1024 * 1024
const GROWTH_PERCENT = { least: 20, most: 60 } as const

const collections = new PerformanceObserver((list) => {
  if (list.getEntries().some(isOfWholeHeap)) setGrowth()
})

/** Sets the growth limit now, and again after each full garbage collection. Safe to call more than once. */
export function limitHeapGrowth(): void {
  setGrowth()
  collections.observe({ entryTypes: ['gc'] })
}

function isOfWholeHeap(collection: PerformanceEntry): boolean {
  const { detail } = collection as PerformanceEntry & { readonly detail: NodeGCPerformanceDetail }
  return detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR
}

function growthPercent(heapBytes: number): number {
  const percent = Math.round((100 * GROWTH_BYTES) / heapBytes)
  return Math.min(GROWTH_PERCENT.most, Math.max(GROWTH_PERCENT.least, percent))
}

function setGrowth(): void {
  const heapBytes = getHeapStatistics().used_heap_size
  setFlagsFromString(`--heap-growing-percent=${growthPercent(heapBytes)}`)
  setFlagsFromString(`--${heapBytes > LARGE_BYTES ? '' : 'no-'}external-memory-accounted-in-global-limit`)
}
