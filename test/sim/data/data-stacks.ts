// The stacks with data that the operator deploys: one service that writes, under changing names, and perhaps one that reads.

import type { Service } from '../../../src/api/objects.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import {
  COPIES_LABEL,
  COPY_EVERY_LABEL,
  COPY_MAX_PAUSE_LABEL,
  VOLUMES_LABEL,
  WAIT_LABEL,
} from '../../../src/api/volumes/labels.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { FENCE_LABEL, MAX_AGE_LABEL } from './data-recoveries.ts'
import { WRITERS_LABEL } from './data-writers.ts'

export interface DataStack {
  /** begins the names of its services and volumes */
  readonly name: string
  /** without its name */
  readonly writer: ServiceSpec
  readonly reader: ServiceSpec | undefined
}

const RESTART_DELAY_NANOS = 1e9
const OF_UP: Labels = { 'io.swarmctl.first-start': '0s', 'io.swarmctl.image-volumes': 'keep' }

export function drawStack(name: string, random: SeededRandom): DataStack {
  const chance = (share: number): boolean => random.float() < share
  const copies = chance(0.35) ? 0 : 1 + random.below(2)
  const everySeconds = 5 + random.below(20)
  const isFenced = copies > 0 && chance(0.3)
  const isStartFirst = chance(0.3)
  const Labels: Labels = {
    [COPIES_LABEL]: `${copies}`,
    [COPY_EVERY_LABEL]: `${everySeconds}s`,
    [COPY_MAX_PAUSE_LABEL]: '3s',
    ...(isFenced && { [FENCE_LABEL]: 'true' }),
    ...(chance(0.3) && { [MAX_AGE_LABEL]: `${everySeconds + 15}s` }),
    ...(chance(isStartFirst ? 0.5 : 0.1) && { [WRITERS_LABEL]: '1' }),
  }
  const slot = chance(0.4) ? '-{{.Task.Slot}}' : ''
  const Mounts = (chance(0.3) ? ['data', 'log'] : ['data']).map(
    (part): MountSpec => ({
      Type: 'volume',
      Source: `${name}${slot}-${part}`,
      Target: `/${part}`,
      VolumeOptions: { Labels },
    }),
  )
  const service = (mounts: readonly MountSpec[], constraint: string | false): ServiceSpec => ({
    Labels: { [VOLUMES_LABEL]: 'stay', [WAIT_LABEL]: `${waitSeconds}s`, ...(!isStartFirst && OF_UP) },
    TaskTemplate: {
      ContainerSpec: { Image: `${chance(0.5) ? 'stubborn' : 'good'}:0`, Mounts: mounts },
      RestartPolicy: { Condition: 'any', Delay: RESTART_DELAY_NANOS },
      ...(constraint && { Placement: { Constraints: [constraint] } }),
    },
    Mode: { Replicated: { Replicas: 1 } },
    UpdateConfig: { Order: isStartFirst ? 'start-first' : 'stop-first', FailureAction: 'continue' },
  })
  const waitSeconds = isFenced ? 20 + random.below(10) : random.below(20)
  const writer = service(Mounts, chance(0.4) && 'node.role==worker')
  const readOnly = Mounts.slice(0, 1).map((mount) => ({ ...mount, ReadOnly: true }))
  // A reader with a volume of its own ties that volume to the writer's, without a claim on the latter.
  const notes: readonly MountSpec[] =
    everySeconds % 2 === 0 ? [{ Type: 'volume', Source: `${name}-notes`, Target: '/notes' }] : []
  const reader = { ...service([...readOnly, ...notes], chance(0.15) && 'node.role==manager'), Name: `${name}_reader` }
  return { name, writer, reader: chance(0.4) ? reader : undefined }
}

export function writerOf(view: StoreView, { name }: DataStack): Service | undefined {
  return view.list('service').find(({ spec }) => spec.Name?.startsWith(`${name}_writer`))
}

export function readerOf(view: StoreView, { name }: DataStack): Service | undefined {
  return view.byName('service', `${name}_reader`)
}
