// The faults that the product still has. Each entry switches an invariant off where the fault breaks it. Whoever mends a fault deletes its
// entry: cases.test.ts fails for an entry whose fault the generator no longer finds.

import type { InvariantName } from './invariants.ts'
import { type Container, hasFailed, type Scene } from './scene.ts'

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
    breaks: ['no-needless-stop', 'stops-take-turns', 'pause-keeps-version'],
    concerns: ({ wasSilent }) => wasSilent,
    seed: 1034,
  },
  {
    name: 'global-overlaps-on-return',
    breaks: ['one-at-a-time'],
    concerns: ({ service, wasSilent }) => wasSilent && service.replicas === 'global',
    seed: 130264,
  },
  {
    // With no serving replica to compare it to, a slow task counts as ready before it listens. The update then expects no port of others.
    name: 'outage-hides-slow-start',
    breaks: ['stops-take-turns'],
    concerns: ({ service }, { nowMs }) =>
      service.containers.some(
        (one) => one.program === 'slow' && !one.hasCheck && nowMs - one.startMs < 10_000 && startedInOutage(one),
      ),
    seed: 600826,
  },
]

/** Whether a fault had left the service without a serving container when this one was created, up to 2 s before its start. */
function startedInOutage({ service, startMs }: Container): boolean {
  const earlier = service.containers.filter(({ servedMs = Infinity }) => servedMs < startMs - 2_000)
  const hadFault = earlier.some((one) => hasFailed(one) || one.wasSilent)
  return hadFault && earlier.every(({ stopMs, endMs = Infinity }) => (stopMs ?? endMs) <= startMs)
}
