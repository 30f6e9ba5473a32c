// Volumes after `backup recover`, on machines that have data from before or are fewer. With the real store and controllers.

import t, { type Test } from 'tap'
import { KEPT_LABEL } from '../../src/api/volumes/labels.ts'
import { branchOf, type Lineage, unpacked } from '../../src/api/volumes/lineage.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { requireRepository } from '../../src/manager/backups/repository.ts'
import { surplusVolumes } from '../../src/manager/backups/surplus-volumes.ts'
import { useVolume } from '../../src/manager/control/volumes/volume-choice.ts'
import { removeVolume } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { newHistory } from '../../src/manager/membership/new-history.ts'
import { problemsOfVolumes } from '../../src/manager/problems/volumes.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { withRestore } from '../../src/manager/volumes/restores/restores.ts'
import { surveyCopies } from '../../src/manager/volumes/survey/survey-copies.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import { DATA, places, spec, waitText } from './support/volume-cluster.ts'

const OLD = ['n1', 'n2', 'n3']
const GLOBAL = { ...spec([DATA]), Mode: { Global: {} } }
const READ_ONLY = { ...DATA, ReadOnly: true }
const ANYWHERE = { 'io.swarmctl.volumes': 'anywhere' }

/** Backs the services up with the mark `a`, writes `late`, loses all nodes, and begins the recovery without a node. */
async function recovering(t: Test, services: Record<string, ReturnType<typeof spec>>): Promise<RestoreCluster> {
  const r = await RestoreCluster.start(t)
  const { c } = r
  for (const [name, given] of Object.entries(services)) {
    await c.create(name, given)
    await c.clock.advance(10_000)
  }
  const ids = await r.backUp('a')
  const volumes = c.store.list('volume')
  r.mark('late')
  for (const id of OLD) await c.takeDown(id)
  await c.clock.advance(10_000)
  const at = formatTime(c.clock.wallMs())
  const recovery = { at, stateTakenAt: at, isRehearsal: false, writer: 'w', ancestors: [], images: [], notices: [] }
  await c.write([
    ...volumes.map(({ id }, n) => {
      const restore = { id, snapshotId: ids[n]!, takenAt: at, requestedAt: at }
      return updateTo(withRestore(c.store.get('volume', id)!, restore))
    }),
    ...OLD.map((id) => ({ kind: 'remove', objectKind: 'node', id }) as const),
    updateTo({ ...requireRepository(c.store), recovery: { ...recovery, hostnames: { n1: 'n1', n2: 'n2', n3: 'n3' } } }),
  ])
  for (const transaction of newHistory(c.store, 'recovered')) await c.write(transaction)
  return r
}

function rehearsed(r: RestoreCluster): Lineage {
  const replaces = [r.disk('n1').volumes.get('data')!.lineage!]
  return unpacked('data', { branch: branchOf('data', 'r'), stamp: 'r', replaces, history: 'rehearsal', stillAt: '' })
}

const LEFTOVERS = {
  'a rehearsal': (r: RestoreCluster) => ({ stamp: 'r', lineage: rehearsed(r) }),
  'the old cluster': (r: RestoreCluster) => r.disk('n1').volumes.get('data')!,
  'another program': () => ({ stamp: 'other' }),
}

async function joinWith(r: RestoreCluster, nodeId: string, left: { readonly stamp: string }): Promise<void> {
  r.disk(nodeId).volumes.set('data', { ...left, labels: {}, writes: [{ id: 'left@over', name: 'data', wallMs: 0 }] })
  await r.addNode(nodeId)
  await r.c.clock.advance(90_000)
}

function keptOn(r: RestoreCluster, nodeId: string): readonly string[] {
  return [...r.disk(nodeId).volumes].flatMap(([name, { labels }]) => (labels[KEPT_LABEL] ? name : []))
}

const problems = ({ c }: RestoreCluster) => problemsOfVolumes(c.store, c.clock.wallMs())

for (const [origin, leftover] of Object.entries(LEFTOVERS)) {
  t.test(`a service starts on its snapshot and not on the data of ${origin}, which is kept`, async (t) => {
    const r = await recovering(t, { db: spec([DATA]) })
    await joinWith(r, 'm1', leftover(r))
    t.same([await places(r.c), r.marks('m1', 'data')], ['m1', 'a@n1'])
    t.same(
      keptOn(r, 'm1').map((name) => r.marks('m1', name)),
      ['left@over'],
    )
    t.notOk(problems(r).some(({ Severity }) => Severity === 'critical'))
  })
}

t.test('while a leftover is being renamed, nothing advises to give up a backup of its name', async (t) => {
  const r = await recovering(t, { db: GLOBAL })
  const { c } = r
  await c.addNode('m1')
  t.match(JSON.stringify(problems(r)), 'volume rm --force')
  const leftBehind = [{ nodeId: 'm1', stamp: 'r', keepAs: 'data.replaced' }]
  r.before = () => Promise.reject(new Error('not yet'))
  await c.write([updateTo({ ...c.store.volumesNamed('data')[0]!, leftBehind })])
  t.notMatch(JSON.stringify(problems(r)), 'volume rm --force')
  await c.takeDown('m1')
  t.match(JSON.stringify(problems(r)), 'volume rm --force', 'unless its node is down')
})

