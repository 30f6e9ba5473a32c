// The first view: what is wrong, then where everything runs.

import type { VNode } from 'preact'
import type { OverviewService } from '../../api/observe/overview.ts'
import { downText, type HintJson, type StatusJson } from '../../api/observe/problems.ts'
import { countText } from '../../lib/text/count-text.ts'
import { DeployButton } from '../actions/action-button.tsx'
import { useCluster } from '../client/use-cluster.ts'
import { restingTexts } from '../model/texts.ts'
import { Card } from '../parts/card.tsx'
import { Icon } from '../parts/icon.tsx'
import { PageHead } from '../parts/page-head.tsx'
import { ProblemsCard } from '../parts/problem-list.tsx'
import { ServiceTable } from '../parts/service-table.tsx'
import { WhenLoaded } from '../parts/when-loaded.tsx'
import { NodeBoard } from './node-board.tsx'

export function Overview(): VNode {
  const { snapshot, status } = useCluster()
  const services = [...snapshot.services.values()]
  const count = status.error === undefined ? status.value?.Problems.length : undefined
  return (
    <>
      <PageHead title="Overview" facts={status.value ? totalsOf(status.value, services) : ['…']}>
        <DeployButton stack="" />
      </PageHead>
      <p class="unseen" role="status">
        {count !== undefined && countText(count, 'problem')}
      </p>
      <WhenLoaded loaded={status}>
        {({ Problems, Down, Services }) =>
          Problems.length > 0 ? (
            <ProblemsCard problems={Problems} />
          ) : (
            count === 0 && !Down && <NoProblem changing={Services.Total - Services.Whole} />
          )
        }
      </WhenLoaded>
      {count !== undefined && status.value?.Down && (
        <p class="notice busy">
          <Icon name="busy" />
          <span>
            <strong>{downText(status.value.Down)}</strong> This becomes a problem unless a replica serves soon.
          </span>
        </p>
      )}
      {status.value?.Hints?.map((hint) => (
        <Hint key={hint.Summary} {...hint} />
      ))}
      <NodeBoard />
      <Card title="Services">
        {services.length > 0 ? <ServiceTable services={services} /> : <p class="empty">No service is deployed yet.</p>}
      </Card>
    </>
  )
}

/** The notice that there are no problems. `changing` counts services whose missing replicas are still within their grace period. */
function NoProblem({ changing }: { readonly changing: number }): VNode {
  const tone = changing > 0 ? 'busy' : 'good'
  return (
    <p class={`notice ${tone}`}>
      <Icon name={tone} />
      <span>
        <strong>{changing > 0 ? 'No problem so far.' : 'Nothing is wrong.'}</strong>
        {changing > 0 && ` Tasks of ${countText(changing, 'service')} do not run yet.`}
      </span>
    </p>
  )
}

function Hint({ Summary, Advice, Command }: HintJson): VNode {
  return (
    <p class="notice idle">
      <Icon name="volume" />
      <span>
        <strong>{Summary}.</strong> {Advice} {Command && <code>{Command}</code>}
      </span>
    </p>
  )
}

function totalsOf({ Nodes, Services, Tasks }: StatusJson, services: readonly OverviewService[]): readonly string[] {
  return [
    `${Nodes.Ready} of ${countText(Nodes.Total, 'node')} ready`,
    `${Services.Whole} of ${countText(Services.Total, 'service')} with all replicas`,
    ...restingTexts(services),
    `${Tasks.Running} of ${countText(Tasks.Desired, 'task')} running`,
  ]
}
