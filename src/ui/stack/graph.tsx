// Draws a stack's graph. The boxes are HTML above an SVG with the edges, so that links and long names work as everywhere else.

import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { RouteJson } from '../../api/http/route-json.ts'
import type { OverviewService } from '../../api/observe/overview.ts'
import type { VolumeJson } from '../../api/volumes/json.ts'
import { useCluster } from '../client/use-cluster.ts'
import { isCompleted, serviceCondition } from '../model/conditions.ts'
import { linkTo } from '../model/place.ts'
import { shortName } from '../model/snapshot.ts'
import { type Box, stackGraph } from '../model/stack-graph.ts'
import { Icon } from '../parts/icon.tsx'
import { useShowMore } from '../parts/table.tsx'

interface GraphProps {
  readonly stack: string
  readonly services: readonly OverviewService[]
  readonly routes: readonly RouteJson[]
  readonly volumes: readonly VolumeJson[]
}

const ROW_PX = 50
/** in percent of the graph's width */
const COLUMNS = [
  { left: 0, width: 24 },
  { left: 35, width: 28 },
  { left: 79, width: 21 },
] as const

export function Graph({ stack, services, routes, volumes }: GraphProps): VNode {
  const { snapshot, status } = useCluster()
  const scroller = useRef<HTMLDivElement>(null)
  // Scrolls the graph to its middle column, which has the services, because a phone has room for only one column.
  useLayoutEffect(() => {
    const element = scroller.current!
    element.scrollLeft = (element.scrollWidth - element.clientWidth) / 2
  }, [])
  const [chosen, choose] = useState('')
  const [most, more] = useShowMore(services.length, 16, 'service')
  const { rows, boxes, edges } = stackGraph(services.slice(0, most), routes, volumes)
  const neighboursOf = ({ key }: Box): readonly Box[] =>
    edges.flatMap(([from, to]) => (from.key === key ? [to] : to.key === key ? [from] : []))
  const content = (box: Box): VNode => {
    const service = snapshot.services.get(box.key)
    const name = <span class="name">{shortName(box.name, stack)}</span>
    if (!service) {
      return (
        <span class="box" title={`${box.kind} ${box.name}`}>
          <Icon name={box.kind} />
          <span class="unseen">{box.kind} </span>
          {name}
        </span>
      )
    }
    const { tone, word } = serviceCondition(service, status.value?.Problems ?? [])
    const ties = neighboursOf(box).map((each) => `, ${each.kind} ${shortName(each.name, stack)}`)
    return (
      <a
        class={`box ${tone}`}
        href={linkTo('service', box.name)}
        onFocus={() => choose(box.key)}
        onBlur={() => choose('')}
      >
        <Icon name={tone} />
        {name}
        <span class="muted">{captionOf(service)}</span>
        <span class="unseen">{`, ${word}${ties.join('')}`}</span>
      </a>
    )
  }
  return (
    <>
      <div ref={scroller} class="scroller">
        <div class="graph" style={{ height: `${rows * ROW_PX}px` }}>
          <svg viewBox={`0 0 100 ${rows}`} preserveAspectRatio="none" aria-hidden="true">
            {edges.map(([from, to]) => (
              <path
                key={`${from.key} ${to.key}`}
                class={`to-${to.kind}${from.key === chosen || to.key === chosen ? ' chosen' : ''}`}
                d={curve(from, to)}
              />
            ))}
          </svg>
          <ul>
            {boxes.map((box) => (
              <li
                key={box.key}
                style={{
                  top: `${box.row * ROW_PX}px`,
                  height: `${ROW_PX}px`,
                  left: `${COLUMNS[box.column].left}%`,
                  width: `${COLUMNS[box.column].width}%`,
                }}
                onPointerEnter={() => choose(box.key)}
                onPointerLeave={() => choose('')}
              >
                {content(box)}
              </li>
            ))}
          </ul>
        </div>
      </div>
      {more}
    </>
  )
}

function captionOf(service: OverviewService): string {
  const { Stopped, Mode, External, Running, Desired } = service
  if (Stopped) return 'stopped'
  if (Mode === 'job') return 'job'
  if (isCompleted(service)) return 'completed'
  return External ? 'external' : `${Running}/${Desired}`
}

function curve(from: Box, to: Box): string {
  const [startX, endX] = [COLUMNS[from.column].left + COLUMNS[from.column].width, COLUMNS[to.column].left]
  const [startY, endY, middleX] = [from.row + 0.5, to.row + 0.5, (startX + endX) / 2]
  return `M${startX} ${startY}C${middleX} ${startY} ${middleX} ${endY} ${endX} ${endY}`
}
