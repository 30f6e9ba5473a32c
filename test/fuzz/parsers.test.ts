// Each of our parsers reads or refuses damaged and swollen inputs, with bounded work and memory. soak/security/parsers.test.ts tries more and larger ones.

import t from 'tap'
import { quickOrFull } from '../support/soak.ts'
import { fuzz } from './fuzz.ts'
import { PARSERS } from './parsers.ts'

for (const parser of Object.keys(PARSERS)) {
  t.equal(
    fuzz(parser, { firstSeed: 1, count: quickOrFull(40, 400), size: 128 * 1024, heapMiB: 256, cpuSeconds: 120 }),
    '',
    parser,
  )
}
