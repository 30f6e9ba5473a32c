// A service of the overview, for tests of the page's model.

import type { OverviewService } from '../../../src/api/observe/overview.ts'

export function overviewService(Name: string, more: Partial<OverviewService> = {}): OverviewService {
  return {
    ...{ ID: Name, Name, Stack: 'shop', Mode: 'replicated', Image: 'nginx', Running: 1, Desired: 1 },
    ...{ Update: '', Version: 1, Networks: [], Ports: [], ...more },
  }
}
