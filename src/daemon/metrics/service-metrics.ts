// Metrics of services, scheduled jobs and releases. Managers report them, except for the resources that tasks use, which each node reports.
// A cluster may have thousands of services, so a metric has few series for each.

import { RUN_OUTCOMES } from '../../api/cron/records.ts'
import type { Release, Service } from '../../api/objects.ts'
import type { ReleaseState } from '../../api/releases/records.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { Steps } from '../../lib/async/slices.ts'
import { type Failures, NO_FAILURES } from '../../manager/failure-counts.ts'
import { failedRuns } from '../../manager/problems/jobs.ts'
import { type ReplicaCount, replicaCount } from '../../manager/problems/replica-count.ts'
import { isJob } from '../../manager/tasks/service-settings.ts'
import type { ServiceTotals } from '../../worker/usage/usage-totals.ts'
import type { ClusterState } from '../api/node-state.ts'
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

function perJob(
  metric: { readonly kind: 'gauge' | 'counter'; readonly name: string; readonly help: string },
  readingsOf: (job: Service) => readonly Reading[],
  labels: readonly string[] = [],
): Metric {
  return {
    ...metric,
    // The label is named `service`, because Prometheus uses the label `job` itself.
    labels: ['service', ...labels],
    read: ({ state }) =>
      (state.kind === 'manager' ? state.view.list('service') : []).flatMap((job) =>
        (job.schedule ? readingsOf(job) : []).map((reading) => ({
          value: reading.value,
          labels: { service: job.spec.Name ?? '', ...reading.labels },
        })),
      ),
  }
}

/** These come from the store, so all managers agree and no restart resets them. */
export const JOB_METRICS: readonly Metric[] = [
  perJob(
    { kind: 'counter', name: 'swarmctl_job_runs_total', help: 'Runs and due times of a scheduled job, by outcome' },
    ({ runs }) => RUN_OUTCOMES.map((outcome) => ({ value: runs?.totals[outcome] ?? 0, labels: { outcome } })),
    ['outcome'],
  ),
  perJob(
    {
      kind: 'gauge',
      name: 'swarmctl_job_failed',
      help: '1 if a scheduled job has failed or timed out since its last success',
    },
    (job) => [{ value: Number(failedRuns(job).length > 0) }],
  ),
  perJob(
    { kind: 'gauge', name: 'swarmctl_job_last_success_timestamp_seconds', help: 'When a scheduled job last succeeded' },
    ({ runs }) => (runs?.succeededMs === undefined ? [] : [{ value: runs.succeededMs / 1000 }]),
  ),
]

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

const RELEASE_STATES: readonly ReleaseState[] = ['running', 'live', 'failed', 'overtaken']

export const RELEASE_METRICS: readonly Metric[] = [
  {
    kind: 'gauge',
    name: 'swarmctl_release_number',
    help: 'Number of the newest release of a stack',
    labels: ['stack'],
    read: ({ state }) => newestReleases(state).map(({ stack, number }) => ({ value: number, labels: { stack } })),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_release_state',
    help: '1 for the state of the newest release of a stack, 0 for the other states',
    labels: ['stack', 'state'],
    read: ({ state }) =>
      newestReleases(state).flatMap((release) =>
        RELEASE_STATES.map((one) => ({
          value: Number(one === release.state),
          labels: { stack: release.stack, state: one },
        })),
      ),
  },
]

function newestReleases(state: ClusterState): readonly Release[] {
  if (state.kind !== 'manager') return []
  const stacks = new Set(state.view.list('release').map(({ stack }) => stack))
  return [...stacks].sort().flatMap((stack) => state.view.releasesOf(stack).slice(-1))
}
