// Metrics of scheduled jobs, on managers. They come from the store, so all managers agree and no restart resets them.

import { RUN_OUTCOMES } from '../../api/cron/records.ts'
import type { Service } from '../../api/objects.ts'
import { failedRuns } from '../../manager/problems/jobs.ts'
import type { Metric, Reading } from './metric.ts'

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
