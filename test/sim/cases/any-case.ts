// The generator of cases. fast-check shrinks towards the first constant of each choice, so the plainest one stands first.

import fc from 'fast-check'
import { type Action, type Case, type Program, type Shape, type Step, TRAITS } from './case.ts'

const MOST = { nodes: 4, replicas: 5, steps: 5 } as const

/** A value that stands twice is drawn twice as often. */
const oneOf = fc.constantFrom
const service = oneOf(0, 0, 0, 1, 2, 3)
const node = fc.nat(MOST.nodes * 3 - 1)
const replica = fc.nat(MOST.replicas - 1)
/** Shorter than a heartbeat period, a little longer, long, and longer than every wait for a node. */
const seconds = fc.oneof({ weight: 30, arbitrary: oneOf(3, 8, 20, 40) }, { weight: 1, arbitrary: oneOf(330) })

/** how many of ten services have the trait */
const TENTHS = { volume: 4, bind: 2, pod: 1, 'host port': 2, constraint: 3, 'health check': 3 } as const

const shape: fc.Arbitrary<Shape> = fc.record({
  replicas: oneOf<Shape['replicas'][]>(1, 2, 2, 3, 3, 4, MOST.replicas, 'global'),
  order: oneOf('stop-first', 'start-first'),
  parallelism: oneOf(1, 1, 1, 2),
  onFailure: oneOf('pause', 'pause', 'rollback'),
  program: oneOf<Program[]>('good', 'good', 'good', 'good', 'good', 'slow', 'slow', 'peers', 'peers', 'good', 'broken'),
  traits: fc
    .tuple(...TRAITS.map((trait) => fc.nat(9).map((tenth) => tenth >= 10 - TENTHS[trait])))
    .map((has) => TRAITS.filter((_, at) => has[at])),
})

const program = oneOf<Program[]>('good', 'good', 'slow', 'peers', 'broken', 'broken')
const ACTIONS: readonly (readonly [weight: number, fc.Arbitrary<Action>])[] = [
  [6, fc.record({ kind: oneOf('update'), service, program })],
  [1, fc.record({ kind: oneOf('rollback'), service })],
  [2, fc.record({ kind: oneOf('scale'), service, replicas: fc.nat(MOST.replicas) })],
  [5, fc.record({ kind: oneOf('drain', 'drain', 'activate'), node })],
  [3, fc.record({ kind: oneOf('unlabel', 'unlabel', 'label'), node })],
  [1, fc.record({ kind: oneOf('rebalance'), withVolumes: fc.boolean() })],
  [2, fc.record({ kind: oneOf('move'), service, replica, node })],
  [2, fc.record({ kind: oneOf('crash'), service, replica })],
  [4, fc.record({ kind: oneOf('cut', 'power off'), node, seconds })],
  [1, fc.record({ kind: oneOf('cut leader'), seconds })],
  [2, fc.record({ kind: oneOf('election') })],
]

const step: fc.Arbitrary<Step> = fc.record({
  afterMs: oneOf(0, 10, 100, 500, 1_000, 2_500, 6_000, 8_000, 15_000),
  action: fc.oneof(...ACTIONS.map(([weight, arbitrary]) => ({ weight, arbitrary }))),
})

export const ANY_CASE: fc.Arbitrary<Case> = fc.record({
  steps: fc.array(step, { minLength: 1, maxLength: MOST.steps }),
  services: fc
    .tuple(shape, fc.oneof({ withCrossShrink: true }, { weight: 3, arbitrary: oneOf(undefined) }, shape))
    .map(([first, second]) => (second ? [first, second] : [first])),
  nodes: oneOf(2, 3, 3, MOST.nodes),
  hasLeftovers: fc.boolean(),
  seed: fc.noShrink(fc.nat(999)),
})
