// Shows a time relative to now, and keeps the text up to date.

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { parseTime } from '../../lib/time/clock.ts'
import { clock } from '../client/clock.ts'
import { spanText } from '../model/texts.ts'

/** @param time RFC 3339 */
export function Ago({ time }: { readonly time: string }): VNode | null {
  const [, setTicks] = useState(0)
  const atMs = parseTime(time)
  const agoMs = clock.wallMs() - atMs
  useEffect(() => {
    const timer = clock.setTimer(Math.abs(agoMs) < 90_000 ? 1_000 : 20_000, () => setTicks((ticks) => ticks + 1))
    return () => timer.cancel()
  })
  if (Number.isNaN(atMs)) return null
  // The clocks of the cluster and of the browser may differ a little.
  const text = Math.abs(agoMs) < 2_000 ? 'just now' : agoMs > 0 ? `${spanText(agoMs)} ago` : `in ${spanText(agoMs)}`
  return (
    <time dateTime={new Date(atMs).toISOString()} title={new Date(atMs).toLocaleString()}>
      {text}
    </time>
  )
}
