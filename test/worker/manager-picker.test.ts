// For which manager a worker waits longer than usual.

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
