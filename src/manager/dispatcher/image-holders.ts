// Decides from which containers a service may get its image while the registry is down. The registry cannot judge the login then, so
// only what this login has run before counts.

import type { Service, Task } from '../../api/objects.ts'
import { hasCredentials, paddedLogin } from '../../api/registry-login.ts'
import { pullPolicy } from '../../api/service-labels.ts'
import { STACK_LABEL } from '../../api/stack-plan.ts'
import { compareText } from '../../lib/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { loginOfTasks } from '../tasks/job-runs.ts'

/** The tasks with a container of the image: the service's own, and those of its stack with the same login. The newest comes first. */
export function imageHolders(view: StoreView, service: Service, image: string): readonly Task[] {
  const stack = stackOf(service)
  const peers = stack ? view.servicesOfStack(stack).filter((other) => isSameOwner(other, service)) : [service]
  return peers
    .flatMap(({ id }) => view.tasksOfService(id))
    .filter((task) => hasContainerOf(task, image))
    .toSorted((one, other) => byAge(other, one))
}

/**
 * Whether the node has the image only because of another service's rights. A task runs what its node already has, whatever its own
 * login is, and that must not open the way to all other nodes.
 */
export function isBorrowedOn(view: StoreView, nodeId: string, service: Service, image: string): boolean {
  const [first] = view
    .tasksOfNode(nodeId)
    .filter((task) => hasContainerOf(task, image))
    .toSorted(byAge)
  const bringer = first && view.get('service', first.serviceId)
  if (!first || !bringer || isSameOwner(bringer, service)) return false
  if (pullPolicy(first.serviceLabels) !== 'always') return true
  return loginOf(bringer) !== '' && loginOf(bringer) !== loginOf(service)
}

function isSameOwner(one: Service, other: Service): boolean {
  if (one.id === other.id) return true
  return stackOf(one) !== '' && stackOf(one) === stackOf(other) && loginOf(one) === loginOf(other)
}

function loginOf(service: Service): string {
  const login = loginOfTasks(service)
  return hasCredentials(login) ? paddedLogin(login) : ''
}

/** With a digest, the tag means nothing. */
function hasContainerOf({ spec, status }: Task, image: string): boolean {
  const own = spec.ContainerSpec?.Image ?? ''
  const isSame = own === image || (image.includes('@') && digestOf(own) === digestOf(image))
  return isSame && Boolean(status.container?.ContainerID)
}

const digestOf = (image: string): string | undefined => image.split('@')[1]
const stackOf = ({ spec }: Service): string => spec.Labels?.[STACK_LABEL] ?? ''

function byAge(one: Task, other: Task): number {
  return compareText(one.meta.createdAt, other.meta.createdAt) || compareText(one.id, other.id)
}
