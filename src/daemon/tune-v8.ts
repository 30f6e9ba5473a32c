// V8 compiles a function to machine code only after hundreds of runs, and most clusters take days for that many writes. So a manager has it
// compile sooner, and with less inlining, which makes each compilation cheaper. Workers repeat too little work to benefit.

import { setFlagsFromString } from 'node:v8'
import { limitHeapGrowth } from './heap-growth.ts'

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
