// Tasks that wait for another database server or a plain container on their data, or run beside such a server.

import { databaseRole } from '../../api/database/role.ts'
import { reportedPlace } from '../../api/database/source.ts'
import { type Service, type Task, taskName } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import type { OtherServer } from '../../api/observe/task-cause.ts'
import { SOLE_WRITER_LABEL } from '../../api/observe/task-wait.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { redactedAnswer, wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { hasEnded, isDown, isLive, isRunning } from '../tasks/slots.ts'
import { mayShare } from '../tasks/sole-server.ts'
import { secondWriterKey } from './compose-writers.ts'
import { command, ofService } from './problem.ts'

export function otherServerProblems(view: StoreView, service: Service): readonly ProblemJson[] {
  return view
    .tasksOfService(service.id)
    .filter((task) => task.status.cause?.OtherServer && isLive(task) && !hasEnded(task))
    .flatMap((task) => problemOf(view, service, task, task.status.cause!.OtherServer!) ?? [])
}

function problemOf(
  view: StoreView,
  service: Service,
  task: Task,
  { Container, Volume, IsAwaited }: OtherServer,
): ProblemJson | undefined {
  const whole = wholeView(view)
  const node = whole.get('node', task.nodeId)
  const role = databaseRole(task.spec.ContainerSpec, service.spec.Labels)
  const mount = (role?.saidBy === 'label' ? role.place : reportedPlace(task))?.mount
  if (isDown(node) || (!IsAwaited && mount && mayShare(whole, service.spec, mount))) return undefined
  const { Name = '' } = service.spec
  const host = node?.description.Hostname || task.nodeId
  const owner = whole.tasksOfNode(task.nodeId).find((one) => taskName(one) === Container)
  // The node ends such a task by itself.
  if (IsAwaited && owner && !isLive(owner)) return undefined
  const serves = view.tasksOfService(service.id).some(isRunning)
  const problem = ofService(view, service, {
    Kind: 'volume',
    Severity: IsAwaited && serves ? 'warning' : 'critical',
    Summary: IsAwaited
      ? `${Name} waits for another ${Volume ? 'writer' : 'database server'} on its data`
      : `A container runs ${Name} a second time on its data`,
    Cause: Volume
      ? `${Container} on node ${host} writes to ${Volume}, which has the label ${SOLE_WRITER_LABEL}`
      : `${Container} on node ${host} runs a database server on ${mount?.Source ?? 'the same directory'}`,
    ...redactedAnswer(view, IsAwaited ? endOfWait(task, owner, Container, host) : endOfOverlap(Name, Container, host)),
    Since: '',
  })
  return { ...problem, Key: secondWriterKey(Name, task.nodeId) }
}

type Remedy = Pick<ProblemJson, 'Advice' | 'Command'>

/** @param owner the task of the other container; stopping that container would only bring a successor */
function endOfWait(task: Task, owner: Task | undefined, container: string, host: string): Remedy {
  if (!owner)
    return {
      Advice: `Run this on ${host} when that container has done its work. The task then starts by itself.`,
      Command: shellText(['docker', 'stop', container]),
    }
  if (task.serverStep && owner.serviceId !== task.serviceId)
    return {
      Advice: `A forced update of the step stops ${owner.serviceName} for it, and so does a release that changes the step.`,
      Command: command('service', 'update', '--force', task.serviceName),
    }
  return owner.serviceId === task.serviceId
    ? {
        Advice:
          "Run only one replica, or put {{.Task.Slot}} into the mount's source. Each replica then gets a new, empty one, also the first.",
        Command: command('service', 'scale', `${owner.serviceName}=1`),
      }
    : {
        Advice: 'Give each service its own data, or stop one of them.',
        Command: command('service', 'scale', `${owner.serviceName}=0`),
      }
}

function endOfOverlap(service: string, container: string, host: string): Remedy {
  return {
    Advice: `Run this on ${host}; in a clean stop, one database could overwrite the files of the other. Then run \`${command('service', 'update', '--force', service)}\`, check the data, and disable what has started that container.`,
    Command: shellText(['docker', 'kill', container]),
  }
}
