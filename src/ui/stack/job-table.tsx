// A stack's jobs with their schedules and last runs.

import type { VNode } from 'preact'
import type { JobJson } from '../../api/cron/json.ts'
import { ActionButton } from '../actions/action-button.tsx'
import { runCondition } from '../model/conditions.ts'
import { linkTo } from '../model/place.ts'
import { shortName } from '../model/snapshot.ts'
import { Ago } from '../parts/ago.tsx'
import { Badge } from '../parts/badge.tsx'
import { Table } from '../parts/table.tsx'

export function JobTable({ jobs, stack }: { readonly jobs: readonly JobJson[]; readonly stack: string }): VNode {
  return (
    <Table label="jobs" columns={['Job', 'Last run', 'Schedule', 'Next run']}>
      {jobs.map(({ ID, Name, Schedule, TimeZone, Next, PausedBy, Runs: [last] }) => (
        <tr key={ID}>
          <th scope="row">
            <a href={linkTo('service', Name)}>{shortName(Name, stack)}</a>
          </th>
          <td>
            {last ? <Badge {...runCondition(last)} /> : 'never'} <Ago time={last?.Ended ?? last?.Started ?? ''} />
          </td>
          <td>
            <span class="mono">{Schedule ?? '–'}</span> <span class="muted">{TimeZone}</span>
          </td>
          <td>
            <div class="spread">
              <span>{Next ? <Ago time={Next} /> : PausedBy ? `paused by ${PausedBy}` : '–'}</span>
              <ActionButton action={{ kind: 'run-job', service: Name }} isSmall />
            </div>
          </td>
        </tr>
      ))}
    </Table>
  )
}
