// What the page makes of the overview: the snapshot, the columns of nodes, and the words for states.

import fc from 'fast-check'
import t from 'tap'
import type { OverviewJson, OverviewNode, OverviewService, OverviewTask } from '../../src/api/observe/overview.ts'
import type { ProblemJson } from '../../src/api/observe/problems.ts'
import { columnsOf, firstOf, tally } from '../../src/ui/model/board.ts'
import { brokenPathsOf, serviceCondition, taskCondition } from '../../src/ui/model/conditions.ts'
import { jumpTargets } from '../../src/ui/model/jump-targets.ts'
import { applyOverview, type Snapshot, shortName } from '../../src/ui/model/snapshot.ts'
import { overviewService } from './support/overview-service.ts'

const node = (Name: string, more: Partial<OverviewNode> = {}): OverviewNode => ({
  ...{ ID: Name, Name, Role: 'worker', State: 'ready', Availability: 'active' },
  ...{ Address: '', Cores: 2, MemoryBytes: 1, ...more },
})
const task = (ServiceID: string, Slot: number, NodeID: string, more: Partial<OverviewTask> = {}): OverviewTask => ({
  ...{ ID: `${ServiceID}.${Slot}`, ServiceID, Slot, NodeID, State: 'running', DesiredState: 'running', ...more },
})
const line = (parts: Partial<OverviewJson>): OverviewJson => ({
  ...{ Complete: false, Nodes: [], Services: [], Tasks: [], Removed: [], ...parts },
})
const SNAPSHOT = applyOverview(
  undefined,
  line({
    Complete: true,
    Nodes: [node('n10'), node('n2', { State: 'down' }), node('empty')],
    Services: [overviewService('shop_web'), overviewService('shop_api')],
    Tasks: [
      ...[task('shop_web', 10, 'n10'), task('shop_web', 2, 'n10'), task('shop_api', 1, 'n10')],
      ...[task('shop_api', 2, 'n2'), task('shop_api', 3, '', { State: 'pending' })],
    ],
  }),
)
const shown = (snapshot: Snapshot, filter = ''): readonly string[] =>
  columnsOf(snapshot, filter).map(
    ({ node, tiles }) => `${node?.Name ?? '-'}:${tiles.map(({ id, word }) => ` ${id} ${word}`).join()}`,
  )

t.test('nodes and tiles are in natural order, and waiting tasks come last', async (t) => {
  t.same(shown(SNAPSHOT), [
    'empty:',
    'n2: shop_api.2 lost',
    'n10: shop_api.1 running, shop_web.2 running, shop_web.10 running',
    '-: shop_api.3 waiting',
  ])
})

t.test('the tally counts the tiles of all columns', async (t) => {
  const counts = tally(columnsOf(SNAPSHOT, '')).map(({ count, word }) => `${count} ${word}`)
  t.same(counts, ['3 running', '1 lost', '1 waiting'])
})

t.test('the filter finds whole nodes, or the tasks of a service', async (t) => {
  t.same(shown(SNAPSHOT, ' N2 '), ['n2: shop_api.2 lost'])
  t.same(shown(SNAPSHOT, 'web'), ['n10: shop_web.2 running, shop_web.10 running'])
  t.same(shown(SNAPSHOT, 'nothing'), [])
})

t.test('a line changes the snapshot, and a complete one replaces it', async (t) => {
  t.equal(applyOverview(SNAPSHOT, line({})), SNAPSHOT, 'a sign of life draws nothing again')
  const changes = line({ Removed: ['n2', 'shop_api.2', 'shop_web'], Tasks: [task('shop_api', 3, 'empty')] })
  t.same(shown(applyOverview(SNAPSHOT, changes)), ['empty: shop_api.3 running', 'n10: shop_api.1 running'])
  t.same(shown(applyOverview(SNAPSHOT, line({ Complete: true, Nodes: [node('n3')] }))), ['n3:'])
})

