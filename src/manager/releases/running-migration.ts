// A new run of a job stops the old one. That is wrong for a job that others depend on, which is usually a migration.

import { dependenciesOf } from '../../api/depends-on.ts'
import type { Release, Service } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { isScheduled } from '../cron/schedule-of.ts'
import { hasEnded, isDown, isLive } from '../orchestrator/slots.ts'
import type { StoreView } from '../store/types.ts'
import { revisionsIn } from './history.ts'

/** Why the deployment must not run the job again yet; undefined if it may. */
export function runningMigration(view: StoreView, release: Release, job: Service | undefined): string | undefined {
  if (!job?.jobStatus || release.cause !== 'deploy') return undefined
  const { Name = '' } = job.spec
  // Deploying a scheduled job stops no run.
  if (isScheduled(view, revisionsIn(view, release).get(Name)?.spec ?? {})) return undefined
  const runs = view
    .tasksOfService(job.id)
    .filter((task) => isLive(task) && !hasEnded(task) && !isDown(view.get('node', task.nodeId)))
    .some(({ status }) => compareTaskStates(status.state, 'starting') >= 0)
  const isAwaited = (): boolean =>
    [...revisionsIn(view, release).values()].some(({ spec }) =>
      dependenciesOf(spec.Labels).some(({ service, condition }) => service === Name && condition === 'completed'),
    )
  if (!runs || !isAwaited()) return undefined
  return `its earlier run has not ended; to end it, run \`swarmctl service rm ${Name}\` and deploy again`
}
