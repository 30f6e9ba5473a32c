// Generated cases with fixed seeds (docs/design/simulator.md#small-cases). test/soak/sim-cases.test.ts runs further ones.

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { BoundedClock } from './bounded-clock.ts'
import { type Action, linesOf, type Shape } from './case.ts'
import { LIMITS } from './limits.ts'
import { runCase } from './run-case.ts'
import { caseOf, type Finding, report, search, shrink } from './search.ts'

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
const FIXED_SEEDS = 20
t.setTimeout(900_000)

async function firstOf(findings: AsyncIterable<Finding>): Promise<Finding | undefined> {
  for await (const finding of findings) return finding
  return undefined
}

t.test('the cases of the fixed seeds pass', async (t) => {
  for (let seed = 1; seed <= FIXED_SEEDS; seed++) {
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
const MEMORY = { replicas: 1, traits: ['memory'] } as const
const QUEUE = { replicas: 1, program: 'finishing', order: 'start-first' } as const
const ROLLBACK = { kind: 'rollback', service: 0 } as const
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
  'a cut in which the leader keeps its clients': [3, MEMORY, { kind: 'split', node: 1, seconds: 45 }],
  'a dead swarmd beside a single replica': [2, MEMORY, { kind: 'kill swarmd', node: 0, seconds: 45 }],
  'docker stop without a leader': [1, {}, { kind: 'cut leader', seconds: 45 }, { ...CRASH, kind: 'docker stop' }],
  'a long migration': [1, { replicas: 1, onFailure: 'rollback' }, { ...UPDATE, program: 'migrating' }],
  'a late crash of a single replica': [1, { replicas: 1, traits: ['no port'] }, { ...UPDATE, program: 'late' }],
  'a version that turns unhealthy': [1, { traits: [] }, { ...UPDATE, program: 'unhealthy' }],
  'a check that passes too soon': [1, { replicas: 1 }, { ...UPDATE, program: 'warming' }],
  'a short cut of a job': [2, { program: 'job', parallelism: 2, traits: [] }, cut(8)],
  'an update during a cut': [2, { replicas: 'global' }, cut(40), UPDATE],
  'a crash beside a task that finishes its job': [1, QUEUE, UPDATE, { ...CRASH, replica: 1 }],
  'a rollback beside a task that finishes its job': [1, QUEUE, UPDATE, ROLLBACK],
  'a stop-first update of a task that finishes its job': [1, { ...QUEUE, order: 'stop-first' }, UPDATE],
}

for (const [title, [nodes, shape, ...actions]] of Object.entries(NAMED)) {
  t.test(`${title} breaks no check`, async (t) => {
    const steps = actions.map((action) => ({ afterMs: 8_000, action }))
    const given = { seed: 1, nodes, hasLeftovers: true, services: [{ ...SERVICE, ...shape }], steps }
    t.same(await runCase(given), undefined)
  })
}

const scale = (replicas: number): Action => ({ kind: 'scale', service: 0, replicas })
const WEB_UPDATE = { ...UPDATE, service: 1 } as const
/** The first service is a queue worker, and the second a web server on its volume. The steps follow each other after 2 s. */
const SHARED: Readonly<Record<string, readonly Action[]>> = {
  'an update of both': [UPDATE, WEB_UPDATE],
  'an update beside a worker that is scaled down': [scale(1), WEB_UPDATE],
  'an update beside a worker that is scaled to 0': [scale(0), WEB_UPDATE],
  'a scale to 0 during the restart delay of the web server': [UPDATE, { ...CRASH, service: 1 }, scale(0)],
}

for (const [title, actions] of Object.entries(SHARED)) {
  t.test(`on a shared volume, ${title} breaks no check`, async (t) => {
    const web = { ...SERVICE, replicas: 1, program: 'good', traits: ['uploads'] } as const
    const services = [{ ...web, replicas: 2, parallelism: 2, program: 'finishing' }, web] as const
    const steps = actions.map((action) => ({ afterMs: 2_000, action }))
    t.same(await runCase({ seed: 1, nodes: 1, hasLeftovers: false, services, steps }), undefined)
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

t.test('a reboot of the only server gives a broken version no further replica, also soon after a crash', async (t) => {
  const steps = [
    ...[CRASH, CRASH, CRASH].map((action) => ({ afterMs: 8_000, action })),
    { afterMs: 15_000, action: { ...UPDATE, program: 'late' } },
    { afterMs: 500, action: { kind: 'reboot leader', seconds: 10 } },
  ] as const
  const services = [{ ...SERVICE, replicas: 3, program: 'good', traits: [] }] as const
  t.same(await runCase({ seed: 1, nodes: 1, hasLeftovers: false, services, steps }), undefined)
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

t.test('the checks import nothing of the product', async (t) => {
  const files = ['checks.ts', 'limits.ts', 'judge.ts', 'scene.ts', 'case.ts']
  const imports = files.flatMap((file) => [
    ...readFileSync(`${ROOT}test/sim/cases/${file}`, 'utf8').matchAll(/(?:from |import ?\(?)'(?:\.\/)?([^']+)'/g),
  ])
  t.strictSame(new Set(imports.map(([, path]) => path)), new Set(['scene.ts', 'case.ts', 'checks.ts', 'limits.ts']))
})

t.test('each limit has its entry in the manual', async (t) => {
  const page = readFileSync(`${ROOT}docs/reference/known-limits.md`, 'utf8')
  for (const { row } of LIMITS) t.ok(page.includes(`\n\n**${row}`), row)
})

t.test('a failure shrinks, and its command runs the smaller case', async (t) => {
  const failure = { check: 'no-error', text: 'it has a step' } as const
  const found = { ...failure, seed: 5, given: caseOf(5) }
  const shrunk = await shrink(found, async ({ steps }) => (steps.length > 0 ? failure : undefined))
  t.ok(JSON.stringify(shrunk.given).length < JSON.stringify(found.given).length)
  const command = report(shrunk).split('\n').at(-1)!
  const { stdout } = await promisify(execFile)('sh', ['-c', command], { cwd: ROOT })
  t.ok(stdout.startsWith(linesOf(shrunk.given).join('\n')))
  t.equal(stdout.trimEnd().split('\n').at(-1), 'the case passes')
})
