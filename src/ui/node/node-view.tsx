// One node: its problems, its tasks, which services reserve its resources, its disks and its network paths to other nodes.

import type { VNode } from 'preact'
import type { OverviewNode } from '../../api/observe/overview.ts'
import type { DiskJson, MachineJson, UsageJson, UsageValues } from '../../api/observe/usage.ts'
import type { WhyJson } from '../../api/observe/why.ts'
import { bytesText } from '../../lib/text/bytes-text.ts'
import { useCluster } from '../client/use-cluster.ts'
import { apiPath, useJson } from '../client/use-json.ts'
import { columnsOf } from '../model/board.ts'
import { brokenPathsOf, nodeCondition } from '../model/conditions.ts'
import { linkTo, OVERVIEW_LINK } from '../model/place.ts'
import { coresText } from '../model/texts.ts'
import { NodeAction, TaskTiles } from '../overview/node-board.tsx'
import { Card } from '../parts/card.tsx'
import { Command } from '../parts/command.tsx'
import { Meter } from '../parts/meter.tsx'
import { PageHead } from '../parts/page-head.tsx'
import { ProblemList, ProblemsCard } from '../parts/problem-list.tsx'
import { USAGE_EVERY_MS } from '../parts/service-table.tsx'
import { Table, useShowMore } from '../parts/table.tsx'
import { WhenLoaded } from '../parts/when-loaded.tsx'
import { WhyCard } from '../service/why-card.tsx'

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
      <ProblemsCard problems={problems} />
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
          {({ Rows: [used] }) => machine && <Reservations node={node} machine={machine} used={used} />}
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

interface ReservationsProps {
  readonly node: OverviewNode
  readonly machine: MachineJson
  /** the resources in use on the node; undefined if the node does not answer */
  readonly used: UsageValues | undefined
}

function Reservations({ node, machine: { Reserved, ReservedBy }, used }: ReservationsProps): VNode {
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

function DiskTable({ disks, reason = 'it reports no disks' }: DiskTableProps): VNode {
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
