// A used amount beside its limit.

import type { VNode } from 'preact'

interface MeterProps {
  readonly used: number
  /** the limit of the amount; with 0 there is no limit, and no bar is drawn */
  readonly limit: number
  readonly text: (amount: number) => string
}

const NEARLY_FULL = 0.9

export function Meter({ used, limit, text }: MeterProps): VNode {
  const share = limit > 0 ? Math.min(1, used / limit) : 0
  return (
    <span class="meter">
      <span>
        {text(used)}
        {limit > 0 && <span class="muted"> of {text(limit)}</span>}
      </span>
      {limit > 0 && (
        <span class={share >= NEARLY_FULL ? 'bar warning' : 'bar busy'}>
          <span style={{ width: `${share * 100}%` }} />
        </span>
      )}
    </span>
  )
}
