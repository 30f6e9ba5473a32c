// From which node a run stores an image, and when it stores one again.

import { PassThrough } from 'node:stream'
import t from 'tap'
import type { BackupRun } from '../../src/api/backups/records.ts'
import { type ListedSnapshot, tagsOf } from '../../src/api/backups/snapshot-tags.ts'
import type { NodeCommand } from '../../src/api/messages/node-command.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { imagesStep } from '../../src/manager/backups/images-step.ts'
import { requireRepository } from '../../src/manager/backups/repository.ts'
import type { StepContext } from '../../src/manager/backups/step-context.ts'
import { NodeCommands, type OpenCommand } from '../../src/manager/links/node-commands.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { aRepository } from '../support/objects.ts'
import { SmallCluster } from './support/small-cluster.ts'
import { spec } from './support/volume-cluster.ts'

const IMAGE = { id: `sha256:${'1'.repeat(64)}`, fingerprint: 'f'.repeat(25), isPulled: false }

/** Every node has every image. */
class ImageNodes extends NodeCommands {
  readonly hollow = new Set<string>()
  readonly storedBy: string[] = []
  readonly #snapshots: ListedSnapshot[] = []

  override async during<T>(
    nodeId: string,
    command: NodeCommand,
    _signal: AbortSignal,
    talk: (open: OpenCommand) => Promise<T>,
  ): Promise<T> {
    const tunnel = new PassThrough().end(this.#snapshots.map((one) => `${JSON.stringify(one)}\n`).join(''))
    const result = this.#answer(nodeId, command)
    return talk({ tunnel, expect: async () => ({ kind: 'done', result }) } as unknown as OpenCommand)
  }

  #answer(nodeId: string, command: NodeCommand): unknown {
    if (command.kind === 'find-images') return command.names.map((name) => ({ ...IMAGE, name }))
    if (command.kind !== 'store-image') return undefined
    if (this.hollow.has(nodeId)) throw new CodedError('IMAGE_MISSING', 'it lacks layers')
    const id = String(this.storedBy.push(nodeId)).repeat(64)
    this.#snapshots.push({ id, time: formatTime(command.nowMs), tags: tagsOf(command.origin, command.subject) })
    return { snapshotId: id, timeMs: 1, sizeBytes: 1, addedBytes: 1 }
  }
}

t.test('an image that was stored unchecked is stored again, by a node that exports all its layers', async (t) => {
  const c = await SmallCluster.start({ nodes: 2 })
  const { store: view, log: proposer, clock } = c
  for (const id of ['n1', 'n2'])
    await c.changeNode(id, ({ description }) => ({ description: { ...description, ResticProblem: '' } }))
  await c.write([{ kind: 'create', object: aRepository() }])
  await c.create('app', spec([]))
  const commands = new ImageNodes(() => Promise.reject(new Error('no tunnel is needed')), clock)
  const step = (more: Partial<BackupRun> = {}): Promise<string> => {
    const run = { id: 'run', number: 1, ...more }
    const context = { view, proposer, clock, commands, run, log: silentLog, signal: new AbortController().signal }
    const stepping = imagesStep({ ...context, repository: requireRepository(view) } as unknown as StepContext)
    return clock.wait(stepping, 60_000, 'the step')
  }
  await step()
  await step()
  t.same(commands.storedBy, ['n1'])
  const repository = requireRepository(view)
  await c.write([updateTo({ ...repository, images: repository.images!.map(({ isWhole: _, ...image }) => image) })])
  commands.hollow.add('n1').add('n2')
  await t.rejects(step(), /it lacks layers/)
  commands.hollow.delete('n2')
  await step()
  await step()
  t.same(commands.storedBy, ['n1', 'n2'])
  await step({ repair: { forgets: false } })
  t.same(commands.storedBy, ['n1', 'n2', 'n2'], 'a repair stores it again too')
})
