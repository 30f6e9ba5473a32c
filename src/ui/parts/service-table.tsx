// Services with their state and their usage.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { OverviewService } from '../../api/observe/overview.ts'
import type { UsageJson, UsageValues } from '../../api/observe/usage.ts'
import { bytesText } from '../../lib/text/bytes-text.ts'
import { useCluster } from '../client/use-cluster.ts'
import { apiPath, useJson } from '../client/use-json.ts'
import { serviceCondition } from '../model/conditions.ts'
import { linkTo } from '../model/place.ts'
import { shortName } from '../model/snapshot.ts'
import { coresText, imageText, jobText, replicasText } from '../model/texts.ts'
import { Badge } from './badge.tsx'
import { Meter } from './meter.tsx'
import { Table, useShowMore } from './table.tsx'

interface ServiceTableProps {
  readonly services: readonly OverviewService[]
  /** the stack's name; set only if all listed services belong to that one stack */
  readonly stack?: string
}

export const USAGE_EVERY_MS = 10_000

const ORDERS: Readonly<Record<string, keyof UsageValues>> = { CPU: 'Cores', Memory: 'MemoryBytes' }

export function ServiceTable({ services, stack = '' }: ServiceTableProps): VNode {
  const problems = useCluster().status.value?.Problems ?? []
  const path = stack ? apiPath`/swarmd/stats?by=service&stack=${stack}` : '/swarmd/stats?by=service'
  const usage = new Map(useJson<UsageJson>(path, USAGE_EVERY_MS).value?.Rows.map((row) => [row.ID, row]))
  const [by, choose] = useState('')
  const field = ORDERS[by]
  const amount = ({ ID }: OverviewService): number => (field && usage.get(ID)?.[field]) ?? 0
  const ordered = field ? services.toSorted((a, b) => amount(b) - amount(a)) : services
  const [most, more] = useShowMore(services.length, 30, 'service')
  return (
    <>
      <Table
        label="services"
        columns={['Service', 'State', 'Replicas', 'CPU', 'Memory', 'Image', 'Ports']}
        order={{ columns: Object.keys(ORDERS), by, choose }}
      >
        {ordered.slice(0, most).map((service) => {
          const { ID, Name, Mode, Running, Image, Ports } = service
          const used = Running > 0 ? usage.get(ID) : undefined
          return (
            <tr key={ID}>
              <th scope="row">
                <a href={linkTo('service', Name)}>{shortName(Name, stack)}</a>
              </th>
              <td>
                <Badge {...serviceCondition(service, problems)} />
              </td>
              <td>
                {Mode === 'job' ? jobText(service) : (service.External ?? replicasText(service))}
                {Mode === 'global' && <span class="muted"> global</span>}
              </td>
              <td>{used ? <Meter used={used.Cores} limit={used.Limits.Cores} text={coresText} /> : '–'}</td>
              <td>{used ? <Meter used={used.MemoryBytes} limit={used.Limits.MemoryBytes} text={bytesText} /> : '–'}</td>
              <td class="mono long" title={Image}>
                {imageText(Image)}
              </td>
              <td class="mono long">{Ports.join(', ')}</td>
            </tr>
          )
        })}
      </Table>
      {more}
    </>
  )
}
