// Changes to a project's mounted files that a node cannot keep (api/mounts/written-files.ts).

import type { Service } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import type { StoreView } from '../store/types.ts'
import { hasEnded } from '../tasks/slots.ts'
import { command, ofService, serviceKey } from './problem.ts'

export function unkeptWriteProblems(view: StoreView, service: Service): readonly ProblemJson[] {
  const task = view.tasksOfService(service.id).find((one) => one.status.unkeptWrite && !hasEnded(one))
  if (!task) return []
  const problem = ofService(view, service, {
    Kind: 'volume',
    Severity: 'warning',
    Summary: `${task.serviceName} has changed a mounted file, and the change would end with its task`,
    Cause: task.status.unkeptWrite ?? '',
    Advice: 'Save that file. If the service writes so much there, set its path to data in x-swarmctl.mounts.',
    Command: command('service', 'ps', task.serviceName),
    Since: '',
  })
  return [{ ...problem, Key: `${serviceKey(task.serviceName)}/unkept-write` }]
}
