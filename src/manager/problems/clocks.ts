// Nodes whose clocks differ from those of most others. The leader's clock may be the wrong one.

import type { Node } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { BACKDATE_MS } from '../../lib/net/x509-node.ts'
import { countText } from '../../lib/text/count-text.ts'
import { CLOCKS_DIFFER_MS } from '../../lib/time/steady-time.ts'
import type { StoreView } from '../store/types.ts'
import { nodeName } from '../volumes/volume-texts.ts'
import { ofNode } from './problem.ts'

const UNITS: readonly (readonly [name: string, ms: number])[] = [
  ['year', 365.25 * 86_400_000],
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
]

export function clockProblems(view: StoreView): readonly ProblemJson[] {
  const nodes = view
    .list('node')
    .filter(({ status, clockAheadMs }) => status.state === 'ready' || clockAheadMs !== undefined)
  if (nodes.every(({ clockAheadMs }) => clockAheadMs === undefined)) return []
  const usual = usualNode(nodes)
  return nodes.flatMap((node) => {
    const byMs = aheadMs(node) - aheadMs(usual)
    if (Math.abs(byMs) <= CLOCKS_DIFFER_MS) return []
    const endsConnections = Math.abs(byMs) >= BACKDATE_MS
    return ofNode(node, 'clock', {
      Kind: 'clock',
      Severity: endsConnections ? 'critical' : 'warning',
      Summary: `the clock of node ${nodeName(view, node.id)} is ${spanText(Math.abs(byMs))} ${byMs > 0 ? 'ahead of' : 'behind'} that of node ${nodeName(view, usual.id)}`,
      Cause: endsConnections ? "nodes may refuse each other's certificates" : '',
      Advice:
        'Compare `date -u` on both, and synchronize the wrong clock, for example with `timedatectl set-ntp true`.',
      Command: '',
      Since: '',
    })
  })
}

/** The node with the median clock. Of two in the middle, the one whose clock is closer to the leader's. */
function usualNode(nodes: readonly Node[]): Node {
  const sorted = nodes.toSorted((a, b) => aheadMs(a) - aheadMs(b))
  const [low, high] = [sorted[Math.floor((sorted.length - 1) / 2)]!, sorted[Math.floor(sorted.length / 2)]!]
  return Math.abs(aheadMs(low)) <= Math.abs(aheadMs(high)) ? low : high
}

function aheadMs({ clockAheadMs = 0 }: Node): number {
  return clockAheadMs
}

function spanText(spanMs: number): string {
  const [name, unitMs] = UNITS.find(([, ms]) => spanMs >= 1.5 * ms) ?? ['second', 1_000]
  return countText(Math.round(spanMs / unitMs), name)
}
