// What `backup restore` asks about a folder that no label includes, before the API of one manager.

import { request } from 'node:http'
import t, { type Test } from 'tap'
import { tagsOf } from '../../src/api/backups/snapshot-tags.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { readAnswer, responseTo } from '../../src/lib/net/http-exchange.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { newVolume, updated } from '../../src/manager/volumes/claims/binding.ts'
import { ScriptedNodes } from '../manager/support/scripted-nodes.ts'
import { aRepository } from '../support/objects.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const PATH = '/srv/shop'

const served = await ServedCluster.start(t)
const { cluster, access } = served
const { store, clock } = cluster
const nodes = new ScriptedNodes(clock)
const loops = { ...access.volumeLoops(), commands: nodes }
access.volumeLoops = () => loops

await cluster.changeNode('n1', () => ({
  role: 'manager',
  description: { Hostname: 'n1', VolumeProblem: '', ResticProblem: '', BindSources: { [PATH]: 'local' } },
}))
await cluster.write([{ kind: 'create', object: aRepository() }])
const Labels = { [STACK_LABEL]: 'shop' }
await cluster.create('shop_web', {
  Labels,
  Mode: { Replicated: { Replicas: 1 } },
  TaskTemplate: {
    ContainerSpec: { Image: 'ok', Mounts: [{ Type: 'bind', Source: PATH, Target: '/files' }] },
    Placement: { Constraints: ['node.id==n1'] },
  },
})
await clock.advance(30_000)
const fields = { nodeId: 'n1', storage: 'plain', presence: 'present', stamp: 'db' } as const
await cluster.write([{ kind: 'create', object: newVolume('db', { spec: { Name: 'shop_db', Labels }, ...fields }) }])
for (const [at, name] of [PATH, 'shop_db'].entries()) {
  const clusterId = store.cluster()!.id
  const identity = { name, line: 'l', stack: 'shop', service: 'shop_web', slot: 1, node: 'n1', labels: {} }
  const subject = { ...identity, kind: 'volume', sizeBytes: 1, isEmpty: false } as const
  const origin = { clusterId, writer: clusterId, runId: 'r', number: 1 }
  const tags = tagsOf(origin, name === PATH ? { ...subject, isByDefault: true } : subject)
  nodes.snapshots.push({ id: String(at).repeat(64), time: formatTime(clock.wallMs()), tags })
}

/** Runs the command, checks what it has begun to restore, and ends that. */
async function restore(t: Test, line: string, typed: string | undefined, expected: readonly string[]) {
  const terminal = typed === undefined ? {} : { stdin: typed, isTTY: true, isTyped: true }
  const ran = await served.swarmctl(['backup', 'restore', '--detach', ...line.split(' ')], terminal)
  const begun = store.list('volume').filter((volume) => volume.restore)
  t.same(begun.map(({ spec }) => spec.Name).sort(), expected, line)
  for (const volume of begun) await cluster.write([updated(volume, { restore: undefined })])
  return ran
}

t.test('a restore of a stack asks before it replaces the folder', async (t) => {
  const stdout = /Restore all of this, and replace n1\/\/srv\/shop\? \[y\/N\] $/
  t.match(await restore(t, 'shop', 'n\n', []), { exitCode: 1, stdout })
  t.match(await restore(t, 'shop', 'y\n', [PATH, 'shop_db']), { exitCode: 0, stdout })
})

t.test('without a terminal, it needs a flag that says what to do', async (t) => {
  t.match(await restore(t, 'shop', undefined, []), { exitCode: 1, stderr: 'add --yes to replace n1//srv/shop' })
  await restore(t, 'shop --force', undefined, [])
  await restore(t, 'shop --yes', undefined, [PATH, 'shop_db'])
  await restore(t, 'shop --only', undefined, ['shop_db'])
  await restore(t, `${PATH} --only`, undefined, [PATH])
  t.match(await restore(t, 'shop --dry-run', undefined, []), { exitCode: 0, stdout: 'This replaces n1//srv/shop' })
})

t.test('the list of folders has their sizes', async (t) => {
  const sent = request({ socketPath: served.socket, path: '/swarmd/backups/folders' })
  t.same(JSON.parse((await readAnswer(await responseTo(sent), 10_000)).body), [
    { Node: 'n1', Name: PATH, Services: ['shop_web'], ByDefault: true, SizeBytes: 2048 },
  ])
})
