// What a worker stores to resume its tasks, while its assignments are older than its session.

import t from 'tap'
import type { Assigned } from '../../src/api/messages/dispatcher.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { ResumeRecords } from '../../src/worker/storage/resume-records.ts'
import { SealedStore } from '../../src/worker/storage/sealed-store.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { aSecret } from '../support/objects.ts'
import { MemorySealedFiles } from './memory-sealed-files.ts'
import { makeTask } from './task-factory.ts'

t.test('a service that has left the list stays out until the new session confirms its tasks', async (t) => {
  const parts = { clock: new VirtualClock(), random: new SeededRandom(1), log: silentLog }
  const store = new SealedStore({ sealedFiles: new MemorySealedFiles(), nodeId: 'node1', ...parts })
  const Secrets = [{ SecretID: 'word', File: { Name: 'word' } }]
  const task = makeTask({ id: 'web', spec: { ContainerSpec: { Image: 'box', Secrets } } })
  const secret: Assigned = { kind: 'secret', secret: aSecret('word') }
  const records = new ResumeRecords(store, { tasks: () => [task], get: () => secret })
  records.sessionBegan({})
  records.setLabel(true, [task.serviceId])
  records.assignmentsReceived(true)
  records.sessionBegan({})
  records.setLabel(true, [])
  t.same(store.names('secret/'), [])
  records.assignmentsReceived(false)
  t.same(store.names('secret/'), ['secret/word'])
})
