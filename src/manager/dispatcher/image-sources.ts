// Decides whether a node may get an image from other nodes, and from which.

import { REPOSITORY_ID } from '../../api/backups/records.ts'
import { parseBuiltImage } from '../../api/images/built-image.ts'
import { comesFromPeers } from '../../api/images/comes-from-peers.ts'
import { copyName } from '../../api/images/copy-name.ts'
import { nextImageOf } from '../../api/images/next-image.ts'
import { hasCredentials } from '../../api/images/registry-login.ts'
import type { ImageRequest } from '../../api/messages/dispatcher.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import type { Node, Service, Task } from '../../api/objects.ts'
import { powerfulLabel } from '../../api/services/container-labels.ts'
import { pullPolicy } from '../../api/services/service-labels.ts'
import { TASK_STATES } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { loginOfTasks } from '../tasks/job-runs.ts'

export interface ImageOrigin {
  readonly node: Node
  /** The name that the image gets on the target node. Unless `containerId` is set, the image has this name on the sending `node` too. */
  readonly name: string
  /**
   * If set, the node sends the image of this container. A name would not identify that image: its tag may point to another image by now,
   * and an image that was copied from another node has no digest.
   */
  readonly containerId?: string
}

export type ImageSources =
  | { readonly kind: 'refused'; readonly reason: string }
  | {
      readonly kind: 'allowed'
      readonly image: string
      readonly target: Node
      /** nodes that may have the image, the most likely one first */
      readonly origins: readonly ImageOrigin[]
      /** The error text for the user if none of the `origins` has the image. */
      readonly absence: string
    }

/** The task that will run the image. It may be a successor that does not exist yet. */
type Runner = Pick<Task, 'spec' | 'serviceId' | 'serviceLabels'>

/** Limits how many nodes are asked, because each node that hangs delays the answer. */
const MAX_HOLDERS = 5

/**
 * A node gets an image only for a task that it has to start, or that an update or a volume move will give it. Any node may send an image
 * from `--build`, because the name of such an image is a hash of its content. A pushed image must come from a manager, so that a worker
 * cannot choose what other services run. While the registry is down, an image may also come from nodes that have run it for the same
 * service. A digest that the registry has deleted comes only from the containers of a service that runs it now.
 */
export function imageSources(view: StoreView, nodeId: string, request: ImageRequest): ImageSources {
  const [task, target] = [view.get('task', request.taskId), view.get('node', nodeId)]
  const runner = task && isWanted(task) && runnerOn(view, nodeId, task, request)
  if (!target || !runner) return { kind: 'refused', reason: 'this node has no such task to start' }
  const image = imageOf(runner)
  const isBuilt = parseBuiltImage(image) !== undefined
  const isByName = comesFromPeers(image, pullPolicy(runner.serviceLabels)) || isRecovered(view, runner)
  const holders = isBuilt ? undefined : holdersFor(view, runner, request)
  if (!isByName && !holders) return { kind: 'refused', reason: 'the image of this task comes from its registry' }
  const origins = [
    ...(isByName ? originsByName(view, runner, target) : []),
    ...originsByContainer(view, runner, target, holders ?? []),
  ]
  const absence = isBuilt
    ? 'no node that is up has the image: deploy again with --build'
    : isByName
      ? 'no manager that is up has the image'
      : 'no node that may send the image has run it for this service'
  return { kind: 'allowed', image, target, origins, absence }
}

/** Whether `backup recover` has loaded the image for this service or its stack. It may have been loaded by hand on the lost nodes. */
function isRecovered(view: StoreView, runner: Runner): boolean {
  const owner = runner.serviceLabels[STACK_LABEL] || runner.serviceId
  const images = view.get('repository', REPOSITORY_ID)?.recovery?.images ?? []
  return images.some(({ name, owners }) => name === imageOf(runner) && owners.includes(owner))
}

function runnerOn(view: StoreView, nodeId: string, task: Task, { isNext }: ImageRequest): Runner | undefined {
  if (!isNext) return task.nodeId === nodeId ? task : undefined
  const service = view.get('service', task.serviceId)
  if (!service) return undefined
  const getsSuccessor =
    task.nodeId === nodeId
      ? nextImageOf(task, service) !== undefined
      : dataMounts(task).some(({ name }) => view.volumeAt(task.nodeId, name)?.move?.toNodeId === nodeId)
  const { TaskTemplate: spec = {}, Labels: serviceLabels = {} } = service.spec
  return getsSuccessor ? { serviceId: service.id, spec, serviceLabels } : undefined
}

function originsByName(view: StoreView, runner: Runner, target: Node): readonly ImageOrigin[] {
  const name = imageOf(runner)
  const isBuilt = parseBuiltImage(name) !== undefined
  const users = new Set(
    view
      .tasksOfService(runner.serviceId)
      .filter((other) => imageOf(other) === name && other.status.container !== undefined)
      .map((other) => other.nodeId),
  )
  const rank = ({ id, role }: Node): number => (users.has(id) ? 0 : role === 'manager' ? 1 : 2)
  // The node that asks for a built image may also be its source: it may have the image under the name for its own platform.
  const maySend = ({ id, role }: Node): boolean => isBuilt || (role === 'manager' && id !== target.id)
  return view
    .list('node')
    .filter((node) => node.status.state !== 'down' && maySend(node))
    .toSorted((one, other) => rank(one) - rank(other) || compareText(one.id, other.id))
    .map((node) => ({ node, name }))
}

