// Fuzzes our parsers with inputs up to their limits (fuzz/parsers.ts). SEED is the first seed, ROUNDS the thousands of inputs for each parser.

import t from 'tap'
import { fuzz } from '../../fuzz/fuzz.ts'
import { PARSERS } from '../../fuzz/parsers.ts'

const firstSeed = Number(process.env.SEED ?? 1)
const rounds = Number(process.env.ROUNDS ?? 0.06)
t.setTimeout(0)
t.comment(`SEED=${firstSeed} ROUNDS=${rounds}`)

for (const parser of Object.keys(PARSERS)) {
  const run = {
    firstSeed,
    count: Math.round(rounds * 1_000),
    size: Infinity,
    heapMiB: 768,
    cpuSeconds: Math.ceil(rounds) * 300,
  }
  t.equal(fuzz(parser, run), '', parser)
}
