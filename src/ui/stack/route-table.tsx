// A stack's HTTP routes with their errors and certificates.

import type { VNode } from 'preact'
import type { RouteJson } from '../../api/http/route-json.ts'
import { countText } from '../../lib/text/count-text.ts'
import { linkTo } from '../model/place.ts'
import { shortName } from '../model/snapshot.ts'
import { Ago } from '../parts/ago.tsx'
import { Badge } from '../parts/badge.tsx'
import { Table } from '../parts/table.tsx'

export function RouteTable({
  routes,
  stack,
}: {
  readonly routes: readonly RouteJson[]
  readonly stack: string
}): VNode {
  return (
    <Table label="routes" columns={['Address', 'Service', 'Port', 'Served by', 'Errors', 'Certificate']}>
      {routes.map(({ URL, Service, ServiceID, Port, Tasks, Certificate, Errors, Problems }, index) => (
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
          <td>
            <Badge word={countText(Tasks, 'task')} tone={Tasks > 0 ? 'good' : 'critical'} />
          </td>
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
