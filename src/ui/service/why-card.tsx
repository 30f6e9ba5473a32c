// The reasons for the state of a service or a node, as `swarmctl why` shows them.

import type { VNode } from 'preact'
import type { WhyJson, WhyPlacementJson } from '../../api/why.ts'
import { countText } from '../../lib/text/count-text.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { clock } from '../client/clock.ts'
import { readable } from '../model/readable.ts'
import { Ago } from '../parts/ago.tsx'
import { Badge } from '../parts/badge.tsx'
import { Card } from '../parts/card.tsx'
import { Command } from '../parts/command.tsx'
import { useShowMore } from '../parts/show-more.tsx'
import { Table } from '../parts/table.tsx'

export function WhyCard({
  why: { Kind, Name, Now, Because, Waits, Placement },
}: {
  readonly why: WhyJson
}): VNode | null {
  if (Because.length === 0 && Waits.length === 0 && !Placement) return null
  return (
    <Card title="Why" tools={<Command line={shellText(['swarmctl', 'why', '--type', Kind, Name])} />}>
      <div class="card-body">
        <p class="sentence">
          <strong>{readable(Now, clock.wallMs())}</strong>
        </p>
        <ul class="reasons">
          {Because.map((reason) => (
            <li key={reason}>{readable(reason, clock.wallMs())}</li>
          ))}
          {Waits.map(({ For, Until }) => (
            <li key={For}>
              waits for {readable(For, clock.wallMs())}{' '}
              <span class="muted">
                (ends <Ago time={Until} />)
              </span>
            </li>
          ))}
        </ul>
      </div>
      {Placement && Placement.Nodes > 0 && <Candidates {...Placement} />}
    </Card>
  )
}

function Candidates({ Candidates: nodes, Nodes }: WhyPlacementJson): VNode {
  const [most, more] = useShowMore(nodes.length, 5, 'node')
  return (
    <div class="divided">
      <Table
        label="nodes that the scheduler has considered"
        columns={['Node', 'Result', 'Reason', 'Tasks of the service']}
      >
        {nodes.slice(0, most).map(({ ID, Hostname, Reason, Detail, ServiceTasks, Tasks }) => (
          <tr key={ID}>
            <th scope="row">{Hostname || ID}</th>
            <td>{Reason === '' ? <Badge word="fits" tone="good" /> : <Badge word="refused" tone="warning" />}</td>
            <td class="prose">{[Reason, Detail].filter(Boolean).join(': ')}</td>
            <td>
              {ServiceTasks} <span class="muted">of {Tasks}</span>
            </td>
          </tr>
        ))}
      </Table>
      {more || (Nodes > nodes.length && <p class="empty">And {countText(Nodes - nodes.length, 'more node')}.</p>)}
    </div>
  )
}
