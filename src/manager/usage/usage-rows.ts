// Joins the reports of nodes with the store into the answer of `GET /swarmd/stats`.

import { occupiesNode } from '../../api/object-facts.ts'
import type { Node, Task } from '../../api/objects.ts'
import {
  type MachineJson,
  type UsageBounds,
  type UsageColumns,
  type UsageJson,
  type UsageRowJson,
  type UsageSeries,
  type UsageValues,
  usageValues,
} from '../../api/observe/usage.ts'
import type { HistoryRow, UsageReport, UsageWindow } from '../../api/observe/usage-report.ts'
import type { Resources } from '../../api/spec.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { keepsRoom } from '../placement/kept-room.ts'
import { slotKey, slotRoom } from '../placement/slot-room.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { stackOf, type UsagePlan } from './usage-plan.ts'

/** By node id: a report, or why there is none. */
export type NodeAnswers = ReadonlyMap<string, UsageReport | string>

interface Draft {
  readonly name: string
  readonly running: { readonly task: Task; readonly values: UsageValues }[]
  readonly history: HistoryRow[]
}

/** @param view the caller's scoped view */
export function usageRows(view: StoreView, plan: UsagePlan, answers: NodeAnswers): UsageJson {
  const missing = plan.asked.flatMap((node) => {
    const answer = answers.get(node.id)
    const reason = typeof answer === 'string' ? answer : answer?.problem
    return reason ? [{ Node: nodeName(node), Reason: reason }] : []
  })
  return {
    ...(plan.machine && { Machine: machineJson(view, plan.machine, answers.get(plan.machine.id)) }),
    Rows: [...drafts(view, plan, answers)]
      .map(([id, draft]) => row(view, plan, id, draft))
      .sort((a, b) => compareText(a.Name, b.Name) || compareText(a.ID, b.ID)),
    Missing: missing.sort((a, b) => compareText(a.Node, b.Node)),
  }
}

function drafts(view: StoreView, plan: UsagePlan, answers: NodeAnswers): ReadonlyMap<string, Draft> {
  const { by } = plan.query
  const services = new Map(plan.services.map((service) => [service.id, service]))
  const all = new Map<string, Draft>()
  const draftOf = (id: string, name: string): Draft => {
    const draft = all.get(id) ?? { name, running: [], history: [] }
    all.set(id, draft)
    return draft
  }
  for (const service of plan.listed) {
    if (by === 'service') draftOf(service.id, service.spec.Name ?? '')
    if (by === 'stack') draftOf(stackOf(service), stackOf(service))
  }
  for (const node of plan.nodes) {
    const report = answers.get(node.id) ?? { tasks: [], history: [], problem: '' }
    if (typeof report === 'string') continue
    const own = (): Draft => draftOf(node.id, nodeName(node))
    if (by === 'node') own()
    for (const { taskId, ...values } of report.tasks) {
      const task = view.get('task', taskId)
      const service = task?.nodeId === node.id ? services.get(task.serviceId) : undefined
      if (!task || !service) continue
      const name = service.spec.Name ?? ''
      const draft = {
        service: () => draftOf(service.id, name),
        stack: () => draftOf(stackOf(service), stackOf(service)),
        task: () => draftOf(task.id, `${name}.${task.slot > 0 ? task.slot : nodeName(node)}`),
        node: own,
      }[by]()
      draft.running.push({ task, values })
    }
    for (const part of report.history) {
      const { key, name } = part
      const draft = {
        service: () => draftOf(key, services.get(key)?.spec.Name ?? name),
        stack: () => draftOf(key, key),
        task: () => all.get(key),
        node: own,
      }[by]()
      draft?.history.push(part)
    }
  }
  return all
}

function row(view: StoreView, { query }: UsagePlan, id: string, { name, running, history }: Draft): UsageRowJson {
  const { by, window } = query
  const resources = running.map(({ task }) => task.spec.Resources)
  const limits = resources.map((each) => boundsOf(each?.Limits))
  const service = by === 'service' ? view.get('service', id) : undefined
  const node = by === 'task' ? view.get('node', running[0]!.task.nodeId) : undefined
  return {
    ID: id,
    Name: name,
    Tasks: running.length,
    ...usageValues((field) => rounded(field, sum(running.map(({ values }) => values[field])))),
    Limits:
      by === 'node'
        ? boundsOf(view.get('node', id)?.description.Resources)
        : summed(limits, (values) => (values.includes(0) ? 0 : sum(values))),
    Reservations: summed(
      resources.map((each) => boundsOf(each?.Reservations)),
      sum,
    ),
    ...(service && { TaskLimits: boundsOf(service.spec.TaskTemplate?.Resources?.Limits) }),
    ...(by === 'service' && !service && { Removed: true }),
    ...(node && { Node: nodeName(node), TaskLimits: limits[0]! }),
    ...(window && { Series: usageSeries(history, window) }),
  }
}

