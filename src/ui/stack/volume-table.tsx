// A stack's volumes: where the data is, and how old its copies are.

import type { VNode } from 'preact'
import type { VolumeJson } from '../../api/volumes/json.ts'
import type { Tone } from '../model/conditions.ts'
import { shortName } from '../model/snapshot.ts'
import { bytesText } from '../model/texts.ts'
import { Ago } from '../parts/ago.tsx'
import { Badge } from '../parts/badge.tsx'
import { useShowMore } from '../parts/show-more.tsx'
import { Table } from '../parts/table.tsx'

const TONES: Readonly<Record<VolumeJson['State'], Tone>> = {
  'in use': 'good',
  idle: 'idle',
  unused: 'idle',
  kept: 'idle',
  moving: 'busy',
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
