// One stack: how its parts are connected, its releases, jobs, routes and volumes.

import type { VNode } from 'preact'
import type { JobJson } from '../../api/cron/json.ts'
import type { RouteJson } from '../../api/http/route-json.ts'
import type { OverviewService } from '../../api/observe/overview.ts'
import type { ReleaseJson } from '../../api/releases/json.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../api/volumes/json.ts'
import { countText } from '../../lib/text/count-text.ts'
import { DeployButton } from '../actions/action-button.tsx'
import { useCluster } from '../client/use-cluster.ts'
import { apiPath, type Loaded, useJson } from '../client/use-json.ts'
import { OVERVIEW_LINK } from '../model/place.ts'
import { usesVolume } from '../model/stack-graph.ts'
import { restingTexts } from '../model/texts.ts'
import { Card } from '../parts/card.tsx'
import { PageHead } from '../parts/page-head.tsx'
import { ProblemsCard } from '../parts/problem-list.tsx'
import { ServiceTable } from '../parts/service-table.tsx'
import { WhenLoaded } from '../parts/when-loaded.tsx'
import { Graph } from './graph.tsx'
import { ReleaseList, releaseCondition } from './release-list.tsx'
import { JobTable, RouteTable, VolumeTable } from './stack-tables.tsx'

interface StackViewProps {
  readonly stack: string
  readonly services: readonly OverviewService[]
}

const EVERY_MS = 5_000

export function StackView({ stack, services }: StackViewProps): VNode {
  const { snapshot, status } = useCluster()
  const problems = status.value?.Problems.filter(({ Stack }) => Stack === stack) ?? []
  const isOurs = (id: string): boolean => snapshot.services.get(id)?.Stack === stack
  const versions = services.map(({ Version, Running }) => `${Version} ${Running}`).join()
  const releases = useJson<readonly ReleaseJson[]>(apiPath`/swarmd/stacks/${stack}/releases`, EVERY_MS, versions)
  const jobs = useList<JobJson>('/swarmd/jobs', versions, ({ ID }) => isOurs(ID))
  const routes = useList<RouteJson>('/swarmd/routes', versions, ({ ServiceID }) => isOurs(ServiceID))
  const volumes = useList<VolumeJson>(
    '/swarmd/volumes',
    undefined,
    (volume) => volume.Labels[STACK_LABEL] === stack || services.some((service) => usesVolume(service, volume)),
  )
  const newest = releases.value?.at(-1)
  const tasks = services.reduce((sum, { Running }) => sum + Running, 0)
  const release = newest && releaseCondition(newest)
  return (
    <>
      <PageHead
        title={stack}
        parents={[{ name: 'Overview', link: OVERVIEW_LINK }]}
        condition={release && { ...release, word: `release ${newest.Number} ${release.word}` }}
        facts={[
          countText(services.length, 'service'),
          ...restingTexts(services),
          `${countText(tasks, 'task')} running`,
        ]}
      >
        <DeployButton stack={stack} />
      </PageHead>
      <ProblemsCard problems={problems} />
      <Card title="Connections">
        <Graph stack={stack} services={services} routes={routes.value ?? []} volumes={volumes.value ?? []} />
      </Card>
      <Card title="Services">
        <ServiceTable services={services} stack={stack} />
      </Card>
      <Card title="Releases">
        <WhenLoaded loaded={releases}>{(list) => <ReleaseList releases={list} />}</WhenLoaded>
      </Card>
      <ListCard title="Jobs" loaded={jobs} show={(list) => <JobTable jobs={list} stack={stack} />} />
      <ListCard title="Routes" loaded={routes} show={(list) => <RouteTable routes={list} stack={stack} />} />
      <ListCard title="Volumes" loaded={volumes} show={(list) => <VolumeTable volumes={list} stack={stack} />} />
    </>
  )
}

function useList<T>(path: string, trigger: unknown, isWanted: (item: T) => boolean): Loaded<readonly T[]> {
  const { value, error } = useJson<readonly T[]>(path, EVERY_MS, trigger)
  return { value: value?.filter(isWanted), error }
}

interface ListCardProps<T> {
  readonly title: string
  readonly loaded: Loaded<readonly T[]>
  readonly show: (list: readonly T[]) => VNode
}

function ListCard<T>({ title, loaded, show }: ListCardProps<T>): VNode | null {
  if (!loaded.value?.length && loaded.error === undefined) return null
  return (
    <Card title={title}>
      <WhenLoaded loaded={loaded}>{(list) => list.length > 0 && show(list)}</WhenLoaded>
    </Card>
  )
}
