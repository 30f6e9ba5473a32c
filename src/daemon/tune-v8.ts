// V8 compiles a function to machine code only after hundreds of runs, and most clusters take days for that many writes. So a manager has it
// compile sooner, and with less inlining, which makes each compilation cheaper. Workers repeat too little work to gain by it.

import { setFlagsFromString } from 'node:v8'
import { limitHeapGrowth } from './heap-growth.ts'

/** Only numbers that V8 compares anew each time, so that they may change while it runs. */
const FLAGS = [
  '--invocation-count-for-maglev=100',
  '--minimum-invocations-after-ic-update=30',
  '--max-maglev-inlined-bytecode-size=0',
] as const
/** That of Node.js 24. Other versions name their flags otherwise, and print an error for one that they do not know. */
const MEASURED_V8 = '13.6.'

/** May be called again. V8 refuses its caches of code after the first call, so modules that are loaded later take longer. */
export function tuneV8ForManager(): void {
  if (!process.versions.v8.startsWith(MEASURED_V8)) return
  limitHeapGrowth()
  for (const flag of FLAGS) setFlagsFromString(flag)
}
