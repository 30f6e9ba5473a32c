// The plots of a service's CPU, memory and traffic.

import type { VNode } from 'preact'
import { useMemo, useRef, useState } from 'preact/hooks'
import type { OverviewService } from '../../api/observe/overview.ts'
import type { UsageJson } from '../../api/observe/usage.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { apiPath, useJson } from '../client/use-json.ts'
import { chartsOf } from '../model/charts.ts'
import { Card } from '../parts/card.tsx'
import { Command } from '../parts/command.tsx'
import { Icon } from '../parts/icon.tsx'
import { WhenLoaded } from '../parts/when-loaded.tsx'
import { Plot } from './plot.tsx'

const SPANS_IN_HOURS = [1, 6, 24]
/** The interval at which the usage is fetched. The nodes take a sample equally often. */
const EVERY_MS = 15_000

export function UsageCard({ service: { ID, Name } }: { readonly service: OverviewService }): VNode {
  const [hours, setHours] = useState(1)
  const { value, error } = useJson<UsageJson>(apiPath`/swarmd/stats?by=service&service=${ID}&since=${hours}h`, EVERY_MS)
  // When the user selects another time span, the old plots stay until the new data arrives, so that the page does not jump.
  const shown = useRef(value)
  shown.current = value ?? shown.current
  const tools = (
    <>
      <Command line={shellText(['swarmctl', 'stats', '--since', `${hours}h`, Name])} />
      <fieldset class="segments" aria-label="Time span">
        {SPANS_IN_HOURS.map((span) => (
          <button key={span} type="button" class="small" aria-pressed={span === hours} onClick={() => setHours(span)}>
            {span} h
          </button>
        ))}
      </fieldset>
    </>
  )
  return (
    <Card title="Usage" tools={tools}>
      <WhenLoaded loaded={{ value: shown.current, error }}>{(usage) => <Plots usage={usage} />}</WhenLoaded>
    </Card>
  )
}

function Plots({ usage: { Rows, Missing } }: { readonly usage: UsageJson }): VNode {
  const [row] = Rows
  const charts = useMemo(() => (row?.Series ? chartsOf(row, row.Series) : []), [row])
  return (
    <>
      {Missing.length > 0 && (
        <p class="notice warning">
          <Icon name="warning" />
          <span>
            The plots lack these nodes: {Missing.map(({ Node, Reason }) => `${Node} (${Reason})`).join(', ')}.
          </span>
        </p>
      )}
      {charts.length === 0 && <p class="empty">The nodes have no sample of this service in this time span.</p>}
      <div class="plots">
        {charts.map((chart) => (
          <Plot key={chart.title} chart={chart} />
        ))}
      </div>
    </>
  )
}
