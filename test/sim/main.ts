// Repeats simulated runs: `node build/test/sim/main.js [KIND:]SEED [COUNT] [--trace]`. Without a KIND, all simulators run the seed.
// A range of seeds prints one line for each that fails, and how often the runs have reached each rare branch.

import { type Kind, SIMULATORS } from './simulators.ts'

/** How many characters of a failed run's end are printed. */
const MESSAGE_MAX = 4_000

async function repeat(kind: Kind, first: number, count: number, trace: boolean): Promise<number> {
  let failures = 0
  let virtualMs = 0
  const reached = new Map<string, { readonly times: number; readonly seeds: number; readonly first: number }>()
  for (let seed = first; seed < first + count; seed++) {
    const options = { seed, ...(trace ? { onTrace: (line: string) => console.log(line) } : {}) }
    const { digest, failure, lastEvents = [], marks = {}, ...figures } = await SIMULATORS[kind](options)
    virtualMs += figures.virtualMs
    for (const [branch, times] of Object.entries(marks)) {
      const before = reached.get(branch) ?? { times: 0, seeds: 0, first: seed }
      reached.set(branch, { ...before, times: before.times + times, seeds: before.seeds + 1 })
    }
    if (failure) failures++
    if (!failure && count > 1) continue
    if (!trace && count === 1) for (const line of lastEvents) console.log(line)
    const outcome = failure ? `FAILED: ${failure.message.slice(0, MESSAGE_MAX)}` : 'passed'
    console.log(`${kind}:${seed} ${outcome} ${JSON.stringify(figures)} digest ${digest}`)
  }
  if (reached.size > 0) console.log('  times  seeds  first seed  branch')
  for (const branch of [...reached.keys()].sort()) {
    const { times, seeds, first: seed } = reached.get(branch)!
    console.log(`${`${times}`.padStart(7)}${`${seeds}`.padStart(7)}${`${seed}`.padStart(12)}  ${branch}`)
  }
  const hours = (virtualMs / 3_600_000).toFixed(2)
  if (count > 1) console.log(`${kind}: ${count} seeds from ${first}, ${hours} virtual hours: ${failures} failed`)
  return failures
}

const [what = '1', countText = '1'] = process.argv.slice(2).filter((argument) => !argument.startsWith('--'))
const [seedText = '', ...kinds] = what.split(':').reverse()
const first = Number(seedText || Number.NaN)
const count = Number(countText)
const known = kinds.every((kind) => Object.hasOwn(SIMULATORS, kind)) && kinds.length <= 1
if (!known || !Number.isSafeInteger(first) || !Number.isSafeInteger(count) || count < 1) {
  console.error(
    `usage: main.js [KIND:]SEED [COUNT] [--trace], where KIND is one of ${Object.keys(SIMULATORS).join(', ')}`,
  )
  process.exit(2)
}

let failures = 0
for (const kind of (kinds.length > 0 ? kinds : Object.keys(SIMULATORS)) as Kind[])
  failures += await repeat(kind, first, count, process.argv.includes('--trace'))
process.exitCode = failures > 0 ? 1 : 0
