// When the dialog of an action must turn its button off.

import t from 'tap'
import type { OverviewNode, OverviewService } from '../../src/api/observe/overview.ts'
import type { PageAction } from '../../src/api/page/actions.ts'
import { haveSpecsChanged, replacedReason, subjectOf } from '../../src/ui/model/action-subject.ts'
import { keptSlotName } from '../../src/ui/model/slots.ts'
import { applyOverview, isOnLostNode, type Snapshot } from '../../src/ui/model/snapshot.ts'
import { withNodeNames } from '../../src/ui/model/texts.ts'
import { overviewService } from './support/overview-service.ts'

const node = (ID: string, State: OverviewNode['State'] = 'ready'): OverviewNode => ({
  ...{ ID, Name: 'n2', Role: 'worker', State, Availability: 'active', Address: '', Cores: 1, MemoryBytes: 1 },
})
const snapshotOf = (Services: readonly OverviewService[], Nodes: readonly OverviewNode[]): Snapshot =>
  applyOverview(undefined, { Complete: true, Nodes, Services, Tasks: [], Removed: [] })

t.test('an action loses an object that is removed, or replaced under its name', async (t) => {
  const opened = snapshotOf([overviewService('web')], [node('a')])
  const replaced = snapshotOf([overviewService('web', { ID: 'other' })], [node('b')])
  const loss = (action: PageAction, now: Snapshot) => replacedReason(subjectOf(action, opened), subjectOf(action, now))
  const actions = {
    service: { kind: 'restart', service: 'web' },
    node: { kind: 'drain', node: 'n2' },
    stack: { kind: 'roll-back-stack', stack: 'shop', release: 1 },
  } as const
  for (const [noun, action] of Object.entries(actions)) {
    t.equal(loss(action, opened), undefined)
    t.equal(loss(action, snapshotOf([], [])), `This ${noun} was removed.`)
  }
  for (const action of [actions.service, actions.node]) t.match(loss(action, replaced), 'another one has its name')
  t.equal(loss({ kind: 'drain', node: 'a' }, opened), undefined)
})

t.test('a change of either spec counts', async (t) => {
  const spec = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } })
  const shown = { Spec: spec(2), PreviousSpec: spec(1) }
  t.notOk(haveSpecsChanged(shown, structuredClone(shown)))
  t.ok(haveSpecsChanged(shown, { ...shown, Spec: spec(3) }))
  t.ok(haveSpecsChanged(shown, { ...shown, PreviousSpec: spec(2) }))
  t.ok(haveSpecsChanged(shown, { Spec: spec(2) }))
})

t.test('a task’s node has a name, and may be lost', async (t) => {
  const [id, unknown] = ['a'.repeat(25), 'b'.repeat(25)]
  const snapshot = snapshotOf([], [node(id, 'down'), node('up')])
  t.equal(withNodeNames(`node ${id} is down, not ${unknown}`, snapshot), `node n2 is down, not ${unknown}`)
  t.same(
    [id, 'up', undefined].map((each) => isOnLostNode(snapshot, each)),
    [true, false, false],
  )
  t.same(
    [0, 3].map((slot) => keptSlotName({ slot, nodeId: id }, snapshot)),
    ['n2', '3'],
  )
})
