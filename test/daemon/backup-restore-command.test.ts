// What `swarmctl backup restore` and `ls` say and ask, before the API of one manager. The restores themselves are in manager/backup-restore.

import t, { type Test } from 'tap'
import { tagsOf } from '../../src/api/backups/snapshot-tags.ts'
import type { Volume } from '../../src/api/objects.ts'
import type { VolumeRestored } from '../../src/api/volumes/restore.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { newVolume, updated } from '../../src/manager/volumes/claims/binding.ts'
import { ScriptedNodes } from '../manager/support/scripted-nodes.ts'
import { DATA, spec } from '../manager/support/volume-cluster.ts'
import { aRepository } from '../support/objects.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const served = await ServedCluster.start(t)
const { cluster, access } = served
const { store, clock } = cluster
const nodes = new ScriptedNodes(clock)
const loops = { ...access.volumeLoops(), commands: nodes }
access.volumeLoops = () => loops

await cluster.changeNode('n1', () => ({
  role: 'manager',
  description: { Hostname: 'n1', VolumeProblem: '', ResticProblem: '' },
}))
await cluster.write([{ kind: 'create', object: aRepository() }])
const time = formatTime(clock.wallMs())
for (const name of ['data', 'wal']) {
  const fields = { nodeId: 'n1', storage: 'plain', presence: 'present', stamp: name } as const
  await cluster.write([{ kind: 'create', object: newVolume(name, { spec: { Name: name, Labels: {} }, ...fields }) }])
  for (const [clusterId, node] of Object.entries({ [store.cluster()!.id]: 'n1', production: 'p1' })) {
    const identity = { name, line: name, stack: '', service: '', slot: 0, node, labels: {} }
    const origin = { clusterId, writer: clusterId, runId: clusterId, number: 1 }
    const tags = tagsOf(origin, { ...identity, kind: 'volume', sizeBytes: 1, isEmpty: false })
    nodes.snapshots.push({ id: String(nodes.snapshots.length).repeat(64), time, tags })
  }
}

/** Runs the command, checks which volumes get which snapshots, and ends their restores. */
async function restore(t: Test, line: string, typed: string | undefined, expected: string) {
  const terminal = typed === undefined ? {} : { stdin: typed, isTTY: true, isTyped: true }
  const ran = await served.swarmctl(['backup', 'restore', '--detach', ...line.split(' ')], terminal)
  const begun = store.list('volume').filter((volume) => volume.restore)
  t.equal(
    begun
      .map((volume) => `${volume.id}:${volume.restore?.snapshotId[0]}`)
      .sort()
      .join(' '),
    expected,
    line,
  )
  for (const volume of begun) await cluster.write([updated(volume, { restore: undefined })])
  return ran
}

t.test('a restore of more than was named says so, and asks only at a terminal', async (t) => {
  const question = /This also restores n1\/wal; --only restores data alone.\nRestore all 2 volumes\? \[y\/N\] $/
  t.match(await restore(t, 'data', 'n\n', ''), { exitCode: 1, stdout: question, stderr: 'Nothing was restored' })
  t.match(await restore(t, 'data', 'y\n', 'data:0 wal:2'), { exitCode: 0, stdout: question })
  t.match(await restore(t, 'data', undefined, 'data:0 wal:2'), { exitCode: 0, stdout: /data alone.\n$/ })
  await restore(t, 'data --yes', '', 'data:0 wal:2')
  await restore(t, 'data --only', '', 'data:0')
  t.equal((await restore(t, 'data --dry-run', '', '')).exitCode, 0)
})

t.test('ls offers another cluster, and --cluster lists and restores its snapshots', async (t) => {
  const ls = (...words: string[]) => served.swarmctl(['backup', 'ls', ...words])
  t.match((await ls()).stderr, /--cluster production +# last backup \S+; host p1; volumes data.* wal\n$/)
  t.has(await ls('-q'), { stdout: '00000000\n22222222\n', stderr: '' })
  t.match((await ls('--cluster', 'production', 'wal')).stdout, /STACK +NODE.*\n33333333 +volume +wal +p1 .*\n$/)
  t.match(await ls('--cluster', 'other'), { exitCode: 1, stderr: '--cluster production' })
  await restore(t, 'wal --only --cluster production', undefined, 'wal:3')
  t.match(await restore(t, 'wal --cluster=', undefined, ''), { exitCode: 1, stderr: 'needs the ID' })
})

t.test('ls says on standard error that it leaves out an unreadable snapshot', async (t) => {
  nodes.unreadable.push('e'.repeat(64))
  t.teardown(() => void nodes.unreadable.pop())
  t.match(await served.swarmctl(['backup', 'ls', '-q']), {
    exitCode: 0,
    stdout: /^00000000\n22222222\n$/,
    stderr: 'leaves out 1 unreadable snapshot (eeeeeeee)',
  })
})

/** Restores `data` without --detach. Whenever the command sleeps, the next of the changes stands for the managers' work. */
async function follow(...changes: readonly ((volume: Volume) => Partial<Volume>)[]): Promise<string> {
  const meanwhile = (): Promise<unknown> | undefined => {
    const volume = store.get('volume', 'data')!
    const [change, ...rest] = changes
    changes = rest
    return change && cluster.write([updated(volume, change(volume))])
  }
  return (await served.swarmctl(['backup', 'restore', '--only', '--force', 'data'], { meanwhile })).stdout
}

const ended =
  (fields: Partial<VolumeRestored>) =>
  ({ restore }: Volume): Partial<Volume> => {
    const { id, snapshotId, takenAt } = restore!
    const restored = { id, snapshotId, takenAt, at: time, stamp: '', keptAs: 'old', generation: 1, ...fields }
    return { nodeId: 'n1', restore: undefined, restored }
  }

t.test('the way to undo a restore tells two nodes with one host name apart', async (t) => {
  await cluster.addNode('lost')
  await cluster.changeNode('lost', ({ status }) => ({
    description: { Hostname: 'db' },
    status: { ...status, state: 'down' },
  }))
  await cluster.changeNode('n1', ({ description }) => ({ description: { ...description, Hostname: 'db' } }))
  t.match(await follow(ended({ keptOn: 'lost' })), 'If node lost returns, it keeps the former data as old.\n')
  t.match(await follow(ended({ replacedId: 'a'.repeat(64) })), '`swarmctl backup restore n1/data --at aaaaaaaa`')
})

t.test(
  '`node rm` says what waits on standard error, and a restore prints the advice about a constraint once',
  async (t) => {
    const { TaskTemplate, ...rest } = spec([DATA])
    const claim = { service: 'db', serviceId: 'db', slot: 1, stack: '', since: time }
    await cluster.write([updated(store.get('volume', 'data')!, { nodeId: 'lost', slots: [claim] })])
    await cluster.create('db', {
      ...rest,
      TaskTemplate: { ...TaskTemplate, Placement: { Constraints: ['node.id==lost'] } },
    })
    t.match(await served.swarmctl(['node', 'rm', 'lost']), { exitCode: 1, stdout: /^$/ })
    t.match(await served.swarmctl(['node', 'rm', '--force', 'lost']), {
      exitCode: 0,
      stdout: /^lost\n$/,
      stderr: /^db waits for the volume data:\n/,
    })
    const lines = (await follow(() => ({}), ended({}))).split('\n')
    t.same(
      lines.filter((line) => line.includes('--constraint-rm')),
      [
        'The restore waits, because no other node meets the constraint node.id==lost of db: remove it with `swarmctl service update --detach --constraint-rm node.id==lost db`.',
      ],
    )
  },
)
