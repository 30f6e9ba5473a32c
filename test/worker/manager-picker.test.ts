// How a worker asks each manager, and how long it waits.

import t from 'tap'
import { SeededRandom } from '../../src/lib/random.ts'
import { type Attempt, ManagerPicker } from '../../src/worker/session/manager-picker.ts'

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
    attempts.map((attempt) => attempt?.leaderOnly?.timeoutMs),
    [3000, 3000, 3000, 3000, 3000, 3000, undefined, undefined, 3000],
  )
  t.strictSame(
    attempts.map((attempt) => attempt?.delayMs === 0),
    [false, true, false, true, false, true, false, false, false],
  )
  picker.connected(5000)
  t.equal(picker.next()?.leaderOnly?.timeoutMs, 8000, 'less than the time after which a node counts as down')
})

t.test('pauses and timeouts grow with the cluster, within the time that the leader waits', async (t) => {
  for (const [nodes, periodMs, firstMs, longestMs, timeoutMs] of [
    [5, 5_000, 50, 3_000, 50],
    [5_000, 5_000, 4_000, 4_000, 8_000],
    [5_000, 30_000, 5_000, 12_000, 24_000],
  ] as const) {
    const picker = new ManagerPicker({ random: new SeededRandom(1), managers: [{ nodeId: 'm', address: 'm:2377' }] })
    picker.connected(nodes, periodMs)
    const [first, ...later] = Array.from({ length: 50 }, () => picker.next()!)
    const isAbout = (delayMs: number, mostMs: number): boolean => delayMs >= mostMs / 2 && delayMs <= mostMs
    t.ok(isAbout(first!.delayMs, firstMs))
    t.ok(later.slice(20).every(({ delayMs }) => isAbout(delayMs, longestMs)))
    t.equal(first!.leaderOnly?.timeoutMs, timeoutMs)
  }
})

t.test('a follower passes the connection on only after its leader has proved unreachable', async (t) => {
  const [leader, follower, other] = ['m1', 'm2', 'm3'].map((nodeId) => ({ nodeId, address: `${nodeId}:2377` }))
  const picker = new ManagerPicker({ random: new SeededRandom(1), managers: [leader!, follower!, other!] })
  const next = () => picker.next([follower!])!
  picker.unreachable(next(), false, [follower!])
  const second = next()
  t.ok(second.leaderOnly, 'a closed port costs no time, so the round goes on')
  picker.unreachable(second, true, [follower!])
  t.strictSame(next(), { manager: follower, delayMs: 0, isBusy: false }, 'after a silence it asks for the leader')

  picker.redirected(leader, follower)
  t.match(next(), { manager: leader, via: undefined })
  t.equal(next().via, undefined, 'a leader that is only busy')

  picker.redirected(leader, follower)
  picker.unreachable(next(), true, [follower!])
  t.match(next(), { manager: leader, via: follower, delayMs: 0 })
  t.equal(next().via, undefined, 'once')
  picker.redirected(leader, follower)
  t.equal(next().isBusy, false, 'an unreachable leader gets no long wait')
})

t.test('after a silence, each other manager is asked once, the likely ones first', async (t) => {
  const managers = ['m1', 'm2', 'm3', 'm4', 'm5'].map((nodeId) => ({ nodeId, address: `${nodeId}:2377` }))
  for (const [callers, first] of [
    [[], ['m2']],
    [managers.slice(0, 1), ['m2']],
    [managers.slice(4), ['m5', 'm2']],
  ] as const) {
    const picker = new ManagerPicker({ random: new SeededRandom(1), managers })
    picker.reached({ manager: managers[0]!, via: managers[1] })
    let attempt: Attempt = { manager: managers[0]!, delayMs: 0, isBusy: false }
    const asked = managers.slice(1).map(() => {
      picker.unreachable(attempt, true, callers)
      attempt = picker.next(callers)!
      return attempt.manager.nodeId
    })
    t.strictSame(asked.slice(0, first.length), first)
    t.strictSame(asked.toSorted(), ['m2', 'm3', 'm4', 'm5'])
  }
})
