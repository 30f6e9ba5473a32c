// V8 would let a manager's heap grow to four times its live data before it collects the garbage. A small heap may still grow by much of its
// size, because each collection costs time. A large one grows by a fixed amount, because there the memory counts.
//
// V8 also collects the whole heap for each 64 MiB of new buffers, and then works on that for milliseconds in the allocation of each further
// buffer. With a large heap, a snapshot stopped the leader for six seconds in this way. So there, buffers count as part of the heap.

import { constants, type NodeGCPerformanceDetail, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'

const GROWTH_BYTES = 256 * 1024 * 1024
const LARGE_BYTES = 128 * 1024 * 1024
const GROWTH_PERCENT = { least: 20, most: 60 } as const

const collections = new PerformanceObserver((list) => {
  if (list.getEntries().some(isOfWholeHeap)) setGrowth()
})

/** Sets the growth now, and again after each collection of the whole heap. May be called again. */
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
