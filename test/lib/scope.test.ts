// A scope that has ended leaves nothing with its parent, which may live as long as the process.

import { getEventListeners } from 'node:events'
import { Session } from 'node:inspector/promises'
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { Scope } from '../../src/lib/async/scope.ts'

t.test('closed scopes leave no listener on their parent, also after a garbage collection', async (t) => {
  const { signal } = new AbortController()
  const scopes = [new Scope(signal), new Scope(signal), new Scope(signal)]
  await setImmediate()
  const session = new Session()
  session.connect()
  await session.post('HeapProfiler.collectGarbage')
  session.disconnect()
  for (const scope of scopes) await scope.close()
  t.equal(getEventListeners(signal, 'abort').length, 0)
})
