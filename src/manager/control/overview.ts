// The lines of `GET /swarmd/overview`: first all nodes, services and tasks, then what has changed since the last line.

import type { Node, Service, Task } from '../../api/objects.ts'
import type { OverviewJson, OverviewNode, OverviewService, OverviewTask } from '../../api/observe/overview.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { isTerminal, type PortConfig } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { completedCount, servingCount } from '../problems/slot-conditions.ts'
import { storedObject, wholeView } from '../rbac/scoped-view.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { isJob } from '../tasks/service-settings.ts'
import { DirtyTasks } from '../tasks/task-dirty.ts'
import { serviceStatus } from './services/services.ts'

/** If more services than this have changed, all services are compared. This bounds the memory for a client that stops reading. */
const MAX_CHANGED = 1_000

/** The JSON last sent to the client for each object, by object id. */
type Sent = ReadonlyMap<string, string>

/** Remembers what one client has received, so that only changes are sent. */
export class Overview {
  readonly #view: StoreView
  #nodes: Sent | undefined
  /** each service with its tasks, by the service's id */
  readonly #services = new Map<string, Sent>()
  #changed: Set<string> | 'all' = 'all'

  /** @param view the reader's scoped view */
  constructor(view: StoreView) {
    this.#view = view
  }

  /** Call this with every event of the store. */
  observe({ objectKind, old, new: next }: StoreEvent): void {
    if (this.#changed === 'all') return
    const object = next ?? old
    if (object?.kind === 'task') this.#changed.add(object.serviceId)
    if (object?.kind === 'service') this.#changed.add(object.id)
    // A node's state and labels affect the services that have tasks on it.
    if (object?.kind === 'node')
      for (const task of wholeView(this.#view).tasksOfNode(object.id)) this.#changed.add(task.serviceId)
    if (objectKind === 'network' || objectKind === 'stack' || this.#changed.size > MAX_CHANGED) this.#changed = 'all'
  }

  nextLine(leaderId: string | undefined): OverviewJson {
    const view = this.#view
    const line: Line = { Complete: this.#nodes === undefined, Nodes: [], Services: [], Tasks: [], Removed: [] }
    const nodes = new Comparison(this.#nodes)
    for (const node of view.list('node')) nodes.add(overviewNode(node, leaderId), line.Nodes)
    this.#nodes = nodes.end(line.Removed)
    const changed =
      this.#changed === 'all'
        ? new Set([...view.list('service').map(({ id }) => id), ...this.#services.keys()])
        : this.#changed
    this.#changed = new Set()
    for (const id of changed) this.#compareService(id, line)
    return line
  }

  #compareService(id: string, line: Line): void {
    const view = this.#view
    const comparison = new Comparison(this.#services.get(id))
    const service = view.get('service', id)
    if (service) {
      comparison.add(overviewService(view, service), line.Services)
      for (const task of overviewTasks(view, service)) comparison.add(task, line.Tasks)
    }
    const sent = comparison.end(line.Removed)
    if (service) this.#services.set(id, sent)
    else this.#services.delete(id)
  }
}

interface Line extends OverviewJson {
  readonly Nodes: OverviewNode[]
  readonly Services: OverviewService[]
  readonly Tasks: OverviewTask[]
  readonly Removed: string[]
}

class Comparison {
  readonly #before: Sent
  readonly #now = new Map<string, string>()

  constructor(before: Sent = new Map()) {
    this.#before = before
  }

  add<T extends { readonly ID: string }>(object: T, changed: T[]): void {
    const json = JSON.stringify(object)
    this.#now.set(object.ID, json)
    if (this.#before.get(object.ID) !== json) changed.push(object)
  }

  end(removed: string[]): Sent {
    for (const id of this.#before.keys()) if (!this.#now.has(id)) removed.push(id)
    return this.#now
  }
}

function overviewNode({ id, spec, role, description, status }: Node, leaderId: string | undefined): OverviewNode {
  return {
    ID: id,
    Name: description.Hostname || id,
    Role: id === leaderId ? 'leader' : role,
    State: status.state,
    Availability: spec.Availability || 'active',
    Address: status.address,
    Cores: (description.Resources?.NanoCPUs ?? 0) / 1e9,
    MemoryBytes: description.Resources?.MemoryBytes ?? 0,
  }
}

function overviewService(view: StoreView, service: Service): OverviewService {
  const { id, spec, meta, endpoint, updateStatus } = service
  const { DesiredTasks, CompletedTasks = 0 } = serviceStatus(view, service)
  const External = externalHost(spec)
  const networks = (spec.TaskTemplate?.Networks ?? []).map(({ Target = '' }) => view.get('network', Target))
  return {
    ID: id,
    Name: spec.Name ?? '',
    Stack: spec.Labels?.[STACK_LABEL] ?? '',
    Mode: isJob(spec) ? 'job' : spec.Mode?.Global ? 'global' : 'replicated',
    Image: spec.TaskTemplate?.ContainerSpec?.Image ?? '',
    Running: servingCount(view, service),
    Desired: DesiredTasks,
    ...(External && { External }),
    Completed: isJob(spec) ? CompletedTasks : completedCount(view, service),
    Stopped: service.stopped !== undefined,
    Update: updateStatus?.State ?? '',
    Version: meta.version,
    Networks: networks.flatMap((network) => network?.spec.Name ?? []),
    Ports: (endpoint?.ports ?? []).map(portText),
  }
}

/** Shows `*` for a port in host mode without a number: each task gets its number from its node. */
function portText({ PublishedPort, TargetPort = 0, Protocol }: PortConfig): string {
  return `${PublishedPort || '*'}:${TargetPort}/${Protocol || 'tcp'}`
}

function overviewTasks(view: StoreView, service: Service): readonly OverviewTask[] {
  // Compare the stored specs: a restricted caller's view hides environment values, so a change of one would go unnoticed.
  const outdated = new DirtyTasks(storedObject(view, service))
  const isOutdated = (task: Task): boolean =>
    outdated.has(storedObject(view, task), wholeView(view).get('node', task.nodeId))
  return view
    .tasksOfService(service.id)
    .filter(isCurrent)
    .map((task) => ({
      ID: task.id,
      ServiceID: task.serviceId,
      NodeID: task.nodeId,
      Slot: task.slot,
      State: task.status.state,
      DesiredState: task.desiredState,
      ...(task.status.state === 'running' && task.status.isNotReady && { NotReady: true }),
      ...(isOutdated(task) && { Outdated: true }),
      ...(task.failures ? { Failures: task.failures } : {}),
    }))
}

function isCurrent({ desiredState, status, nodeId }: Task): boolean {
  if (!isTerminal(desiredState)) return true
  return !isTerminal(status.state) && (desiredState === 'complete' || nodeId !== '')
}
