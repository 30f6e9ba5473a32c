// The reasons for the state of a service or a node, as `swarmctl why` shows them.

import type { VNode } from 'preact'
import type { WhyJson, WhyPlacementJson } from '../../api/observe/why.ts'
import { countText } from '../../lib/text/count-text.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { clock } from '../client/clock.ts'
import { useCluster } from '../client/use-cluster.ts'
import type { Loaded } from '../client/use-json.ts'
import { shortName } from '../model/snapshot.ts'
import { readable, withNodeNames } from '../model/texts.ts'
import { Ago } from '../parts/ago.tsx'
import { Badge } from '../parts/badge.tsx'
import { Card } from '../parts/card.tsx'
import { Command } from '../parts/command.tsx'
import { Table, useShowMore } from '../parts/table.tsx'
import { WhenLoaded } from '../parts/when-loaded.tsx'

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

/** What users and the managers have done with a service, the newest first. */
export function HistoryCard({ why, stack }: { readonly why: Loaded<WhyJson>; readonly stack: string }): VNode {
  const { snapshot } = useCluster()
  const [most, more] = useShowMore(why.value?.History.length ?? 0, 6, 'event')
  const command = why.value && (
    <Command line={shellText(['swarmctl', 'why', '--type', 'service', '-n', '100', why.value.Name])} />
  )
  return (
    <Card title="History" tools={command}>
      <WhenLoaded loaded={why}>
        {({ History }) => (
          <Table label="events" columns={['When', 'By', 'Task', 'What']}>
            {History.toReversed()
              .slice(0, most)
              .map(({ Time, By, Task, What }, index) => (
                <tr key={index}>
                  <td class="muted">
                    <Ago time={Time} />
                  </td>
                  <td>{By}</td>
                  <td>{shortName(Task, stack)}</td>
                  <td class="prose">{readable(withNodeNames(What, snapshot), clock.wallMs())}</td>
                </tr>
              ))}
          </Table>
        )}
      </WhenLoaded>
      {more}
    </Card>
  )
}
