// Reports a store that is near or over one of its size limits.

import type { ProblemJson } from '../../api/observe/problems.ts'
import { bytesText } from '../../lib/text/bytes-text.ts'
import { objectBytes } from '../store/object-size.ts'
import { SIZE_LIMITS, type SizeLimit, usedBytes } from '../store/size-limits.ts'
import type { StoreView } from '../store/types.ts'
import { ofCluster } from './nodes.ts'
import { command } from './problem.ts'

const WARNING_SHARE = 0.75
/** The store counts as full at this fraction of a limit, because requests are refused before the limit is reached exactly. */
const FULL_SHARE = 0.99
const NAMED = 3

export function storeSizeProblems(view: StoreView, limits = SIZE_LIMITS): readonly ProblemJson[] {
  return limits.flatMap((limit) => {
    const { key, what, maxBytes, advice } = limit
    const used = usedBytes(view, limit)
    if (used < WARNING_SHARE * maxBytes) return []
    const isFull = used >= FULL_SHARE * maxBytes
    const largest = largestOf(view, limit)
    return {
      ...ofCluster(view, `size-of-${key}`),
      Kind: 'store-full',
      Severity: isFull ? 'critical' : 'warning',
      Summary: `${what} take ${bytesText(used)} of at most ${bytesText(maxBytes)}`,
      Cause: `new ones ${isFull ? 'are' : 'will be'} refused, so that backups work${largest && `; the largest are ${largest}`}`,
      Advice: advice,
      Command: key === 'payloads' ? command('config', 'ls') : command('service', 'ls'),
      Since: '',
    }
  })
}

/** The largest objects that the view shows. A service's size includes its tasks. */
function largestOf(view: StoreView, { kinds }: SizeLimit): string {
  const named = (['secret', 'config', 'service'] as const).filter((kind) => kinds.includes(kind))
  return named
    .flatMap((kind) => view.list(kind))
    .map((object) => ({
      name: `${object.kind} ${object.spec.Name}`,
      bytes: view.tasksOfService(object.id).reduce((sum, task) => sum + objectBytes(task), objectBytes(object)),
    }))
    .sort((a, b) => b.bytes - a.bytes)
    .slice(0, NAMED)
    .map(({ name, bytes }) => `${name} (${bytesText(bytes)})`)
    .join(', ')
}
