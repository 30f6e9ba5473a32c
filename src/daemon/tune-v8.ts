// V8 compiles a function to machine code only after hundreds of runs, and most clusters take days for that many writes. So a manager has it
// compile sooner, and with less inlining, which makes each compilation cheaper. Workers repeat too little work to benefit.
//
// Heap growth is limited too. By default, V8 lets the heap grow to four times its live data before it collects garbage. Here a small heap
// may still grow by a large share, because each collection costs time. A large heap grows by a fixed amount, to save memory.
//
// V8 also starts a full collection for every 64 MiB of new buffers, and then spends milliseconds on it in each further buffer allocation.
// With a large heap, that can stall the leader for seconds during a snapshot. So with a large heap, buffers count as part of the heap.

import { constants, type NodeGCPerformanceDetail, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'

/** The V8 flags to set. All are numeric thresholds that V8 reads again at each use, so it is safe to change them at run time. */
const FLAGS = [
  '--invocation-count-for-maglev=100',
  '--minimum-invocations-after-ic-update=30',
  '--max-maglev-inlined-bytecode-size=0',
] as const
/** The V8 version of Node.js 24. Other versions have other flag names, and print an error for an unknown flag. */
const MEASURED_V8 = '13.6.'

/** Safe to call more than once. Changed flags invalidate V8's code caches, so modules that are imported later load more slowly. */
export function tuneV8ForManager(): void {
  if (!process.versions.v8.startsWith(MEASURED_V8)) return
  limitHeapGrowth()
  for (const flag of FLAGS) setFlagsFromString(flag)
}

const GROWTH_BYTES = 128 * 1024 * 1024
const LARGE_BYTES = 128 * 1024 * 1024
const GROWTH_PERCENT = { least: 20, most: 60 } as const

const collections = new PerformanceObserver((list) => {
  if (list.getEntries().some(isOfWholeHeap)) setGrowth()
})

/** Sets the growth limit now, and again after each full garbage collection. Safe to call more than once. */
function limitHeapGrowth(): void {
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