t.test('each state of a task has its word', async (t) => {
  const word = (more: Partial<OverviewTask>): string => taskCondition(task('s', 1, 'n', more), node('n')).word
  t.equal(word({ Outdated: true }), 'outdated')
  t.equal(word({ DesiredState: 'shutdown' }), 'stopping')
  t.equal(word({ State: 'starting' }), 'starting')
  t.equal(word({ State: 'ready', DesiredState: 'ready', Failures: 2 }), 'restarting')
  t.equal(word({ Failures: 2 }), 'running')
  t.equal(word({ State: 'rejected' }), 'rejected')
})

t.test('a problem of its own outweighs every other state of a service', async (t) => {
  const problem = (ID: string) => ({ Severity: 'critical', Object: { ID } }) as ProblemJson
  const word = (more: Partial<OverviewService>, ...problems: ProblemJson[]): string =>
    serviceCondition(overviewService('web', more), problems).word
  t.equal(word({ Update: 'updating' }, problem('web')), 'failing')
  t.equal(word({ Update: 'updating' }, problem('api')), 'updating')
  t.equal(word({ Running: 0 }), 'converging')
  t.equal(word({ Running: 0, Desired: 0, Stopped: true, Update: 'updating' }), 'stopped')
  t.equal(word({ Running: 0, Desired: 0, Stopped: false }), 'scaled to 0')
  t.equal(word({ Running: 0, Desired: 0 }), 'no tasks', 'a manager of 0.9.0 does not say why')
  t.equal(word({ Running: 0, Mode: 'job', Stopped: true }), 'stopped')
  t.equal(word({ Running: 0, Completed: 1 }), 'completed')
  t.equal(word({ Running: 0, Desired: 0, Completed: 2, Mode: 'global' }), 'completed')
  t.equal(word({ Running: 1, Desired: 2, Completed: 1 }), 'running')
  t.equal(word({ Running: 0, Desired: 2, Completed: 1 }), 'converging')
  t.equal(word({ Running: 0, Mode: 'job' }), 'job')
})

t.test('a shortened list keeps its order, and what is urgent', async (t) => {
  const isUrgent = (item: number): boolean => item % 5 === 0
  const property = fc.property(fc.uniqueArray(fc.nat(200)), fc.nat(12), (items, most) => {
    const kept = firstOf(items, most, isUrgent)
    const urgent = Math.min(most, items.filter(isUrgent).length)
    const isInOrder = kept.join() === items.filter((item) => kept.includes(item)).join()
    return isInOrder && kept.length === Math.min(most, items.length) && kept.filter(isUrgent).length === urgent
  })
  t.doesNotThrow(() => fc.assert(property, { seed: 1 }))
})

t.test('the search finds stacks and services by any words of their names', async (t) => {
  const found = (typed: string): readonly string[] => jumpTargets(SNAPSHOT, typed).map(({ name }) => name)
  t.same(found('SHOP'), ['shop', 'shop_api', 'shop_web'])
  t.same(found('web sh'), ['shop_web'])
  t.same([shortName('shop_web', 'shop'), shortName('shopping', 'shop'), shortName('_a', '')], ['web', 'shopping', '_a'])
})

t.test('a node shows the broken paths that end at it, and no others', async (t) => {
  const problems = [
    { Key: 'a', Kind: 'path-broken', Object: { ID: 'n1' }, Peers: ['n2'] },
    { Key: 'b', Kind: 'path-broken', Object: { ID: 'n3' }, Peers: ['n2', 'n4'] },
    { Key: 'c', Kind: 'clock', Object: { ID: 'n1' } },
  ] as unknown as readonly ProblemJson[]
  const shown = ['n1', 'n2', 'n4', 'n5'].map((id) => brokenPathsOf(id, problems).map(({ Key }) => Key))
  t.same(shown, [['a'], ['a', 'b'], ['b'], []])
})
