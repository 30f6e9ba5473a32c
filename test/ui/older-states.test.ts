// The states of services behind a manager whose overview does not have them.

import t from 'tap'
import type { OverviewTask } from '../../src/api/observe/overview.ts'
import type { ServiceJson, TaskJson } from '../../src/api/responses/docker-json.ts'
import { serviceCondition } from '../../src/ui/model/conditions.ts'
import { unclearServices, withOlderStates } from '../../src/ui/model/older-states.ts'
import { applyOverview } from '../../src/ui/model/snapshot.ts'
import { overviewService } from './support/overview-service.ts'

const NONE = { Running: 0, Desired: 0 }

t.test('the lists of services and tasks tell stopped, scaled to 0 and completed apart', async (t) => {
  const Services = [
    ...['again', 'done', 'failed'].map((name) => overviewService(name, { Running: 0 })),
    overviewService('idle', NONE),
    overviewService('job', { ...NONE, Mode: 'job' }),
    overviewService('newer', { ...NONE, Version: 2 }),
    overviewService('stopped', NONE),
  ]
  const Tasks = [{ ID: 'next', ServiceID: 'again', Slot: 1 } as OverviewTask]
  const snapshot = applyOverview(undefined, { Complete: true, Nodes: [], Services, Tasks, Removed: [] })
  const details = Services.map(
    ({ ID }) => ({ ID, Version: { Index: 1 }, ...(/job|newer|stopped/.test(ID) && { StoppedAt: 'x' }) }) as ServiceJson,
  )
  const task = (ServiceID: string, State: string, day = 1) =>
    ({ ServiceID, Slot: 1, CreatedAt: `2026-01-0${day}T00:00:00Z`, Status: { State } }) as TaskJson
  const ended = [...['again', 'done', 'failed'].map((name) => task(name, 'complete')), task('failed', 'failed', 2)]
  const known = withOlderStates(snapshot, details, ended)
  t.same(
    [...known.services.values()].map((service) => serviceCondition(service, []).word),
    ['converging', 'completed', 'converging', 'scaled to 0', 'stopped', 'no tasks', 'stopped'],
  )
  t.match(unclearServices(known), [{ ID: 'newer' }])
})
