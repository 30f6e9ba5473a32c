// One service: its state and the reasons for it.

import type { VNode } from 'preact'
import type { OverviewService } from '../../api/observe/overview.ts'
import { PageHead } from '../parts/page-head.tsx'

export function ServiceView({ service }: { readonly service: OverviewService }): VNode {
  return <PageHead title={service.Name} />
}
