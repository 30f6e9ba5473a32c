// The recorded runs of a job, and the scheduled times at which no run started.

import type { VNode } from 'preact'
import type { JobJson, RunJson } from '../../api/cron/json.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { apiPath, useJson } from '../client/use-json.ts'
import { runCondition } from '../model/conditions.ts'
import { spanText } from '../model/texts.ts'
import { Ago } from '../parts/ago.tsx'
import { Badge } from '../parts/badge.tsx'
import { Card } from '../parts/card.tsx'
import { Table, useShowMore } from '../parts/table.tsx'
import { WhenLoaded } from '../parts/when-loaded.tsx'

const EVERY_MS = 10_000

export function RunCard({ id, changes }: { readonly id: string; readonly changes: string }): VNode {
  const job = useJson<JobJson>(apiPath`/swarmd/jobs/${id}`, EVERY_MS, changes)
  const { Schedule, Next, Runs = [] } = job.value ?? {}
  const [most, more] = useShowMore(Runs.length, 8, 'run')
  const plan = Schedule && (
    <span class="muted">
      <span class="mono">{Schedule}</span>
      {Next && ', next '}
      <Ago time={Next ?? ''} />
    </span>
  )
  return (
    <Card title="Runs" tools={plan}>
      <WhenLoaded loaded={job}>
        {() =>
          Runs.length === 0 ? (
            <p class="empty">The job has not run yet.</p>
          ) : (
            <Table label="runs" columns={['Run', 'State', 'When', 'Took', 'By', 'Reason']}>
              {Runs.slice(0, most).map((run) => (
                <Run key={run.Number} {...run} />
              ))}
            </Table>
          )
        }
      </WhenLoaded>
      {more}
    </Card>
  )
}

function Run(run: RunJson): VNode {
  const { Due, Started, Ended, Times, By, Reason, ExitCode } = run
  return (
    <tr>
      <th scope="row">{run.Number}</th>
      <td>
        <Badge {...runCondition(run)} /> {Times && `${Times} times`}
      </td>
      <td>
        <Ago time={Started ?? Due ?? ''} />
      </td>
      <td>{Started && Ended ? spanText(parseTime(Ended) - parseTime(Started)) : '–'}</td>
      <td>{By}</td>
      <td class="prose">{Reason ?? (ExitCode ? `exit code ${ExitCode}` : '')}</td>
    </tr>
  )
}
