// The requests of `swarmctl port-forward`. For each connection, a manager chooses a task of the service, and the task's node connects to the
// port.

import type { Service, Task } from '../../../../api/objects.ts'
import { standsForText } from '../../../../api/services/external-host.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { requireConfined } from '../../../../manager/rbac/require-confined.ts'
import { wholeView } from '../../../../manager/rbac/scoped-view.ts'
import { find } from '../../../../manager/store/lookup.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { slotOf } from '../../../../manager/tasks/mount-settings.ts'
import { isDown, isLive } from '../../../../manager/tasks/slots.ts'
import { spliced } from '../../../../worker/streams/node-stream.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import { ContainerPorts } from '../../engine/container-ports.ts'
import type { AuthorizedRequest } from '../../http/authorized-request.ts'
import { sendEmpty } from '../../http/call.ts'
import { acceptUpgrade, UPGRADED } from '../../http/raw-request.ts'
import { managerRoute, type Route, rawRoute } from '../../http/router.ts'
import { requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { ClusterEngines } from '../../view/cluster-engines.ts'
import { containerPath, enterTask, upgradeAtNode } from '../../view/task-access.ts'

const FORWARD = '/swarmd/services/{id}/forward'

export function forwardRoutes(server: ServerContext<StreamAccess>): readonly Route[] {
  const engines = new ClusterEngines(server.cluster, server.clock)
  const ports = new ContainerPorts(server.engine, server.clock)
  return [
    // Lets the client find a wrong name, a missing right or an external service before it listens.
    managerRoute(
      'GET',
      FORWARD,
      {
        action: 'exec',
        object: 'service',
        purpose: 'Checks that the service exists, and that the caller may forward its ports.',
      },
      async (call, { view }) => {
        const service = find(view, 'service', call.id)
        if (call.rights.role !== 'admin') requireConfined(wholeView(view), slotOf(service, 0))
        const outside = standsForText(service.spec)
        if (outside) throw refusal(`${outside}, so it has no task to forward to: connect to that host`)
        sendEmpty(call, 204)
      },
    ),
    rawRoute(
      'POST',
      FORWARD,
      {
        action: 'exec',
        object: 'service',
        purpose: 'Connects the caller to `port` of one task of the service.',
        answer: 'a raw stream',
      },
      async (authorized, request) => {
        const port = portOf(authorized)
        const { view } = requireManager(authorized.state())
        const task = taskToReach(view, find(view, 'service', authorized.id))
        const node = enterTask(authorized, task)
        if (authorized.rights.role !== 'admin') await authorized.trail.commit()
        return upgradeAtNode(
          authorized,
          request,
          engines.of(node),
          `/swarmd${containerPath(task)}/connect?port=${port}`,
        )
      },
    ),
    rawRoute(
      'POST',
      '/swarmd/containers/{id}/connect',
      {
        action: 'administer',
        object: 'container',
        purpose: 'Internal: connects the caller to `port` of a container on this node.',
        answer: 'a raw stream',
      },
      async (authorized, { client }) => {
        const socket = await ports.connect(authorized.id, portOf(authorized))
        acceptUpgrade(client)
        void spliced(client, socket)
        return UPGRADED
      },
    ),
  ]
}

/**
 * Prefers a task that runs to one that is still starting, then a ready one, and then the lowest slot, so that the connections of one session
 * normally reach the same task.
 */
export function taskToReach(view: StoreView, { id, spec }: Service): Task {
  const rankOf = ({ status }: Task): number => (status.state === 'starting' ? 2 : Number(status.isNotReady ?? false))
  const [task] = view
    .tasksOfService(id)
    .filter(({ status }) => status.state === 'running' || status.state === 'starting')
    .filter((one) => isLive(one) && !isDown(view.get('node', one.nodeId)))
    .sort((a, b) => rankOf(a) - rankOf(b) || a.slot - b.slot)
  if (task) return task
  const reason = standsForText(spec) ?? `\`swarmctl why ${spec.Name}\` says why`
  throw new CodedError('UNAVAILABLE', `no task of ${spec.Name} is running: ${reason}`)
}

function portOf({ target, trail }: AuthorizedRequest): number {
  const text = target.query.get('port') ?? ''
  if (!/^[1-9]\d{0,4}$/.test(text) || Number(text) > 65_535) throw refusal('port must be a number from 1 to 65535')
  trail.notes(`port=${text}`)
  return Number(text)
}
