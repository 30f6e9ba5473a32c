// The contents of a node's cards: reservations and disks.

import type { VNode } from 'preact'
import type { OverviewNode } from '../../api/observe/overview.ts'
import type { DiskJson, MachineJson, UsageValues } from '../../api/observe/usage.ts'
import { linkTo } from '../model/place.ts'
import { bytesText, coresText } from '../model/texts.ts'
import { Meter } from '../parts/meter.tsx'
import { useShowMore } from '../parts/show-more.tsx'
import { Table } from '../parts/table.tsx'

interface ReservationsProps {
  readonly node: OverviewNode
  readonly machine: MachineJson
  /** the resources in use on the node; undefined if the node does not answer */
  readonly used: UsageValues | undefined
}

export function Reservations({ node, machine: { Reserved, ReservedBy }, used }: ReservationsProps): VNode {
  const [most, more] = useShowMore(ReservedBy.length, 10, 'service')
  const total = (name: string, { Cores, MemoryBytes }: MachineJson['Reserved']): VNode => (
    <tr>
      <th scope="row">{name}</th>
      <td>
        <Meter used={Cores} limit={node.Cores} text={coresText} />
      </td>
      <td>
        <Meter used={MemoryBytes} limit={node.MemoryBytes} text={bytesText} />
      </td>
    </tr>
  )
  return (
    <>
      <Table label="reservations" columns={['Share', 'CPU', 'Memory']}>
        {used && total('Used by tasks', used)}
        {total('Reserved', Reserved)}
        {ReservedBy.slice(0, most).map(({ Name, Cores, MemoryBytes }) => (
          <tr key={Name}>
            <th scope="row">
              <span class="muted">by</span> <a href={linkTo('service', Name)}>{Name}</a>
            </th>
            <td>{Cores > 0 ? coresText(Cores) : '–'}</td>
            <td>{MemoryBytes > 0 ? bytesText(MemoryBytes) : '–'}</td>
          </tr>
        ))}
      </Table>
      {more}
    </>
  )
}

interface DiskTableProps {
  readonly disks: readonly DiskJson[]
  /** why the node has not answered */
  readonly reason: string | undefined
}

export function DiskTable({ disks, reason = 'its swarmd is too old' }: DiskTableProps): VNode {
  if (disks.length === 0) return <p class="empty">The node does not tell: {reason}.</p>
  return (
    <Table label="disks" columns={['Folder', 'Used', 'Free']}>
      {disks.map(({ Path, FreeBytes, SizeBytes }) => (
        <tr key={Path}>
          <th scope="row" class="mono">
            {Path}
          </th>
          <td>
            <Meter used={SizeBytes - FreeBytes} limit={SizeBytes} text={bytesText} />
          </td>
          <td>{bytesText(FreeBytes)}</td>
        </tr>
      ))}
    </Table>
  )
}
