// What users and the managers have done with a service, the newest first.

import type { VNode } from 'preact'
import type { WhyJson } from '../../api/why.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { clock } from '../client/clock.ts'
import { useCluster } from '../client/use-cluster.ts'
import type { Loaded } from '../client/use-json.ts'
import { readable, withNodeNames } from '../model/readable.ts'
import { shortName } from '../model/snapshot.ts'
import { Ago } from '../parts/ago.tsx'
import { Card } from '../parts/card.tsx'
import { Command } from '../parts/command.tsx'
import { useShowMore } from '../parts/show-more.tsx'
import { Table } from '../parts/table.tsx'
import { WhenLoaded } from '../parts/when-loaded.tsx'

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
