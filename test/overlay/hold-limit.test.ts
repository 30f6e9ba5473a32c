// A node ends the holds of connections by its own clock.

import t from 'tap'
import { DesiredStore } from '../../src/overlay/records/desired-state.ts'
import { HoldLimit } from '../../src/overlay/records/hold-limit.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { service } from './support/records.ts'

function node() {
  const [clock, store] = [new VirtualClock(), new DesiredStore()]
  const ended: string[] = []
  const limit = new HoldLimit({ store: () => store, onEnd: ({ id }) => ended.push(id), clock })
  const load = (id: string) => {
    const held = service('web', 'front', { hold: { id, taskIds: [id], ports: [80] } })
    const set = [{ kind: 'overlay-service', service: held }] as const
    return store.apply({ self: undefined, revision: 1, complete: true, set, removed: [] })
  }
  const send = (id: string): void => limit.follow(load(id))
  return { clock, limit, ended, load, send, heldFor: () => store.state.services.get('web/front')?.hold?.id }
}

t.test('a hold ends after 10 s, however often its record comes', async (t) => {
  const { clock, ended, send, heldFor } = node()
  send('a')
  await clock.advance(9_999)
  send('a')
  t.equal(heldFor(), 'a')
  await clock.advance(1)
  t.equal(heldFor(), undefined)
  t.strictSame(ended, ['web/front'])
  send('a')
  t.equal(heldFor(), undefined)
})

t.test('the next hold has its own 10 s', async (t) => {
  const { clock, send, heldFor } = node()
  send('a')
  await clock.advance(9_000)
  send('b')
  await clock.advance(9_000)
  t.equal(heldFor(), 'b')
})

t.test('a hold from before a restart does not begin again', async (t) => {
  const { limit, load, send, heldFor } = node()
  load('a')
  limit.endAll()
  t.equal(heldFor(), undefined)
  send('a')
  t.equal(heldFor(), undefined)
})
