// A task has lost two volumes, which may have different ways back. Whoever follows the first command loses no volume that had one.

import t, { type Test } from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import { keptName } from '../../src/api/volumes/commands.ts'
import { KEPT_LABEL } from '../../src/api/volumes/labels.ts'
import { blockersText } from '../../src/api/volumes/retirement.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { repositoryOf } from '../../src/manager/backups/repository.ts'
import { drainOf } from '../../src/manager/control/cluster/drain.ts'
import { useVolume } from '../../src/manager/control/volumes/volume-choice.ts'
import { removeVolume, surveyAll } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { recoverVolume } from '../../src/manager/control/volumes/volumes.ts'
import { whyNode } from '../../src/manager/control/why/why-node.ts'
import { removalNotes } from '../../src/manager/volumes/advice/removal-notes.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { volumeBlockers } from '../../src/manager/volumes/removal/retirement.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import { DATA, places, record, spec, waitText } from './support/volume-cluster.ts'

const NAMES = ['cache', 'data'] as const
const WAYS = ['nothing', 'copy', 'backup', 'kept'] as const
type Ways = Readonly<Record<string, (typeof WAYS)[number]>>

const commandsIn = (text = ''): readonly string[] => [...text.matchAll(/`swarmctl ([^`]+)`/g)].map(([, one]) => one!)

/** `db` runs on n1. Its copies and its kept data are on n2. */
async function start(t: Test, ways: Ways, Constraints: readonly string[] = []): Promise<RestoreCluster> {
  const r = await RestoreCluster.start(t)
  const { c } = r
  const plain = spec(NAMES.map((name) => ({ ...DATA, Source: name, Target: `/${name}` })))
  await c.create('db', { ...plain, TaskTemplate: { ...plain.TaskTemplate, Placement: { Constraints } } })
  await c.clock.advance(60_000)
  // These nodes cannot move a volume, so a restore must go to the node that has the other data.
  await c.setAvailability('n3', 'pause')
  const ids = [...(await r.backUp('rows', ({ spec }) => ways[spec.Name] === 'backup' && {}))]
  const takenAt = formatTime(c.clock.wallMs() - 60_000)
  for (const volume of c.store.list('volume')) {
    const { Name } = volume.spec
    if (ways[Name] === 'copy') await r.copy(volume, 'n2')
    if (ways[Name] === 'kept') setAside(r, volume, takenAt)
    if (ways[Name] !== 'backup') continue
    const stored = { runId: 'r', snapshotId: ids.shift()!, takenAt, index: 0, sizeBytes: 1, addedBytes: 1, pauseMs: 0 }
    const backup = { repositoryId: repositoryOf(c.store)!.access.id, stored }
    await c.write([updated(record(c, 'n1', Name), { backup })])
  }
  await r.request((context) => surveyAll(context, 0))
  return r
}

function setAside(r: RestoreCluster, { spec: { Name } }: Volume, at: string): void {
  const stored = structuredClone(r.disk('n1').volumes.get(Name)!)
  r.disk('n2').volumes.set(keptName(Name, 'moved', at), { ...stored, labels: { [KEPT_LABEL]: Name } })
}

async function lose({ c }: RestoreCluster, node: string): Promise<void> {
  await c.takeDown(node)
  await places(c)
}

async function follow(r: RestoreCluster, command: string): Promise<unknown> {
  const [, verb, ...words] = command.split(' ')
  const [first = '', second = ''] = words.filter((word) => !word.startsWith('--'))
  if (verb === 'restore') return r.restore({ Name: first })
  if (verb === 'use') return r.request((context) => useVolume(context, first))
  if (words[0] === '--from-copy') return r.request((context) => recoverVolume(context, first, second))
  if (verb !== 'rm') throw new Error(`unexpected advice: ${command}`)
  for (const name of words.slice(1)) await r.request((context) => removeVolume(context, name, true))
  return undefined
}

/** The volumes that the text gives up before it has offered their way back. */
function unoffered(text: string | undefined, ways: Ways): readonly string[] {
  const commands = commandsIn(text)
  // One command takes both backups, or both copies of one moment.
  const isOffered = (name: string, before: readonly string[]): boolean =>
    before.some((command) => command.includes(ways[name] === 'backup' ? 'backup restore' : `/${name}`))
  return commands.flatMap((command, at) =>
    NAMES.filter((name) => command.startsWith('volume rm') && command.includes(`/${name}`)).filter(
      (name) => ways[name] !== 'nothing' && !isOffered(name, commands.slice(0, at)),
    ),
  )
}

for (const cache of WAYS)
  for (const data of WAYS)
    t.test(`cache has ${cache}, and data has ${data}`, async (t) => {
      const ways: Ways = { cache, data }
      const r = await start(t, ways)
      const { c } = r
      await lose(r, 'n1')
      const [node, nowMs] = [c.store.get('node', 'n1')!, c.clock.wallMs()]
      for (const text of [
        waitText(c) ?? '',
        blockersText(drainOf(c.store, node, nowMs).Holds),
        blockersText(volumeBlockers(c.store, 'n1', nowMs)),
        removalNotes(c.store, 'n1', nowMs).join('\n'),
        whyNode(c.store, node, { nowMs, limit: 1 }).Because.join('\n'),
      ]) {
        t.match(text, 'volume rm --force n1/cache n1/data')
        t.same(unoffered(text, ways), [], text)
      }
      for (let left = NAMES.length; left > 0 && (await places(c)) === ''; left--)
        await follow(r, commandsIn(waitText(c))[0] ?? waitText(c)!)
      const place = await places(c)
      t.not(place, '', waitText(c) ?? '')
      for (const name of NAMES) t.equal(r.marks(place, name), ways[name] === 'nothing' ? '' : 'rows@n1', name)
    })

t.test('while the node only does not answer, its removal names the copy of one volume', async (t) => {
  const ways: Ways = { cache: 'nothing', data: 'copy' }
  const { c } = await start(t, ways)
  await c.changeNode('n1', ({ status }) => ({ status: { ...status, state: 'unknown' } }))
  const text = blockersText(volumeBlockers(c.store, 'n1', c.clock.wallMs() + 60_000))
  t.match(text, /--from-copy n1\/data n2`.*node n1 is not down or removed.*volume rm --force/s)
})

t.test('a drain that cannot move the volumes, and a restore without a node, name what else there is', async (t) => {
  const r = await start(t, { cache: 'backup', data: 'copy' }, ['node.id==n1'])
  const { c } = r
  await c.setAvailability('n1', 'drain')
  await places(c)
  const { Holds } = drainOf(c.store, c.store.get('node', 'n1')!, c.clock.wallMs())
  t.match(blockersText(Holds), /cache has a backup, and data has a copy on node n2.*volume rm --force/s)
  await lose(r, 'n1')
  await c.write([updated(record(c, 'n1', 'cache'), { copies: record(c).copies })])
  await r.begin({ Name: 'cache' })
  await places(c)
  t.match(waitText(c), /restore --stop n1\/cache` \(cache has a copy on node n2\).*volume rm --force n1\/cache`/)
})

t.test('kept data on a node that is down is named, with the node to start', async (t) => {
  const r = await start(t, { cache: 'kept', data: 'kept' })
  const { c } = r
  await lose(r, 'n2')
  await lose(r, 'n1')
  for (const name of NAMES)
    t.match(waitText(c), new RegExp(`n2/${name}\\.moved[^;]*, but node n2 is down: start it[^;]*;.*volume rm`))
  t.notMatch(waitText(c), 'volume use')
  await c.bringBack('n2')
  await places(c)
  t.match(commandsIn(waitText(c))[0], 'volume use n2/')
})
