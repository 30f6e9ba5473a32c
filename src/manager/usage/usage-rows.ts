// Joins the reports of nodes with the store into the answer of `GET /swarmd/stats`.

import type { Node, Task } from '../../api/objects.ts'
import {
  type UsageBounds,
  type UsageJson,
  type UsageRowJson,
  type UsageValues,
  usageValues,
} from '../../api/observe/usage.ts'
import type { HistoryRow, UsageReport } from '../../api/observe/usage-report.ts'
import type { Resources } from '../../api/spec.ts'
import { compareText } from '../../lib/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { machineJson } from './machine-json.ts'
import { stackOf, type UsagePlan } from './usage-plan.ts'
import { rounded, usageSeries } from './usage-series.ts'

/** By node id: a report, or why there is none. */
export type NodeAnswers = ReadonlyMap<string, UsageReport | string>

interface Draft {
  readonly name: string
  readonly running: { readonly task: Task; readonly values: UsageValues }[]
  readonly history: HistoryRow[]
}

/** @param view the caller's */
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
