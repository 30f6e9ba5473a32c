// Generated cases with fixed seeds (docs/design/simulator.md#small-cases). test/soak/fresh-cases.test.ts runs fresh ones.

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { BoundedClock } from './bounded-clock.ts'
import { type Action, linesOf, type Shape } from './case.ts'
import { runCase } from './run-case.ts'
import { caseOf, type Finding, report, search, shrink } from './search.ts'

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
/** Seed 10 fails if the scheduler ignores where a volume is, and 96 if it ignores constraints. The large ones have found faults. */
const FIXED_SEEDS = [
  1, 2, 3, 4, 5, 6, 7, 8, 10, 96, 1021, 2383, 330267, 410407, 420194, 600609, 2001498, 2002247, 3100812, 5000672,
  5001311, 5001676, 5002261, 5003589, 9000930, 9001415, 9102290, 115716877, 115719668, 187266357, 187266640, 187268118,
  672338527, 700002824, 700004335, 710000388, 710000535, 720004267, 720014161, 720017327, 720023249, 720024989,
  720027876, 730000350, 730015273, 730021217, 730022606, 756947207, 756948695, 880100545, 880100922, 880101067,
  1205959325, 1205959484, 1205960204, 1240713208, 1240713594, 1240717970, 1375594268, 1375595589, 1375601244,
  1375603971, 1991184225, 1991188232, 2067553170, 2067554013,
]
t.setTimeout(900_000)

async function firstOf(findings: AsyncIterable<Finding>): Promise<Finding | undefined> {
  for await (const finding of findings) return finding
  return undefined
}

t.test('the cases of the fixed seeds pass', async (t) => {
  for (const seed of FIXED_SEEDS) {
    const finding = await firstOf(search(seed, 1))
    t.equal(finding && report(finding), undefined, `seed ${seed}`)
  }
})

const SERVICE: Shape = {
  replicas: 2,
  order: 'stop-first',
  parallelism: 1,
  onFailure: 'pause',
  program: 'slow',
  traits: ['volume'],
}
const UPDATE = { kind: 'update', service: 0, program: 'good' } as const
const CRASH = { kind: 'crash', service: 0, replica: 0 } as const
const DRAINS = [0, 1].map((node) => ({ kind: 'drain', node }) as const)
const cut = (seconds: number): Action => ({ kind: 'cut', node: 1, seconds })
/** The steps of each follow each other after 8 s. */
const NAMED: Readonly<Record<string, readonly [nodes: number, Partial<Shape>, ...Action[]]>> = {
  'a drain during a paused update': [2, { replicas: 3 }, { ...UPDATE, program: 'broken' }, DRAINS[0]!],
  'a drain of several replicas with volumes': [2, { replicas: 5 }, DRAINS[0]!],
  'a drain beside a node without a member': [3, {}, DRAINS[1]!],
  'two drains of members that need a majority': [4, { replicas: 3, program: 'peers' }, ...DRAINS],
  'a removed label': [2, { replicas: 5, traits: ['constraint'] }, { kind: 'unlabel', node: 0 }],
  'an update while a member is missing': [2, {}, { kind: 'power off', node: 1, seconds: 40 }, UPDATE],
  'a crash without a leader': [2, { replicas: 1 }, { kind: 'cut leader', seconds: 40 }, CRASH],
  'a crash in a pod that is cut off': [2, { traits: ['pod'] }, { kind: 'cut', node: 0, seconds: 40 }, CRASH],
  'a start-first drain without room': [2, { order: 'start-first', traits: ['host port'] }, DRAINS[0]!],
  'a cut of replicas that can move': [2, { replicas: 4, program: 'good', traits: [] }, cut(8), cut(40)],
  'a cut of replicas with volumes': [2, {}, cut(8), cut(40)],
  'a cut of a global pod': [2, { replicas: 'global', traits: ['pod'] }, cut(40)],
  'a cut of a pod': [2, { traits: ['pod'] }, cut(40)],
  'a cut of the leader': [3, { replicas: 3, traits: [] }, { kind: 'cut leader', seconds: 40 }],
  'an update during a cut': [2, { replicas: 'global' }, cut(40), UPDATE],
}

