// The lines of a log. Only the visible ones are in the document. While the user has scrolled up, the lines do not move.

import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { countText } from '../../lib/text/count-text.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { clock } from '../client/clock.ts'
import type { LogBuffer } from '../model/log-buffer.ts'
import type { LogLine } from '../model/log-reader.ts'
import { linePieces } from '../model/log-text.ts'
import { momentText, shortId } from '../model/texts.ts'

interface LogLinesProps {
  readonly buffer: LogBuffer | undefined
  /** returns the name of the line's task */
  readonly taskNameOf: (line: LogLine) => string
  readonly search: string
  readonly emptyText: string
}

/** The lines that are shown while the user has scrolled up. They are a copy, because new lines would soon push them out of the buffer. */
interface Paused {
  readonly buffer: LogBuffer
  readonly lines: readonly LogLine[]
  readonly dropped: number
}

const ROW_PX = 20
const VISIBLE_ROWS = 22
/** The number of extra rows that are rendered above and below the visible ones, so that fast scrolling shows no gap. */
const SPARE_ROWS = 30
const UPWARD_KEYS: ReadonlySet<string> = new Set(['Home', 'PageUp', 'ArrowUp'])

export function LogLines({ buffer, taskNameOf, search, emptyText }: LogLinesProps): VNode {
  const scroller = useRef<HTMLDivElement>(null)
  const [paused, setPaused] = useState<Paused>()
  const [topRow, setTopRow] = useState(0)
  /** the last known scroll position */
  const placedPx = useRef(0)
  const rowToKeep = useRef<number | undefined>(undefined)
  const lines = paused?.lines ?? buffer?.lines ?? []
  useLayoutEffect(() => {
    const element = scroller.current!
    if (paused && buffer && paused.buffer !== buffer) {
      const { timestamp, taskId } = paused.lines[topRow] ?? {}
      rowToKeep.current = Math.max(
        0,
        buffer.lines.findIndex((line) => line.timestamp === timestamp && line.taskId === taskId),
      )
      setTopRow(rowToKeep.current)
      return setPaused(pausedView(buffer))
    }
    if (rowToKeep.current !== undefined) element.scrollTop = rowToKeep.current * ROW_PX
    rowToKeep.current = undefined
    // A scroll event arrives one frame late, so the position is checked here too: a render before the event must not undo the scroll.
    if (paused || hasLeftTheEnd(element, placedPx.current)) return
    if (!isAtTheEnd(element)) element.scrollTop = element.scrollHeight
    placedPx.current = element.scrollTop
  })
  const follow = (): void => {
    placedPx.current = 0
    setPaused(undefined)
  }
  // The key or wheel event itself stops the automatic scrolling to the end. Browsers animate the user's scrolling, and a new line would
  // cancel that animation.
  const pause = (): void => {
    const { scrollTop, scrollHeight, clientHeight } = scroller.current!
    if (paused || !buffer || scrollHeight <= clientHeight) return
    setTopRow(Math.floor(scrollTop / ROW_PX))
    setPaused(pausedView(buffer))
  }
  const onScroll = (): void => {
    const element = scroller.current!
    setTopRow(Math.floor(element.scrollTop / ROW_PX))
    if (paused && isAtTheEnd(element) && element.scrollTop > placedPx.current) follow()
    else if (paused) placedPx.current = element.scrollTop
    else if (hasLeftTheEnd(element, placedPx.current)) pause()
  }
  const first = Math.max(0, (paused ? topRow : lines.length - VISIBLE_ROWS) - SPARE_ROWS)
  const rows = lines.slice(first, first + VISIBLE_ROWS + 2 * SPARE_ROWS)
  const offset = first + ((paused ?? buffer)?.dropped ?? 0)
  const unseen = paused && buffer ? buffer.dropped + buffer.lines.length - paused.dropped - paused.lines.length : 0
  const nameWidth = Math.max(0, ...rows.map((line) => taskNameOf(line).length))
  return (
    <div class="log">
      <div
        ref={scroller}
        role="log"
        aria-label="Lines of the log"
        aria-live="off"
        // biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard can scroll only what takes the focus
        tabIndex={0}
        style={{ maxHeight: pixels(VISIBLE_ROWS) }}
        onScroll={onScroll}
        onKeyDown={({ key }) => UPWARD_KEYS.has(key) && pause()}
        onWheel={({ deltaX, deltaY }) => -deltaY > Math.abs(deltaX) && pause()}
      >
        <div style={{ height: pixels(lines.length), paddingTop: pixels(first), lineHeight: pixels(1) }}>
          {rows.map((line, index) => (
            <Row key={offset + index} line={line} name={taskNameOf(line).padEnd(nameWidth)} search={search} />
          ))}
        </div>
        {lines.length === 0 && <p class="empty">{emptyText}</p>}
      </div>
      {paused && (
        <button
          type="button"
          class="primary"
          onClick={() => {
            follow()
            scroller.current?.focus()
          }}
        >
          Follow{unseen > 0 && ` (${countText(unseen, 'new line')})`}
        </button>
      )}
    </div>
  )
}

function Row({
  line,
  name,
  search,
}: {
  readonly line: LogLine
  readonly name: string
  readonly search: string
}): VNode {
  const { timestamp, taskId, kind, text, isCut } = line
  return (
    <p class={kind} style={{ height: pixels(1) }}>
      <span class="muted" title={timestamp}>
        {momentText(parseTime(timestamp), clock.wallMs())}
      </span>{' '}
      <span class="source">
        {name} <span class="muted">{shortId(taskId)}</span>
      </span>{' '}
      {kind === 'stderr' && <span class="stream">stderr </span>}
      {linePieces(text, search).map((piece, index) => (index % 2 === 1 ? <mark key={index}>{piece}</mark> : piece))}
      {isCut && <span class="muted"> … (the command below prints the whole line)</span>}
    </p>
  )
}

function pixels(rows: number): string {
  return `${rows * ROW_PX}px`
}

function pausedView(buffer: LogBuffer): Paused {
  return { buffer, lines: [...buffer.lines], dropped: buffer.dropped }
}

function isAtTheEnd({ scrollTop, scrollHeight, clientHeight }: Element): boolean {
  return scrollHeight - scrollTop - clientHeight < 2
}

/**
 * Whether the user has scrolled up. A lower scroll position alone does not show that: the position also falls when old lines are dropped,
 * but then the view stays at the end.
 */
function hasLeftTheEnd(element: Element, placedPx: number): boolean {
  return element.scrollTop < placedPx && !isAtTheEnd(element)
}
