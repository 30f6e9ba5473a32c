// How a worker asks each manager, and how long it waits.

import t from 'tap'
import { SeededRandom } from '../../src/lib/random.ts'
import { ManagerPicker } from '../../src/worker/manager-picker.ts'

t.test('only a leader that is named again after a failed attempt counts as busy', async (t) => {
  const picker = new ManagerPicker({ random: new SeededRandom(1), managers: [{ nodeId: 'm1', address: 'm1:2377' }] })
  const afterRedirectTo = (nodeId: string): boolean | undefined => {
    picker.redirected({ nodeId, address: `${nodeId}:2377` })
    return picker.next()?.isBusy
  }
  t.equal(afterRedirectTo('m1'), false, 'it may have died a moment ago')
  t.equal(picker.next()?.isBusy, false, 'an attempt without a redirect')
  t.equal(afterRedirectTo('m1'), true)
  t.equal(afterRedirectTo('m2'), false, 'another leader')
  picker.connected()
  t.equal(afterRedirectTo('m2'), false, 'after a session')
})

t.test('three rounds ask only for the leader and pause once; the fourth also accepts a redirect', async (t) => {
  const managers = ['m1', 'm2'].map((nodeId) => ({ nodeId, address: `${nodeId}:2377` }))
  const picker = new ManagerPicker({ random: new SeededRandom(1), managers })
  picker.connected(300)
  const attempts = Array.from({ length: 9 }, () => picker.next())
  t.strictSame(
    attempts.map((attempt) => attempt?.leaderOnly?.patienceMs),
    [3000, 3000, 3000, 3000, 3000, 3000, undefined, undefined, 3000],
  )
  t.strictSame(
    attempts.map((attempt) => attempt?.delayMs === 0),
    [false, true, false, true, false, true, false, false, false],
  )
  picker.connected(5000)
  t.equal(picker.next()?.leaderOnly?.patienceMs, 8000, 'less than the time after which a node counts as down')
})
