// Repeats seeds of the twin, and prints the files, the commands and what both sides have shown.

import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { errorMessage } from '../../src/lib/errors.ts'
import { inLanes } from './in-lanes.ts'
import { caseOf } from './run-case.ts'
import { shrink } from './shrink.ts'
import { Twin, type TwinOptions } from './twin.ts'

const USAGE = `usage: node build/test/compose-twin/main.js [--shrink] [--programs FOLDER] [--patience SECONDS] SEED...
  --shrink            leave out the commands and services that a failure does not need
  --programs FOLDER   the folder dist of another build
  --patience SECONDS  after this time a command counts as hanging`

interface Request extends TwinOptions {
  readonly seeds: readonly number[]
  readonly shrinks: boolean
}

function readRequest(): Request {
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: {
        shrink: { type: 'boolean', default: false },
        programs: { type: 'string' },
        patience: { type: 'string' },
      },
    })
    const { programs, patience } = values
    if (positionals.length === 0 || !positionals.every((seed) => /^\d{1,10}$/.test(seed)))
      throw new Error('a seed is a number of at most 10 digits')
    if (patience !== undefined && !/^[1-9]\d{0,3}$/.test(patience))
      throw new Error('--patience takes a number from 1 to 9999')
    return {
      seeds: positionals.map(Number),
      shrinks: values.shrink,
      ...(programs && { programs: resolve(programs) }),
      ...(patience && { patienceMs: Number(patience) * 1000 }),
    }
  } catch (error) {
    console.error(`${errorMessage(error)}\n${USAGE}`)
    return process.exit(2)
  }
}

const request = readRequest()
await Twin.onOwnLab(request, (twin) =>
  inLanes(request.seeds, async (seed) => {
    const given = caseOf(seed)
    const found = await twin.run(given)
    const { breach, report } =
      found.breach && request.shrinks ? await shrink(given, found, (one) => twin.run(one)) : found
    console.log(`${report}\nseed ${seed} ${breach ? `breaks "${breach.check}": ${breach.text}` : 'passes'}\n`)
    if (breach) process.exitCode = 1
  }),
)
