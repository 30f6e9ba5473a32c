// The faults that the product still has. Each entry switches an invariant off where the fault breaks it. Whoever mends a fault deletes its
// entry: cases.test.ts fails for an entry whose fault the generator no longer finds.

import type { InvariantName } from './invariants.ts'
import type { Container, Scene } from './scene.ts'

export interface KnownFault {
  readonly name: string
  readonly breaks: readonly InvariantName[]
  /** A breach is put down to the fault if this is true of a container that it is about. */
  readonly concerns: (container: Container, scene: Scene) => boolean
  /** a seed whose case shows the fault, so that the quick test need not search long */
  readonly seed: number
}

export const KNOWN_FAULTS: readonly KnownFault[] = [
  {
    name: 'silence-restarts-containers',
    breaks: ['no-needless-stop', 'stops-take-turns', 'missing-member-holds-update', 'pause-keeps-version'],
    concerns: ({ wasSilent }) => wasSilent,
    seed: 1034,
  },
  {
    // A node that returns begins the starts that it was given before, and only then hears that these tasks were replaced.
    name: 'returning-node-starts-replaced-task',
    breaks: ['no-needless-stop', 'data-follows', 'one-at-a-time', 'starts-where-allowed'],
    concerns: ({ machine, startMs }) => Math.abs(startMs - machine.heardMs) < 100,
    seed: 2001893,
  },
]
