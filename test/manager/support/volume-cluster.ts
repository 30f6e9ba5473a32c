// Three nodes with the leader's loops, for tests of volumes. No node takes commands: a test reports for them.

import type { Cluster, Volume } from '../../../src/api/objects.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import type { FoundCopies, FoundVolume, Inventory } from '../../../src/api/volumes/commands.ts'
import { errorCode } from '../../../src/lib/errors.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import type { Transaction } from '../../../src/manager/store/types.ts'
import { nextVolumeStep, type VolumeStep } from '../../../src/manager/volumes/next-step.ts'
import { groupOf } from '../../../src/manager/volumes/records/volume-users.ts'
import { type Survey, surveyNode } from '../../../src/manager/volumes/survey/survey.ts'
import { SmallCluster } from './small-cluster.ts'

export const DATA: MountSpec = { Type: 'volume', Source: 'data', Target: '/data' }
export const random = new SeededRandom(1)

/** @param labels without `io.swarmctl.` */
export function labelled(labels: Labels, mount: MountSpec = DATA): MountSpec {
  const Labels = Object.fromEntries(Object.entries(labels).map(([name, value]) => [`io.swarmctl.${name}`, value]))
  return { ...mount, VolumeOptions: { Labels } }
}

export const COPIED: MountSpec = labelled({ copies: '1' })

export function spec(Mounts: readonly MountSpec[], Replicas = 1, Labels: Labels = {}): ServiceSpec {
  return { Labels, TaskTemplate: { ContainerSpec: { Image: 'ok', Mounts } }, Mode: { Replicated: { Replicas } } }
}

/** Starts the service `db`, whose first slot is on n1. */
export async function start(given: ServiceSpec, cluster: Partial<Cluster> = {}): Promise<SmallCluster> {
  const c = await SmallCluster.start({ cluster })
  for (const { id } of c.store.list('node'))
    await c.changeNode(id, ({ description }) => ({ description: { ...description, VolumeProblem: '' } }))
  await c.create('db', given)
  await c.clock.advance(10_000)
  return c
}

/** The node of each running slot, after some time. */
export async function places(c: SmallCluster, id = 'db'): Promise<string> {
  await c.clock.advance(90_000)
  return c
    .running(id)
    .toSorted((a, b) => a.slot - b.slot)
    .map(({ nodeId }) => nodeId)
    .join(' ')
}

export function waitText(c: SmallCluster, id = 'db'): string | undefined {
  return c.tasks(id).find(({ status }) => status.state === 'pending')?.status.error
}

export function inventory(...found: readonly Partial<FoundVolume>[]): Inventory {
  const volumes = found.map(
    (one): FoundVolume => ({
      name: 'data',
      stamp: one.lineage?.stamp ?? 's1',
      storage: 'plain',
      labels: {},
      isEmpty: false,
      sizeBytes: 9,
      ...one,
    }),
  )
  return { volumes, copies: [], problem: '', rsync: '', hasReflinks: false, freeBytes: 0 }
}

export async function report(
  c: SmallCluster,
  nodeId: string,
  ...found: readonly Partial<FoundVolume>[]
): Promise<void> {
  await reportWithCopies(c, nodeId, found, [])
}

/** Surveys the node until its records are repaired. */
export async function reportWithCopies(
  c: SmallCluster,
  nodeId: string,
  found: readonly Partial<FoundVolume>[],
  copies: readonly FoundCopies[],
): Promise<Survey> {
  for (;;) {
    const context = { nowMs: c.clock.wallMs(), random }
    const survey = surveyNode(c.store, nodeId, { ...inventory(...found), copies }, { index: c.store.index }, context)
    if ((await isWritten(c, survey.changes)) && !survey.isOutdated) return survey
  }
}

export function record(c: SmallCluster, nodeId = 'n1', name = 'data'): Volume {
  return c.store.volumeAt(nodeId, name)!
}

export function step(c: SmallCluster, volume: Volume = record(c)): VolumeStep {
  return nextVolumeStep(c.store, groupOf(c.store, volume), { nowMs: c.clock.wallMs(), random })
}

/** Executes the steps of all volumes that need no node. */
export async function keep(c: SmallCluster): Promise<void> {
  for (;;) {
    const next = c.store
      .list('volume')
      .map((volume) => step(c, volume))
      .find(({ kind }) => kind === 'write')
    if (next?.kind !== 'write') return
    await isWritten(c, next.transaction)
  }
}

/** The scheduler may change a record at the same moment. */
async function isWritten(c: SmallCluster, transaction: Transaction): Promise<boolean> {
  try {
    await c.write(transaction)
    return true
  } catch (error) {
    if (errorCode(error) !== 'OUT_OF_SEQUENCE') throw error
    return false
  }
}
