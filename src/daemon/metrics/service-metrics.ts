// Metrics of each service, on managers. A cluster may have thousands of services, so each metric has at most one series for a service.

import type { Service } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stack-plan.ts'
import type { Steps } from '../../lib/async/slices.ts'
import { type Failures, NO_FAILURES } from '../../manager/failure-counts.ts'
import { type ReplicaCount, replicaCount } from '../../manager/problems/replica-count.ts'
import { isJob } from '../../manager/tasks/service-settings.ts'
import { currentView, type Metric, type Reading, type Scrape } from './metric.ts'

const LABELS = ['service', 'stack']
/** The replica counts, cached for each scrape, because two metrics need them and counting reads every task. */
const COUNTS = new WeakMap<Scrape, readonly ReplicaCount[]>()

export const SERVICE_METRICS: readonly Metric[] = [
  replicas('desired', 'Replicas that a service should run'),
  replicas('running', 'Replicas of a service that run'),
  failures('failed', 'swarmctl_service_task_failures_total', 'Tasks of a service that have failed or were rejected'),
  failures('restarts', 'swarmctl_service_restarts_total', 'Tasks that replace one that has ended or lost its node'),
  failures('outOfMemory', 'swarmctl_service_oom_kills_total', 'Tasks that have ended after a kill for memory'),
  {
    kind: 'gauge',
    name: 'swarmctl_service_update_state',
    help: '1 for the state of the last update of a service',
    labels: [...LABELS, 'state'],
    read: (scrape) =>
      (currentView(scrape)?.list('service') ?? []).flatMap((service): readonly Reading[] => {
        const state = service.updateStatus?.State
        return state ? [{ value: 1, labels: { ...labelsOf(service), state } }] : []
      }),
  },
]

function replicas(which: 'desired' | 'running', help: string): Metric {
  return {
    kind: 'gauge',
    name: `swarmctl_service_replicas_${which}`,
    help,
    labels: LABELS,
    *read(scrape) {
      return (yield* countsOf(scrape)).map((count) => ({ value: count[which], labels: labelsOf(count.service) }))
    },
  }
}

/** A counter that every service has from the start, at 0, because Prometheus' `increase` misses the first increment of a new series. */
function failures(which: keyof Failures, name: string, help: string): Metric {
  return {
    kind: 'counter',
    name,
    help,
    labels: LABELS,
    read: ({ state, membership }) => {
      const counts = membership?.manager?.metrics.failures
      if (state.kind !== 'manager' || !counts) return []
      return state.view
        .list('service')
        .map((service) => ({ value: (counts.get(service.id) ?? NO_FAILURES)[which], labels: labelsOf(service) }))
    },
  }
}

function* countsOf(scrape: Scrape): Steps<readonly ReplicaCount[]> {
  const [view, known] = [currentView(scrape), COUNTS.get(scrape)]
  if (!view || known) return known ?? []
  const counts: ReplicaCount[] = []
  for (const { id } of view.list('service')) {
    yield
    const service = view.get('service', id)
    if (service && !isJob(service.spec) && !service.schedule) counts.push(replicaCount(view, service, scrape.wallMs))
  }
  COUNTS.set(scrape, counts)
  return counts
}

function labelsOf({ spec }: Service): Readonly<Record<string, string>> {
  return { service: spec.Name ?? '', stack: spec.Labels?.[STACK_LABEL] ?? '' }
}
