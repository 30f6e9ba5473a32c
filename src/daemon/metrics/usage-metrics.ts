// Metrics for the resources that the tasks of each service use on this node.

import type { ServiceTotals } from '../../worker/usage/usage-totals.ts'
import type { Metric } from './metric.ts'

function byService(
  kind: 'gauge' | 'counter',
  name: string,
  help: string,
  field: Exclude<keyof ServiceTotals, 'name' | 'stack'>,
): Metric {
  return {
    kind,
    name,
    help,
    labels: ['service', 'stack'],
    read: ({ membership }) =>
      (membership?.usage ?? []).map((totals) => ({
        value: totals[field],
        labels: { service: totals.name, stack: totals.stack },
      })),
  }
}

export const USAGE_METRICS: readonly Metric[] = [
  byService('counter', 'swarmctl_service_cpu_seconds_total', 'Processor time of tasks on this node', 'cpuSeconds'),
  byService(
    'gauge',
    'swarmctl_service_memory_bytes',
    'Memory of tasks on this node, without inactive cache',
    'memoryBytes',
  ),
  byService('counter', 'swarmctl_service_received_bytes_total', 'Traffic to tasks on this node', 'receivedBytes'),
  byService('counter', 'swarmctl_service_sent_bytes_total', 'Traffic from tasks on this node', 'sentBytes'),
]
