// Generated cases with fixed seeds (docs/design/simulator.md#small-cases). test/soak/fresh-cases.test.ts runs fresh ones.

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { KNOWN_FAULTS, type KnownFault } from './known-faults.ts'
import { runCase } from './run-case.ts'
import { caseOf, type Finding, report, search, shrink } from './search.ts'

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
const FIXED_CASES = 8
/** A change of the generator or of the product may move a fault to a later seed. */
const SEEDS_FOR_A_FAULT = 2_000
t.setTimeout(900_000)

function allBut(fault: KnownFault): readonly KnownFault[] {
  return KNOWN_FAULTS.filter((other) => other !== fault)
}

async function firstOf(findings: AsyncIterable<Finding>): Promise<Finding | undefined> {
  for await (const finding of findings) return finding
  return undefined
}

t.test('the cases of the fixed seeds pass', async (t) => {
  const finding = await firstOf(search(1, FIXED_CASES, KNOWN_FAULTS))
  t.equal(finding && report(await shrink(finding, KNOWN_FAULTS), KNOWN_FAULTS), undefined)
})

t.test('the generator still finds each known fault', async (t) => {
  for (const fault of KNOWN_FAULTS) {
    const finding = await firstOf(search(fault.seed, SEEDS_FOR_A_FAULT, allBut(fault)))
    t.ok(
      finding && fault.breaks.some((name) => name === finding.invariant),
      `${fault.name}: delete its entry if it is mended`,
    )
    if (finding && finding.seed !== fault.seed) t.comment(`${fault.name} is found sooner with the seed ${finding.seed}`)
  }
})

t.test('a seed repeats its run', async (t) => {
  const traces: string[][] = [[], []]
  for (const lines of traces) await runCase(caseOf(5), { tolerated: KNOWN_FAULTS, trace: (line) => lines.push(line) })
  t.ok(traces[0]!.length > 20)
  t.strictSame(traces[1], traces[0])
})

t.test('the invariants import nothing of the product', async (t) => {
  const files = ['invariants.ts', 'scene.ts', 'case.ts', 'known-faults.ts']
  const imports = files.flatMap((file) => [
    ...readFileSync(`${ROOT}test/sim/cases/${file}`, 'utf8').matchAll(/(?:from |import ?\(?)'(?:\.\/)?([^']+)'/g),
  ])
  t.strictSame(new Set(imports.map(([, path]) => path)), new Set(['invariants.ts', 'scene.ts', 'case.ts']))
})

t.test(
  'a failure shrinks, and its command repeats it',
  { skip: KNOWN_FAULTS.length === 0 && 'no case fails' },
  async (t) => {
    const fault = KNOWN_FAULTS[0]!
    const found = (await firstOf(search(fault.seed, SEEDS_FOR_A_FAULT, allBut(fault))))!
    const shrunk = await shrink(found, allBut(fault))
    t.ok(JSON.stringify(shrunk.given).length < JSON.stringify(found.given).length)
    const command = report(shrunk, allBut(fault)).split('\n').at(-1)!
    const [code, output] = await new Promise<[unknown, string]>((resolve) =>
      execFile('sh', ['-c', command], { cwd: ROOT }, (error, stdout) => resolve([error?.code, stdout])),
    )
    t.equal(code, 1)
    t.equal(output.trimEnd().split('\n').at(-1), `the case breaks ${shrunk.invariant}: ${shrunk.text}`)
  },
)
