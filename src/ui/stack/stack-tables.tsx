// The tables of a stack's HTTP routes, jobs and volumes.

import type { VNode } from 'preact'
import type { JobJson } from '../../api/cron/json.ts'
import type { RouteJson } from '../../api/http/route-json.ts'
import type { VolumeJson } from '../../api/volumes/json.ts'
import { bytesText } from '../../lib/text/bytes-text.ts'
import { countText } from '../../lib/text/count-text.ts'
import { ActionButton } from '../actions/action-button.tsx'
import { useCluster } from '../client/use-cluster.ts'
import { startOf } from '../model/action-subject.ts'
import { type Condition, runCondition, type Tone } from '../model/conditions.ts'
import { linkTo } from '../model/place.ts'
import { shortName } from '../model/snapshot.ts'
import { Ago } from '../parts/ago.tsx'
import { Badge } from '../parts/badge.tsx'
import { Table, useShowMore } from '../parts/table.tsx'

export function RouteTable({
  routes,
  stack,
}: {
  readonly routes: readonly RouteJson[]
  readonly stack: string
}): VNode {
  const { services } = useCluster().snapshot
  const servedBy = (id: string, tasks: number): Condition =>
    services.get(id)?.Stopped
      ? { word: 'stopped', tone: 'idle' }
      : { word: countText(tasks, 'task'), tone: tasks > 0 ? 'good' : 'critical' }
  return (
    <Table label="routes" columns={['Address', 'Service', 'Port', 'Served by', 'Errors', 'Certificate']}>
      {routes.map(({ URL, Service, ServiceID, Port, Tasks, External, Certificate, Errors, Problems }, index) => (
        <tr key={`${ServiceID} ${index}`}>
          <th scope="row">
            {URL}
            {Problems.map((problem) => (
              <p key={problem} class="remark">
                {problem}
              </p>
            ))}
          </th>
          <td>
            <a href={linkTo('service', Service)}>{shortName(Service, stack)}</a>
          </td>
          <td>{Port > 0 ? Port : '–'}</td>
          <td>{External ?? <Badge {...servedBy(ServiceID, Tasks)} />}</td>
          <td>
            {Errors ? (
              <>
                <Badge word={`${Errors.Percent} % get ${Errors.Status}`} tone="critical" />{' '}
                <span class="muted">
                  began <Ago time={Errors.Since} />
                </span>
              </>
            ) : (
              '–'
            )}
          </td>
          <td>
            {Certificate ? (
              <>
                expires <Ago time={Certificate.Expires} /> <span class="muted">{Certificate.Issuer}</span>
              </>
            ) : (
              '–'
            )}
          </td>
        </tr>
      ))}
    </Table>
  )
}

export function JobTable({ jobs, stack }: { readonly jobs: readonly JobJson[]; readonly stack: string }): VNode {
  return (
    <Table label="jobs" columns={['Job', 'Last run', 'Schedule', 'Next run']}>
      {jobs.map(({ ID, Name, Schedule, TimeZone, Runs: [last], ...plan }) => (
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
            <NextRun ID={ID} Name={Name} {...plan} />
          </td>
        </tr>
      ))}
    </Table>
  )
}

function NextRun({ ID, Name, Next, PausedBy }: Omit<JobJson, 'Runs'>): VNode {
  const service = useCluster().snapshot.services.get(ID)
  const next = Next ? <Ago time={Next} /> : PausedBy ? `paused by ${PausedBy}` : '–'
  return (
    <div class="spread">
      <span>{service?.Stopped ? 'stopped' : next}</span>
      <ActionButton action={(service && startOf(service)) ?? { kind: 'run-job', service: Name }} isSmall />
    </div>
  )
}

const TONES: Readonly<Record<VolumeJson['State'], Tone>> = {
  'in use': 'good',
  idle: 'idle',
  unused: 'idle',
  kept: 'idle',
  moving: 'busy',
  restoring: 'busy',
  missing: 'critical',
  unreachable: 'critical',
  diverged: 'critical',
}

export function VolumeTable({
  volumes,
  stack,
}: {
  readonly volumes: readonly VolumeJson[]
  readonly stack: string
}): VNode {
  const [most, more] = useShowMore(volumes.length, 30, 'volume')
  return (
    <>
      <Table label="volumes" columns={['Volume', 'State', 'Node', 'Size', 'Copies']}>
        {volumes.slice(0, most).map(({ ID, Name, State, Node, SizeBytes, Copies, CopiesWanted, Problem }) => (
          <tr key={ID}>
            <th scope="row">
              {shortName(Name, stack)}
              {Problem && <p class="remark">{Problem.Message}</p>}
            </th>
            <td>
              <Badge word={State} tone={TONES[State]} />
            </td>
            <td>{Node}</td>
            <td>{SizeBytes < 0 ? '–' : bytesText(SizeBytes)}</td>
            <td>
              {Copies.map((copy) => (
                <p key={copy.NodeID}>
                  on {copy.Node}, taken <Ago time={copy.TakenAt} />
                </p>
              ))}
              {Copies.length < CopiesWanted && <Badge word={`${Copies.length} of ${CopiesWanted}`} tone="warning" />}
              {Copies.length + CopiesWanted === 0 && <span class="muted">none</span>}
            </td>
          </tr>
        ))}
      </Table>
      {more}
    </>
  )
}