t.test('if the only node is paused, the advice is to activate it', async (t) => {
  const r = await recovering(t, { db: spec([DATA]) })
  await r.c.addNode('m1')
  await r.c.setAvailability('m1', 'pause')
  t.match(problems(r), [{ Cause: /run `swarmctl node update --availability active m1`$/ }])
})

t.test('the leftover of a machine that joins later is kept and named, and a user can choose it', async (t) => {
  const r = await recovering(t, { db: spec([DATA]) })
  await r.addNode('m1')
  await r.settle()
  await joinWith(r, 'm2', LEFTOVERS['a rehearsal'](r))
  const [kept = ''] = keptOn(r, 'm2')
  t.same([await places(r.c), r.marks('m1', 'data')], ['m1', 'a@n1'])
  t.same(
    problems(r).map(({ Severity, Cause }) => [Severity, Cause.includes(`kept as m2/${kept}`)]),
    [['warning', true]],
  )
  await r.request((context) => useVolume(context, `m2/${kept}`))
  t.same([await places(r.c), r.marks('m2', 'data')], ['m2', 'left@over'])
})

t.test('a copy that a rehearsal has left does not stand in for the volume', async (t) => {
  const r = await recovering(t, { db: spec([DATA]) })
  const details = [{ takenAt: '', lineage: rehearsed(r) }]
  const { orphans, copiesToKeep } = surveyCopies(r.c.store, 'm1', [{ id: 'copy', generations: [1], details }])
  t.same([orphans.length, copiesToKeep.length], [0, 1])
})

t.test(
  'a global service starts on the snapshot of its host name, and the report names the volumes without a node',
  async (t) => {
    const r = await recovering(t, { db: GLOBAL })
    r.disk('m1').volumes.set('data', {
      ...LEFTOVERS['a rehearsal'](r),
      labels: {},
      writes: [{ id: 'left@over', name: 'data', wallMs: 0 }],
    })
    await r.c.addNode('m1')
    await r.c.changeNode('m1', ({ description }) => ({ description: { ...description, Hostname: 'n2' } }))
    const [report = ''] = surplusVolumes(r.c.store)
    await r.c.changeNode('m1', ({ description }) => ({
      description: { ...description, VolumeProblem: '', ResticProblem: '' },
    }))
    t.same([await places(r.c), r.marks('m1', 'data')], ['m1', 'a@n2'])
    t.match(report, 'No node is left for 2 of the 3 volumes named data')
    const spare = { Severity: 'warning', Cause: /volume rm --force n[13]\/data/ }
    t.match(
      problems(r).filter(({ Object: { Name } }) => Name === 'data'),
      [spare, spare],
    )
    for (const reference of report.match(/n\d\/data/g) ?? [])
      await r.request((context) => removeVolume(context, reference, true))
    await r.c.clock.advance(3_600_000)
    t.same([problems(r), surplusVolumes(r.c.store), r.marks('m1', 'data')], [[], [], 'a@n2'])
  },
)

for (const Hostname of OLD) {
  t.test(`a global service that has never restarted gets the snapshot of its host ${Hostname}`, async (t) => {
    const r = await recovering(t, { db: GLOBAL })
    await r.c.addNode('m1')
    await r.c.changeNode('m1', ({ description }) => ({
      description: { ...description, Hostname, VolumeProblem: '', ResticProblem: '' },
    }))
    t.same([await places(r.c), r.marks('m1', 'data')], ['m1', `a@${Hostname}`])
  })
}

t.test('a record that an older leader has written without its global service gets it at the next survey', async (t) => {
  const r = await RestoreCluster.start(t)
  await r.c.create('db', GLOBAL)
  await r.c.clock.advance(10_000)
  await r.backUp('a')
  await r.c.write([updateTo({ ...r.c.store.volumeAt('n1', 'data')!, guest: undefined })])
  r.elect()
  await r.c.clock.advance(10_000)
  t.same(r.c.store.volumeAt('n1', 'data')?.guest, { service: 'db', stack: '' })
})

t.test('on one node the oldest replica gets its data, and the others say what ends their wait', async (t) => {
  const r = await recovering(t, { db: spec([DATA], 3) })
  await r.addNode('m1')
  t.equal(await places(r.c), 'm1')
  t.same(
    r.c.running('db').map(({ slot }) => slot),
    [1],
  )
  t.match(waitText(r.c), /it has another volume data.*volume rm --force n\d\/data/)
  await t.rejects(
    r.request((context) => removeVolume(context, 'n2/data', false)),
    /it is being restored/,
  )
  await r.c.scale('db', 1)
  t.equal(await places(r.c), 'm1')
  t.same(
    problems(r).map(({ Severity }) => Severity),
    ['warning', 'warning'],
  )
})

t.test('writers and readers wait for the data, also if they are global or may run anywhere', async (t) => {
  const services = {
    db: spec([DATA], 1, ANYWHERE),
    reader: spec([READ_ONLY], 1, ANYWHERE),
    everywhere: { ...spec([READ_ONLY]), Mode: { Global: {} } },
  }
  const r = await recovering(t, services)
  const all = async (): Promise<readonly string[]> => [
    await places(r.c),
    await places(r.c, 'reader'),
    await places(r.c, 'everywhere'),
  ]
  await r.c.addNode('m1')
  t.same(await all(), ['', '', ''])
  await r.c.changeNode('m1', ({ description }) => ({
    description: { ...description, VolumeProblem: '', ResticProblem: '' },
  }))
  t.same([await all(), r.marks('m1', 'data')], [['m1', 'm1', 'm1'], 'a@n1'])
})
