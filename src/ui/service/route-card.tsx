// A service's routes with their errors; nothing if it has none.

import type { VNode } from 'preact'
import type { RouteJson } from '../../api/http/route-json.ts'
import type { OverviewService } from '../../api/observe/overview.ts'
import { useJson } from '../client/use-json.ts'
import { Card } from '../parts/card.tsx'
import { RouteTable } from '../stack/stack-tables.tsx'

const EVERY_MS = 10_000

export function RouteCard({ service: { ID, Stack, Version } }: { readonly service: OverviewService }): VNode | null {
  const { value = [] } = useJson<readonly RouteJson[]>('/swarmd/routes', EVERY_MS, Version)
  const routes = value.filter(({ ServiceID }) => ServiceID === ID)
  if (routes.length === 0) return null
  return (
    <Card title="Routes">
      <RouteTable routes={routes} stack={Stack} />
    </Card>
  )
}
