// Runs generated cases, and prints each failure at once. After the search, the first failure of each check is shrunk.

import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { errorMessage } from '../../../src/lib/errors.ts'
import { type Case, linesOf, servicesOf } from './case.ts'
import { LIMITS, limitsOf } from './limits.ts'
import { runCase } from './run-case.ts'
import { caseOf, type Finding, report, search, shrink } from './search.ts'

const USAGE = `usage: main.js [--seed N] [--count N] [--case JSON] [--trace]
  --seed N     the first seed; random by default
  --count N    how many cases; 1000 by default
  --case JSON  run only this case, as a failure prints it
  --trace      run only the first case, and print its events`

const OPTIONS = {
  seed: { type: 'string', default: `${randomInt(2 ** 31)}` },
  count: { type: 'string', default: '1000' },
  case: { type: 'string' },
  trace: { type: 'boolean', default: false },
} as const

interface Request {
  readonly first: number
  readonly count: number
  readonly only: Case | undefined
  readonly traces: boolean
}

function readRequest(): Request {
  try {
    const { seed, count, case: json, trace } = parseArgs({ options: OPTIONS }).values
    if (!/^\d{1,10}$/.test(seed)) throw new Error('--seed takes a number of at most 10 digits')
    if (!/^[1-9]\d{0,6}$/.test(count)) throw new Error('--count takes a number from 1 to 9999999')
    const drawn = trace ? caseOf(Number(seed)) : undefined
    const only = json === undefined ? drawn : (JSON.parse(json) as Case)
    if (json !== undefined && !(only?.services?.length && only.steps && only.nodes))
      throw new Error('--case needs nodes, services and steps')
    if (only !== undefined) console.log(linesOf(only).join('\n'))
    return { first: Number(seed), count: Number(count), only, traces: trace }
  } catch (error) {
    console.error(`${errorMessage(error)}\n${USAGE}`)
    return process.exit(2)
  }
}

async function passesOne(given: Case, { traces }: Request): Promise<boolean> {
  const failure = await runCase(given, { trace: traces ? console.log : undefined })
  console.log(failure ? `the case breaks ${failure.check}: ${failure.text}` : 'the case passes')
  return !failure
}

async function passesAll({ first, count }: Request): Promise<boolean> {
  console.log(`running ${count} cases from seed ${first}`)
  const firsts = new Map<string, Finding>()
  let failures = 0
  for await (const finding of search(first, count)) {
    const { seed, check, text } = finding
    failures++
    console.log(`seed ${seed} breaks ${check}: ${text}`)
    if (!firsts.has(check)) firsts.set(check, finding)
  }
  const { user, system } = process.cpuUsage()
  const times = `${process.uptime().toFixed(0)} s (${((user + system) / 1e6).toFixed(0)} s of processor time)`
  console.log(`${count} cases from seed ${first} in ${times}: ${failures} failed`)
  printLimits(first, count)
  for (const finding of firsts.values()) console.log(`\n${report(await shrink(finding))}`)
  return failures === 0
}

function printLimits(first: number, count: number): void {
  const applied = Array.from({ length: count }, (_, at) => caseOf(first + at)).map((given) =>
    servicesOf(given).flatMap((service) => limitsOf(given, service)),
  )
  for (const limit of LIMITS) {
    const percent = (100 * applied.filter((limits) => limits.includes(limit)).length) / count
    console.log(`${percent.toFixed(1).padStart(5)} % are exempt from ${limit.exempts.join(', ')}: "${limit.row} …"`)
  }
}

const request = readRequest()
process.exitCode = (await (request.only ? passesOne(request.only, request) : passesAll(request))) ? 0 : 1
