// After a restore or `--force-new-cluster`, the store may not know about the latest runs of scheduled jobs. So these jobs are made idle,
// and start no task for a run that may already have happened.

import type { Change, StoreView } from '../store/types.ts'
import { withoutWaiting, withState } from './settle-due-times.ts'

export function schedulesAfterRestore(view: StoreView): readonly Change[] {
  return view.list('service').flatMap((service): readonly Change[] => {
    const { schedule, jobStatus, meta } = service
    if (!schedule || !jobStatus) return []
    const idle = withoutWaiting({ ...service, jobStatus: { ...jobStatus, isIdle: true } }, 'the cluster was restored')
    return [{ kind: 'update', object: withState(idle, { mayBeOutdated: true }), expectedVersion: meta.version }]
  })
}
