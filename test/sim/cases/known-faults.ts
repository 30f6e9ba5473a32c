// The faults that the product still has. Each entry switches an invariant off where the fault breaks it. Whoever mends a fault deletes its
// entry: cases.test.ts fails for an entry whose fault the generator no longer finds.

import type { InvariantName } from './invariants.ts'
import { type Container, has, hasFailed, room, type Scene } from './scene.ts'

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
    concerns: ({ service, wasSilent, reasons }) => (wasSilent || reasons.has('drain')) && service.replicas === 'global',
    seed: 130264,
  },
  {
    name: 'label-stops-all',
    breaks: ['stops-take-turns'],
    concerns: ({ reasons }) => reasons.has('label'),
    seed: 1932,
  },
  {
    name: 'label-skips-stop-first',
    breaks: ['one-at-a-time'],
    concerns: ({ service, reasons }, { machines }) =>
      reasons.has('label') || (has(service, 'constraint') && machines.some(({ hasLabel }) => !hasLabel)),
    seed: 20153,
  },
  {
    name: 'label-frees-port-early',
    breaks: ['starts-where-allowed'],
    concerns: ({ reasons, stopMs }) => reasons.has('label') && stopMs !== undefined,
    seed: 400243,
  },
  {
    name: 'moves-take-no-turns',
    breaks: ['stops-take-turns'],
    concerns: ({ reasons }) => reasons.has('move'),
    seed: 516,
  },
  {
    name: 'move-ignores-pause',
    breaks: ['pause-keeps-version'],
    concerns: ({ reasons }) => reasons.has('move'),
    seed: 2170,
  },
  {
    name: 'two-moves-need-one-port',
    breaks: ['service-recovers'],
    concerns: ({ service }) => {
      const moved = service.containers.filter(({ reasons }) => reasons.has('move'))
      return has(service, 'host port') && new Set(moved.map(({ place }) => place)).size > 1
    },
    seed: 600702,
  },
  {
    name: 'drain-ignores-spread',
    breaks: ['replicas-spread'],
    concerns: ({ service }) => has(service, 'volume'),
    seed: 1116,
  },
  {
    name: 'two-drains-make-two-successors',
    breaks: ['replicas-spread'],
    concerns: ({ service }, { machines }) =>
      service.shape.order === 'start-first' && machines.filter(({ drainedMs }) => drainedMs > 0).length > 1,
    seed: 310003,
  },
  {
    // The scheduler of a new leader gives all waiting tasks to the first node that has found it.
    name: 'election-hides-free-nodes',
    breaks: ['replicas-spread'],
    concerns: (_, { machines, electionMs }) =>
      machines.some(({ drainedMs }) => Math.abs(drainedMs - electionMs) < 1_000),
    seed: 700204,
  },
  {
    name: 'update-while-down',
    breaks: ['missing-member-holds-update'],
    concerns: () => true,
    seed: 702,
  },
  {
    name: 'start-first-drain-never-ends',
    breaks: ['service-recovers'],
    concerns: ({ service, machine }, { machines }) =>
      machine.isDrained && service.shape.order === 'start-first' && room(service, machines) < Number(service.replicas),
    seed: 204,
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