function boundsOf(resources: Resources | undefined): UsageBounds {
  return { Cores: (resources?.NanoCPUs ?? 0) / 1e9, MemoryBytes: resources?.MemoryBytes ?? 0 }
}

function summed(bounds: readonly UsageBounds[], add: (values: readonly number[]) => number): UsageBounds {
  return {
    Cores: rounded('Cores', add(bounds.map(({ Cores }) => Cores))),
    MemoryBytes: add(bounds.map(({ MemoryBytes }) => MemoryBytes)),
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

function nodeName(node: Node): string {
  return node.description.Hostname || node.id
}

// The extra details of `GET /swarmd/stats` for a single node: which services have reserved its resources, and its disks.

/** @param view the caller's scoped view. The reserved total still includes hidden tasks, as in `why`. */
export function machineJson(view: StoreView, { id }: Node, report: UsageReport | string | undefined): MachineJson {
  const whole = wholeView(view)
  const holding = whole.tasksOfNode(id).filter((task) => occupiesNode(task) || keepsRoom(whole, task))
  const services = [...groupBy(holding, ({ serviceId }) => serviceId)].flatMap(([serviceId, tasks]) => {
    const [Name, reserved] = [view.get('service', serviceId)?.spec.Name, reservedBy(tasks)]
    return Name !== undefined && reserved.Cores + reserved.MemoryBytes > 0 ? [{ Name, ...reserved }] : []
  })
  return {
    Reserved: reservedBy(holding),
    ReservedBy: services.sort((a, b) => b.MemoryBytes - a.MemoryBytes || compareText(a.Name, b.Name)),
    Disks: typeof report === 'object' ? (report.disks ?? []) : [],
  }
}

function reservedBy(tasks: readonly Task[]): UsageBounds {
  const rooms = [...groupBy(tasks, slotKey).values()].map(slotRoom)
  return {
    Cores: rooms.reduce((sum, { nanoCpus }) => sum + nanoCpus, 0) / 1e9,
    MemoryBytes: rooms.reduce((sum, { memoryBytes }) => sum + memoryBytes, 0),
  }
}

// Adds up the histories that nodes have sent for one row.

function usageSeries(parts: readonly HistoryRow[], { nowMs, stepMs, steps }: UsageWindow): UsageSeries {
  const column = (name: keyof UsageColumns): readonly (number | null)[] =>
    Array.from({ length: steps }, (_, at) => {
      let sum: number | null = null
      for (const { columns } of parts) {
        const value = columns[name][at]
        if (typeof value === 'number') sum = (sum ?? 0) + value
      }
      return sum === null ? null : rounded(name, sum)
    })
  // Weight each node's mean by how long the tasks ran there: a service that has moved ran on each node for only part of the period.
  const livedMs = Math.max(1, ...parts.map((part) => part.livedMs))
  return {
    StartMs: (Math.floor(nowMs / stepMs) - steps + 1) * stepMs,
    StepMs: stepMs,
    Cores: column('Cores'),
    MemoryBytes: column('MemoryBytes'),
    PeakMemoryBytes: column('PeakMemoryBytes'),
    ReceivedBytesPerSecond: column('ReceivedBytesPerSecond'),
    SentBytesPerSecond: column('SentBytesPerSecond'),
    Mean: usageValues((name) =>
      rounded(name, parts.reduce((sum, part) => sum + part.mean[name] * part.livedMs, 0) / livedMs),
    ),
    TaskPeakMemoryBytes: Math.max(0, ...parts.map(({ taskPeakBytes }) => taskPeakBytes)),
  }
}

/** Rounds a usage value, because further digits would be noise and would make up most of the answer's size. */
function rounded(name: keyof UsageColumns, value: number): number {
  return name === 'Cores' ? Math.round(value * 1e5) / 1e5 : Math.round(value)
}
