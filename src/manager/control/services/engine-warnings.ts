// Warns if a service uses a setting that older Docker Engines on some nodes ignore.

import type { Node } from '../../../api/objects.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import type { StoreView } from '../../store/types.ts'
import { nodeMeetsExpressions } from '../../tasks/constraint.ts'

const START_INTERVAL_SINCE = 25
const MAX_NAMES = 3

export function engineWarnings(view: StoreView, { Name, TaskTemplate: task }: ServiceSpec): readonly string[] {
  const { StartInterval, Test } = task?.ContainerSpec?.Healthcheck ?? {}
  if (!StartInterval || Test?.[0] === 'NONE') return []
  const names = view
    .list('node')
    .filter(
      (node) => isOlderThan(node, START_INTERVAL_SINCE) && nodeMeetsExpressions(node, task?.Placement?.Constraints),
    )
    .map(({ id, description }) => description.Hostname || id)
    .sort(compareText)
  if (names.length === 0) return []
  return [
    `start_interval (--health-start-interval) of ${Name} needs Docker Engine ${START_INTERVAL_SINCE}, so it has no effect on ${someOf(names, MAX_NAMES)}: the first health check there comes after a whole interval`,
  ]
}

/** false for a version without a number, such as "dev" */
function isOlderThan({ description }: Node, major: number): boolean {
  return Number.parseInt(description.Engine?.EngineVersion ?? '', 10) < major
}
