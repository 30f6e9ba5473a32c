// A rollback is the usual remedy for a version that does not listen, but it would start the old one on half-migrated data.

import type { Service } from '../../api/objects.ts'
import { isClosed } from '../../api/tasks/listening.ts'
import type { StoreView } from '../store/types.ts'
import { withRollbackWarning } from '../tasks/external-rollback.ts'
import { mayBeMigrating } from '../tasks/may-be-migrating.ts'
import { isLive } from '../tasks/slots.ts'
import { command, type Finding } from './problem.ts'

/** The advice to give instead of a rollback; undefined if no task of the service may be migrating. */
export function migrationAdvice(view: StoreView, service: Service): Pick<Finding, 'Advice' | 'Command'> | undefined {
  const tasks = view.tasksOfService(service.id)
  if (!tasks.some((task) => isLive(task) && isClosed(task) && mayBeMigrating(service, task, tasks))) return undefined
  return {
    Advice: withRollbackWarning(
      'The task may be migrating data, so read its log before you correct the program or roll the service back.',
      service,
    ),
    Command: command('service', 'logs', service.spec.Name ?? ''),
  }
}
