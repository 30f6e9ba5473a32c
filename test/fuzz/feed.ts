// A program that feeds inputs to one parser: `feed.js NAME FIRST_SEED COUNT SIZE`. Each input follows from its seed and the size alone.
// It prints each seed before the parser gets the input, so that the last line names an input that ends the process.

import { mkdtempSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SeededRandom } from '../../src/lib/random.ts'
import { shortMessage } from '../../src/lib/text/short-message.ts'
import { makeInput } from './inputs.ts'
import { PARSERS } from './parsers.ts'

/**
 * The work for one input is measured in processor time of this process, to which other programs add nothing. The bound is ten times what
 * a linear parser needs; one whose work grows with the square of its input needs minutes.
 */
const BASE_CPU_MS = 5_000
const CPU_MS_PER_MIB = 5_000
/** The other inputs are small, and so cost almost nothing. */
const LARGE_EVERY = 20

const [name = '', ...numbers] = process.argv.slice(2)
const [firstSeed = 0, count = 0, wantedSize = 0] = numbers.map(Number)
const parser = PARSERS[name]!
const size = Math.min(wantedSize, parser.maxSize - 4096)
const folder = mkdtempSync(join(tmpdir(), 'swarmctl-fuzz-'))
process.on('exit', () => rmSync(folder, { recursive: true }))

for (let seed = firstSeed; seed < firstSeed + count; seed++) {
  const input = makeInput(parser, new SeededRandom(seed), seed % LARGE_EVERY === 0 ? size : 0)
  writeSync(1, `${name} ${seed} 1 ${wantedSize}\n`)
  const before = process.cpuUsage()
  try {
    await parser.read(input, folder)
  } catch (error) {
    if (!parser.refusals.some((kind) => error instanceof kind)) {
      writeSync(2, `${shortMessage(JSON.stringify(input))}\n`)
      throw error
    }
  }
  const usedMs = process.cpuUsage(before).user / 1000
  if (usedMs > BASE_CPU_MS + (CPU_MS_PER_MIB * input.length) / 2 ** 20) {
    throw new Error(`${usedMs} ms of processor time for ${shortMessage(JSON.stringify(input))}`)
  }
}