for (const [title, [nodes, shape, ...actions]] of Object.entries(NAMED)) {
  t.test(`${title} breaks no invariant`, async (t) => {
    const steps = actions.map((action) => ({ afterMs: 8_000, action }))
    const given = { seed: 1, nodes, hasLeftovers: true, services: [{ ...SERVICE, ...shape }], steps }
    t.same(await runCase(given), undefined)
  })
}

t.test('a pod that has lost its joiner in a cut gives way to its spare', async (t) => {
  const steps = [cut(20), { kind: 'crash', service: 1, replica: 2 } as const].map((action, at) => ({
    afterMs: 3_000 + 16_000 * at,
    action,
  }))
  const services = [{ ...SERVICE, program: 'good', traits: ['pod'] }] as const
  t.same(await runCase({ seed: 1, nodes: 2, hasLeftovers: false, services, steps }), undefined)
})

t.test('a replica that loses its node as a broken update begins serves again with its old version', async (t) => {
  for (const nodes of [2, 3]) {
    const steps = [
      { afterMs: 20_000, action: { kind: 'power off', node: 1, seconds: 40 } },
      { afterMs: 0, action: { ...UPDATE, program: 'broken' } },
    ] as const
    const lines: string[] = []
    const given = { seed: 1, nodes, hasLeftovers: false, services: [{ ...SERVICE, traits: [] }], steps }
    t.same(await runCase(given, { trace: (line) => lines.push(line) }), undefined)
    t.match(lines.join('\n'), /node is down.*app_s1\.2 \(slow:v0 on n[13]\) serves/s)
    t.notMatch(lines.join('\n'), /app_s1\.2 \(broken.*\) start$/m)
  }
})

t.test('a livelock ends, whether time passes or not', async (t) => {
  for (const [delayMs, limit] of [
    [0, /timers in one second$/],
    [1_000, /timers$/],
  ] as const) {
    const texts: string[] = []
    const clock = new BoundedClock((text) => texts.push(text))
    const spin = (): void => {
      for (let idle = 0; idle < 99; idle++) clock.setTimer(1, () => {}).cancel()
      clock.setTimer(delayMs, spin)
    }
    spin()
    await clock.advance(86_400_000)
    t.match(texts, { length: 1, 0: limit })
  }
})

t.test('a seed repeats its run', async (t) => {
  const traces: string[][] = [[], []]
  for (const lines of traces) await runCase(caseOf(5), { trace: (line) => lines.push(line) })
  t.ok(traces[0]!.length > 20)
  t.strictSame(traces[1], traces[0])
})

t.test('the invariants import nothing of the product', async (t) => {
  const files = ['invariants.ts', 'scene.ts', 'case.ts']
  const imports = files.flatMap((file) => [
    ...readFileSync(`${ROOT}test/sim/cases/${file}`, 'utf8').matchAll(/(?:from |import ?\(?)'(?:\.\/)?([^']+)'/g),
  ])
  t.strictSame(new Set(imports.map(([, path]) => path)), new Set(['scene.ts', 'case.ts']))
})

t.test('a failure shrinks, and its command runs the smaller case', async (t) => {
  const failure = { invariant: 'no-error', text: 'it has a step' } as const
  const found = { ...failure, seed: 5, given: caseOf(5) }
  const shrunk = await shrink(found, async ({ steps }) => (steps.length > 0 ? failure : undefined))
  t.ok(JSON.stringify(shrunk.given).length < JSON.stringify(found.given).length)
  const command = report(shrunk).split('\n').at(-1)!
  const { stdout } = await promisify(execFile)('sh', ['-c', command], { cwd: ROOT })
  t.ok(stdout.startsWith(linesOf(shrunk.given).join('\n')))
  t.equal(stdout.trimEnd().split('\n').at(-1), 'the case passes')
})
