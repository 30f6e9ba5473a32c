// Runs generated folder cases, and prints each failure with the command that repeats it.

import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { errorMessage } from '../../../src/lib/errors.ts'
import type { FOLDER_CASES, FolderCase } from './folder-case.ts'
import { folderCaseOf, runFolderCase, shrinkFolderCase } from './run-folder-case.ts'

const USAGE = `usage: folder-main.js [--seed N] [--count N] [--compose | --carry] [--no-shrink] [--case JSON]
  --seed N     the first seed; random by default
  --count N    how many cases; 100 by default
  --compose    the folder is one that a project has kept from Compose
  --carry      such a folder is carried into a volume and back
  --no-shrink  print failing cases as they were drawn
  --case JSON  run only this case, as a failure prints it, and print its events`

const OPTIONS = {
  seed: { type: 'string', default: `${randomInt(2 ** 31)}` },
  count: { type: 'string', default: '100' },
  compose: { type: 'boolean', default: false },
  carry: { type: 'boolean', default: false },
  'no-shrink': { type: 'boolean', default: false },
  case: { type: 'string' },
} as const

interface Request {
  readonly first: number
  readonly count: number
  readonly shrinks: boolean
  readonly kind: keyof typeof FOLDER_CASES
  readonly only: FolderCase | undefined
}

function readRequest(): Request {
  try {
    const { seed, count, compose, carry, case: json, 'no-shrink': keeps } = parseArgs({ options: OPTIONS }).values
    if (!/^\d{1,10}$/.test(seed)) throw new Error('--seed takes a number of at most 10 digits')
    if (!/^[1-9]\d{0,6}$/.test(count)) throw new Error('--count takes a number from 1 to 9999999')
    const only = json === undefined ? undefined : (JSON.parse(json) as FolderCase)
    if (json !== undefined && !(only?.data && only.steps)) throw new Error('--case needs data and steps')
    return {
      first: Number(seed),
      count: Number(count),
      shrinks: !keeps,
      kind: carry ? 'carry' : compose ? 'compose' : 'any',
      only,
    }
  } catch (error) {
    console.error(`${errorMessage(error)}\n${USAGE}`)
    return process.exit(2)
  }
}

async function passesOne(given: FolderCase): Promise<boolean> {
  const failure = await runFolderCase(given, console.log)
  console.log(failure ? `the case breaks ${failure.check}: ${failure.text}` : 'the case passes')
  return !failure
}

async function passesAll({ first, count, shrinks, kind }: Request): Promise<boolean> {
  let failures = 0
  for (let seed = first; seed < first + count; seed++) {
    const drawn = folderCaseOf(seed, kind)
    const failure = await runFolderCase(drawn)
    if (!failure) continue
    failures++
    const found = { ...failure, given: drawn }
    const { check, text, given } = shrinks ? await shrinkFolderCase(seed, found) : found
    console.log(`seed ${seed} breaks ${check}: ${text}`)
    console.log(`  node build/test/sim/cases/folder-main.js --case '${JSON.stringify(given)}'`)
  }
  console.log(`${count} cases from seed ${first} in ${process.uptime().toFixed(0)} s: ${failures} failed`)
  return failures === 0
}

const request = readRequest()
process.exitCode = (await (request.only ? passesOne(request.only) : passesAll(request))) ? 0 : 1
