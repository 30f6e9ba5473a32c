// The generator of cases. fast-check shrinks towards the first constant of each choice, so the plainest one stands first.

import fc from 'fast-check'
import type { Action, Case, Program, Shape, Step, Trait } from './case.ts'

const MOST = { nodes: 4, replicas: 5, steps: 5 } as const

/** A value that stands twice is drawn twice as often. */
const oneOf = fc.constantFrom
const service = oneOf(0, 0, 0, 1, 2, 3)
const node = fc.nat(MOST.nodes * 3 - 1)
const replica = fc.nat(MOST.replicas - 1)
/** Shorter than a heartbeat period, a little longer, longer than a failover, and longer than the waits of a job and of a drain. */
const seconds = weighted([10, 3], [15, 8], [15, 20], [25, 45], [4, 80], [1, 330])

function weighted<const T>(...choices: readonly (readonly [weight: number, T])[]): fc.Arbitrary<T> {
  return oneOf(...choices.flatMap(([weight, value]) => Array<T>(weight).fill(value)))
}

/** A service has at most one trait of each row. The numbers say how many of twenty services have it. */
const TRAITS: readonly (readonly (readonly [number, Trait])[])[] = [
  [[4, 'volume']],
  [[3, 'bind']],
  [[2, 'pod']],
  [
    [4, 'host port'],
    [4, 'no port'],
    [4, 'memory'],
  ],
  [[2, 'reservation']],
  [[8, 'health check']],
  [[4, 'restart limit']],
]

function traitsOf(rows: typeof TRAITS): fc.Arbitrary<readonly Trait[]> {
  const picks = rows.map((row) => weighted([row.reduce((rest, [share]) => rest - share, 20), undefined], ...row))
  return fc.tuple(...picks).map((picked) => picked.filter((trait) => trait !== undefined))
}

function shapeOf(program: fc.Arbitrary<Program>, rows: typeof TRAITS): fc.Arbitrary<Shape> {
  return fc.record({
    replicas: oneOf<Shape['replicas'][]>(1, 1, 1, 2, 2, 2, 3, 3, 4, MOST.replicas, 'global'),
    order: oneOf('stop-first', 'start-first'),
    parallelism: oneOf(1, 1, 1, 2),
    onFailure: oneOf('pause', 'pause', 'rollback'),
    program,
    traits: traitsOf(rows),
  })
}

const server = shapeOf(weighted([12, 'good'], [4, 'slow'], [3, 'peers'], [2, 'finishing'], [1, 'broken']), TRAITS)
/** the Redis or the database of a small site */
const single = shapeOf(oneOf('good'), [
  [
    [12, 'memory'],
    [8, 'no port'],
  ],
]).map((shape): Shape => ({ ...shape, replicas: 1 }))
/** a web server or a queue worker on a volume that they share */
const uploader = shapeOf(oneOf('good', 'finishing'), [[[20, 'uploads']], [[8, 'health check']]])
const job = shapeOf(oneOf('job'), [])
const application = shapeOf(oneOf('good'), [[[20, 'database']], [[14, 'restart limit']]])

const program = weighted(
  [16, 'good'],
  [8, 'slow'],
  [5, 'peers'],
  [10, 'broken'],
  [6, 'late'],
  [3, 'missing'],
  [1, 'migrating'],
  [3, 'warming'],
  [2, 'unhealthy'],
  [3, 'finishing'],
)
const ACTIONS: readonly (readonly [weight: number, fc.Arbitrary<Action>])[] = [
  [8, fc.record({ kind: oneOf('update'), service, program })],
  [1, fc.record({ kind: oneOf('rollback'), service })],
  [2, fc.record({ kind: oneOf('scale'), service, replicas: fc.nat(MOST.replicas) })],
  [4, fc.record({ kind: oneOf('drain', 'drain', 'drain', 'activate'), node })],
  [3, fc.record({ kind: oneOf('unlabel', 'unlabel', 'unlabel', 'label'), node })],
  [1, fc.record({ kind: oneOf('rebalance'), withVolumes: fc.boolean() })],
  [1, fc.record({ kind: oneOf('move'), service, replica, node })],
  [3, fc.record({ kind: oneOf('crash', 'crash', 'docker stop'), service, replica })],
  [7, fc.record({ kind: oneOf('cut', 'split', 'power off', 'kill swarmd'), node, seconds })],
  [3, fc.record({ kind: oneOf('cut leader', 'reboot leader', 'reboot leader'), seconds })],
  [1, fc.record({ kind: oneOf('election') })],
]

const step: fc.Arbitrary<Step> = fc.record({
  afterMs: oneOf(0, 10, 100, 500, 1_000, 2_500, 6_000, 8_000, 15_000),
  action: fc.oneof(...ACTIONS.map(([weight, arbitrary]) => ({ weight, arbitrary }))),
})

export const ANY_CASE: fc.Arbitrary<Case> = fc
  .record({
    steps: fc.array(step, { minLength: 1, maxLength: MOST.steps }),
    services: fc.oneof(
      { weight: 8, arbitrary: fc.tuple(server) },
      { weight: 2, arbitrary: fc.tuple(single) },
      fc.tuple(job),
      fc.tuple(server, server),
      fc.tuple(server, application),
      fc.tuple(uploader, uploader),
    ),
    nodes: oneOf(1, 2, 2, 2, 3, 3, 3, 3, MOST.nodes),
    hasLeftovers: fc.boolean(),
    seed: fc.noShrink(fc.nat(999)),
  })
  .map(withEffect)

/** A label matters only to a constraint, and a move only to a volume. So the first service gets what the steps need. */
function withEffect(given: Case): Case {
  const [first, ...others] = given.services as [Shape, ...Shape[]]
  const traits = new Set(first.traits)
  for (const { action } of given.steps) {
    if (action.kind === 'unlabel') traits.add('constraint')
    if (action.kind === 'move' && first.program !== 'job') traits.add('volume')
  }
  return {
    ...given,
    nodes: traits.has('uploads') ? 1 : given.nodes,
    services: [{ ...first, traits: [...traits] }, ...others],
  }
}
