// One plot over time. Its legend has the current values, or those below the pointer.

import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import UPlot from 'uplot'
import { clock } from '../client/clock.ts'
import { axisOf, type Chart, captionOf, chartText } from '../model/charts.ts'
import { momentText } from '../model/texts.ts'

const HEIGHT = 150
const TICK_MINUTES = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720]
const HOUR_AND_MINUTE = new Intl.DateTimeFormat('en', { timeStyle: 'short', hourCycle: 'h23' })

export function Plot({ chart }: { readonly chart: Chart }): VNode {
  const { title, timesMs, curves, bounds, text } = chart
  const area = useRef<HTMLDivElement>(null)
  const [pointed, setPointed] = useState<number>()
  useLayoutEffect(() => draw(area.current!, chart, setPointed), [chart])
  return (
    <div class="plot">
      <div class="spread">
        <h3>{title}</h3>
        <span class="muted">
          {pointed === undefined ? captionOf(chart) : momentText(timesMs[pointed] ?? Number.NaN, clock.wallMs())}
        </span>
      </div>
      <ul class="legend">
        {curves.map(({ name, now, values }) => {
          const value = pointed === undefined ? now : values[pointed]
          return (
            <li key={name} class={name}>
              <strong>{typeof value === 'number' ? text(value) : '–'}</strong> {name}
              {pointed === undefined && ' now'}
            </li>
          )
        })}
        {bounds.map(({ name, amount }) => (
          <li key={name} class={name}>
            {text(amount)} {name}
          </li>
        ))}
      </ul>
      <div ref={area} role="img" aria-label={chartText(chart)} style={{ height: `${HEIGHT}px` }} />
    </div>
  )
}

/** @returns the function that removes the plot */
function draw(area: HTMLElement, chart: Chart, onPoint: (index: number | undefined) => void): () => void {
  const { timesMs, curves, bounds, text } = chart
  const ticks = axisOf(chart)
  const colour = (value: string) => (): string => resolved(area, value)
  const axis = {
    stroke: colour('var(--muted)'),
    font: `11px ${getComputedStyle(area).fontFamily}`,
    ticks: { show: false },
  }
  const options: UPlot.Options = {
    width: area.clientWidth,
    height: HEIGHT,
    ms: 1,
    padding: [8, 20, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { show: false }, sync: { key: 'usage' } },
    scales: { y: { range: [0, ticks.at(-1)!] } },
    axes: [
      {
        ...axis,
        size: 24,
        space: 56,
        incrs: TICK_MINUTES.map((minutes) => minutes * 60_000),
        grid: { show: false },
        values: (_, times) => times.map((timeMs) => HOUR_AND_MINUTE.format(timeMs)),
      },
      {
        ...axis,
        size: 12 + 6.5 * Math.max(...ticks.map((tick) => text(tick).length)),
        grid: { stroke: colour('var(--line)'), width: 1 },
        splits: [...ticks],
        values: ticks.map(text),
      },
    ],
    series: [
      {},
      ...curves.map(({ name }) => ({
        stroke: colour(`var(--${name})`),
        fill: colour(`color-mix(in srgb, var(--${name}) 12%, transparent)`),
        width: 1.5,
        points: { show: true, size: 4, filter: lonePoints },
      })),
      ...bounds.map(({ name }) => ({ stroke: colour(`var(--${name})`), dash: [4, 4], points: { show: false } })),
    ],
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? undefined)] },
  }
  const lines = [...curves.map(({ values }) => [...values]), ...bounds.map(({ amount }) => timesMs.map(() => amount))]
  const plot = new UPlot(options, [[...timesMs], ...lines], area)
  const resizes = new ResizeObserver(() => plot.setSize({ width: area.clientWidth, height: HEIGHT }))
  resizes.observe(area)
  const repaint = (): void => plot.redraw(false)
  const system = matchMedia('(prefers-color-scheme: dark)')
  system.addEventListener('change', repaint)
  const choices = new MutationObserver(repaint)
  choices.observe(document.documentElement, { attributeFilter: ['style'] })
  return () => {
    resizes.disconnect()
    choices.disconnect()
    system.removeEventListener('change', repaint)
    plot.destroy()
  }
}

/** Finds the samples without a neighbour, which must be drawn as points because they make no line. */
function lonePoints({ data }: UPlot, series: number): number[] {
  const values = [...data[series]!]
  const isSet = (at: number): boolean => typeof values[at] === 'number'
  return [...values.keys()].filter((at) => isSet(at) && !isSet(at - 1) && !isSet(at + 1))
}

/** A canvas supports neither CSS variables nor the colour scheme, so the element resolves the colour. */
function resolved(element: HTMLElement, colour: string): string {
  element.style.color = colour
  return getComputedStyle(element).color
}
