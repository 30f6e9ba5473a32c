// One node: its problems, its tasks, which services reserve its resources, its disks and its network paths to other nodes.

import type { VNode } from 'preact'
import type { OverviewNode } from '../../api/observe/overview.ts'
import type { UsageJson } from '../../api/observe/usage.ts'
import type { WhyJson } from '../../api/why.ts'
import { apiPath } from '../client/get-json.ts'
import { useCluster } from '../client/use-cluster.ts'
import { useJson } from '../client/use-json.ts'
import { columnsOf } from '../model/board.ts'
import { brokenPathsOf, nodeCondition } from '../model/conditions.ts'
import { OVERVIEW_LINK } from '../model/place.ts'
import { NodeAction, TaskTiles } from '../overview/node-board.tsx'
import { Card } from '../parts/card.tsx'
import { Command } from '../parts/command.tsx'
import { PageHead } from '../parts/page-head.tsx'
import { ProblemList } from '../parts/problem-list.tsx'
import { USAGE_EVERY_MS } from '../parts/service-table.tsx'
import { WhenLoaded } from '../parts/when-loaded.tsx'
import { WhyCard } from '../service/why-card.tsx'
import { DiskTable, Reservations } from './machine-parts.tsx'

export function NodeView({ node }: { readonly node: OverviewNode }): VNode {
  const { snapshot, status } = useCluster()
  const { ID, Name, Role, Address } = node
  const problems = status.value?.Problems.filter((problem) => problem.Object.ID === ID) ?? []
  const paths = brokenPathsOf(ID, status.value?.Problems ?? [])
  const tiles = columnsOf(snapshot, '').find((column) => column.node?.ID === ID)?.tiles ?? []
  const changes = JSON.stringify([node, tiles.map(({ id }) => id), problems.map(({ Key }) => Key)])
  const usage = useJson<UsageJson>(apiPath`/swarmd/stats?by=node&node=${ID}`, USAGE_EVERY_MS, changes)
  const why = useJson<WhyJson>(apiPath`/swarmd/why?type=node&of=${ID}`, USAGE_EVERY_MS, changes)
  const machine = usage.value?.Machine
  return (
    <>
      <PageHead
        title={Name}
        parents={[{ name: 'Overview', link: OVERVIEW_LINK }]}
        condition={nodeCondition(node)}
        facts={[Role, Address && <code key="address">{Address}</code>]}
      >
        <NodeAction node={node} />
      </PageHead>
      {problems.length > 0 && (
        <Card title="Problems">
          <ProblemList problems={problems} />
        </Card>
      )}
      {why.value && <WhyCard why={why.value} />}
      <Card title="Tasks">
        {tiles.length > 0 ? (
          <div class="card-body node-tasks">
            <TaskTiles name={Name} tiles={tiles} isDense={false} />
          </div>
        ) : (
          <p class="empty">You can see no task on this node.</p>
        )}
      </Card>
      <Card title="Reservations">
        <WhenLoaded loaded={usage}>
          {({ Rows: [used] }) =>
            machine ? (
              <Reservations node={node} machine={machine} used={used} />
            ) : (
              <p class="empty">The leader is too old to tell.</p>
            )
          }
        </WhenLoaded>
      </Card>
      {machine && (
        <Card title="Disks">
          <DiskTable disks={machine.Disks} reason={usage.value?.Missing[0]?.Reason} />
        </Card>
      )}
      {snapshot.nodes.size > 1 && (
        <Card title="Paths" tools={<Command line="swarmctl network check" />}>
          {paths.length > 0 ? (
            <ProblemList problems={paths} />
          ) : (
            <p class="empty">No path of this node is reported as broken.</p>
          )}
        </Card>
      )}
    </>
  )
}