/**
 * The nodes that can send the image because they have a container of it. The target itself may be one of them, if it has the image for
 * another service of the stack.
 */
function originsByContainer(
  view: StoreView,
  runner: Runner,
  target: Node,
  tasks: readonly Task[],
): readonly ImageOrigin[] {
  const [service, image] = [view.get('service', runner.serviceId), imageOf(runner)]
  if (!service) return []
  const name = copyName(service.id, image)
  // An image from a worker cannot be verified. If it ran on a manager with access to the host, that worker could take over the cluster.
  const needsManager = target.role === 'manager' && hasHostAccess(runner)
  const holders = tasks.flatMap(({ nodeId, status }) => {
    const node = view.get('node', nodeId)
    if (!node || node.status.state === 'down' || (needsManager && node.role !== 'manager')) return []
    // Prefer running tasks: they have the image that the service uses now, even if the tag has changed since an earlier task.
    const rank = (status.state === 'running' ? 0 : 2) + (node.role === 'manager' ? 0 : 1)
    return [{ node, rank, containerId: status.container?.ContainerID ?? '' }]
  })
  const origins: ImageOrigin[] = []
  const seen = new Set<string>()
  for (const { node, containerId } of holders.toSorted((one, other) => one.rank - other.rank)) {
    if (origins.length === MAX_HOLDERS) break
    if (!seen.has(node.id) && !isBorrowedOn(view, node.id, service, image)) origins.push({ node, name, containerId })
    seen.add(node.id)
  }
  return origins
}

function hasHostAccess({ spec: { ContainerSpec: container }, serviceLabels }: Runner): boolean {
  const reachesHost = container?.Mounts?.some(
    ({ Type = 'bind', VolumeOptions }) => Type === 'bind' || VolumeOptions?.DriverConfig?.Options?.device !== undefined,
  )
  return reachesHost || Boolean(container?.CapabilityAdd?.length) || powerfulLabel(serviceLabels) !== undefined
}

const imageOf = ({ spec }: Pick<Task, 'spec'>): string => spec.ContainerSpec?.Image ?? ''

function isWanted({ desiredState, status }: Task): boolean {
  return TASK_STATES[desiredState] <= TASK_STATES.complete && TASK_STATES[status.state] <= TASK_STATES.running
}

// Decides from which containers a service may get its image while the registry is down. The registry cannot check the login then, so only
// images that have already run with the same login are allowed.

/** The tasks whose containers may supply the image; undefined if only its registry may. */
function holdersFor(view: StoreView, runner: Runner, request: ImageRequest): readonly Task[] | undefined {
  const [service, image] = [view.get('service', runner.serviceId), imageOf(runner)]
  if (request.isRegistryDown) return service ? imageHolders(view, service, image) : []
  return request.isDeleted && image.includes('@') ? presentHolders(view, runner.serviceId, image) : undefined
}

/**
 * The service's own tasks with a container of exactly this image, the newest first. Empty unless one of them runs, or the service has had
 * no other image since: anything else is a deployment, which must fail if the registry lacks its image.
 */
function presentHolders(view: StoreView, serviceId: string, image: string): readonly Task[] {
  const tasks = view
    .tasksOfService(serviceId)
    .filter(({ status }) => status.container?.ContainerID)
    .toSorted((one, other) => byAge(other, one))
  const holders = tasks.filter((task) => imageOf(task) === image)
  return holders[0] === tasks[0] || holders.some(({ status }) => status.state === 'running') ? holders : []
}

/**
 * The tasks with a container of the image: the service's own, and those of other services of its stack that have the same registry login.
 * The newest task comes first.
 */
function imageHolders(view: StoreView, service: Service, image: string): readonly Task[] {
  const stack = stackOf(service)
  const peers = stack ? view.servicesOfStack(stack).filter((other) => isSameOwner(other, service)) : [service]
  return peers
    .flatMap(({ id }) => view.tasksOfService(id))
    .filter((task) => hasContainerOf(task, image))
    .toSorted((one, other) => byAge(other, one))
}

/**
 * Whether the node has the image only because another service was allowed to pull it. A task can run any image that its node already has,
 * whatever its own login is. That must not let it spread the image to all other nodes.
 */
function isBorrowedOn(view: StoreView, nodeId: string, service: Service, image: string): boolean {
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
  return hasCredentials(login) ? login : ''
}

/** Whether the task has a container of this image. If `image` has a digest, only the digests are compared. */
function hasContainerOf(task: Task, image: string): boolean {
  const own = imageOf(task)
  const isSame = own === image || (image.includes('@') && digestOf(own) === digestOf(image))
  return isSame && Boolean(task.status.container?.ContainerID)
}

const digestOf = (image: string): string | undefined => image.split('@')[1]
const stackOf = ({ spec }: Service): string => spec.Labels?.[STACK_LABEL] ?? ''

function byAge(one: Task, other: Task): number {
  return compareText(one.meta.createdAt, other.meta.createdAt) || compareText(one.id, other.id)
}
