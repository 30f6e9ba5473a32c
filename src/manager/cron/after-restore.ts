// A restored or forced cluster may not know about the latest runs of jobs. So it starts no task that may have run already.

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
