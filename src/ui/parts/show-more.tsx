// Long lists show only their first items, so that a large cluster renders as fast as a small one.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { countText } from '../../lib/text/count-text.ts'

/** @returns how many items to show, and the button for more; no button if all are shown */
export function useShowMore(total: number, first: number, noun: string): readonly [number, VNode | false] {
  const [most, setMost] = useState(first)
  const button = total > most && (
    <p class="more">
      <button type="button" onClick={() => setMost(most * 5)}>
        Show {countText(Math.min(total, most * 5) - most, `more ${noun}`)}
      </button>
    </p>
  )
  return [most, button]
}
