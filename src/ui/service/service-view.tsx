// One service: its state and the reasons for it, its tasks, usage, log and history.

import type { VNode } from 'preact'
import { useMemo } from 'preact/hooks'
import type { OverviewService } from '../../api/observe/overview.ts'
import type { WhyJson } from '../../api/observe/why.ts'
import type { ServiceJson, TaskJson } from '../../api/responses/docker-json.ts'
import { ActionButton } from '../actions/action-button.tsx'
import { useCluster, useMay } from '../client/use-cluster.ts'
import { apiPath, useJson } from '../client/use-json.ts'
import { startOf } from '../model/action-subject.ts'
import { serviceCondition } from '../model/conditions.ts'
import { linkTo, OVERVIEW_LINK } from '../model/place.ts'
import { slotsOf, taskListPauseMs } from '../model/slots.ts'
import { imageText, jobText, replicasText } from '../model/texts.ts'
import { Card } from '../parts/card.tsx'
import { PageHead } from '../parts/page-head.tsx'
import { ProblemsCard } from '../parts/problem-list.tsx'
import { WhenLoaded } from '../parts/when-loaded.tsx'
import { ChangeCard } from './change-card.tsx'
import { LogCard } from './log-card.tsx'
import { RouteCard } from './route-card.tsx'
import { RunCard } from './run-card.tsx'
import { SpecCard } from './spec-card.tsx'
import { TaskTable } from './task-table.tsx'
import { UpdateCard } from './update-card.tsx'
import { UsageCard } from './usage-card.tsx'
import { HistoryCard, WhyCard } from './why-card.tsx'

/**
 * The polling interval. Each change of the live snapshot triggers a read anyway, so polling only finds what the snapshot lacks, such as a
 * failing health check.
 */
const EVERY_MS = 10_000

export function ServiceView({ service }: { readonly service: OverviewService }): VNode {
  const { snapshot, status } = useCluster()
  const { ID, Name, Stack, Mode, Image, Ports, Desired, Version, External } = service
  const problems = status.value?.Problems.filter((problem) => problem.Object.ID === ID) ?? []
  const current = [...snapshot.tasks.values()].filter(({ ServiceID }) => ServiceID === ID)
  const changes = JSON.stringify([service, current])
  const pauseMs = taskListPauseMs(current.length)
  const details = useJson<ServiceJson>(apiPath`/services/${ID}`, EVERY_MS, Version).value
  const filters = JSON.stringify({ service: { [ID]: true } })
  const tasks = useJson<readonly TaskJson[]>(apiPath`/tasks?filters=${filters}`, EVERY_MS, changes, pauseMs)
  const why = useJson<WhyJson>(apiPath`/swarmd/why?type=service&of=${ID}&limit=100`, EVERY_MS, changes, pauseMs)
  const slots = useMemo(() => slotsOf(tasks.value ?? [], snapshot), [tasks.value, snapshot.nodes])
  const start = startOf(service)
  const mayReadLogs = useMay('logs')
  const isAdmin = useMay('administer')
  return (
    <>
      <PageHead
        title={Name}
        parents={[
          { name: 'Overview', link: OVERVIEW_LINK },
          ...(Stack ? [{ name: Stack, link: linkTo('stack', Stack) }] : []),
        ]}
        condition={serviceCondition(service, problems)}
        facts={[
          Mode === 'job' ? jobText(service) : External ? `stands for ${External}` : replicasText(service, 'replica'),
          Mode === 'global' && 'global',
          <code key="image" title={Image}>
            {imageText(Image)}
          </code>,
          Ports.length > 0 && <code>{Ports.join(', ')}</code>,
        ]}
      >
        {start && <ActionButton action={start} />}
        {Mode === 'replicated' && !External && !start && (
          <ActionButton action={{ kind: 'scale', service: Name, replicas: Desired }} />
        )}
        {!External && !start && (
          <ActionButton action={{ kind: Mode === 'job' ? 'run-job' : 'restart', service: Name }} />
        )}
        {details?.PreviousSpec && <ActionButton action={{ kind: 'roll-back', service: Name }} />}
      </PageHead>
      <ProblemsCard problems={problems} />
      {why.value && <WhyCard why={why.value} />}
      {details && <UpdateCard service={service} details={details} slots={slots} />}
      {Mode === 'job' && <RunCard id={ID} changes={changes} />}
      <Card title="Tasks">
        <WhenLoaded loaded={tasks}>{() => <TaskTable service={service} slots={slots} />}</WhenLoaded>
      </Card>
      <RouteCard service={service} />
      <UsageCard service={service} />
      {mayReadLogs ? (
        <LogCard service={service} slots={slots} />
      ) : (
        <Card title="Log">
          <p class="empty">You may not read logs. An admin can give you that right.</p>
        </Card>
      )}
      {details && <SpecCard spec={details.Spec} />}
      <HistoryCard why={why} stack={Stack} />
      {isAdmin && <ChangeCard service={service} />}
    </>
  )
}
