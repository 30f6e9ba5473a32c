// The nodes as columns, with their tasks as tiles.

import type { VNode } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import type { OverviewNode } from '../../api/observe/overview.ts'
import type { UsageJson, UsageRowJson } from '../../api/observe/usage.ts'
import { referenceAmong } from '../../api/volumes/references.ts'
import { bytesText } from '../../lib/text/bytes-text.ts'
import { countText } from '../../lib/text/count-text.ts'
import { ActionButton } from '../actions/action-button.tsx'
import { useCluster } from '../client/use-cluster.ts'
import { useJson } from '../client/use-json.ts'
import { type Column, columnsOf, firstOf, type Tile, tally } from '../model/board.ts'
import { nodeCondition } from '../model/conditions.ts'
import { linkTo } from '../model/place.ts'
import { coresText } from '../model/texts.ts'
import { Badge } from '../parts/badge.tsx'
import { Card } from '../parts/card.tsx'
import { Icon } from '../parts/icon.tsx'
import { Meter } from '../parts/meter.tsx'
import { moveFocus } from '../parts/move-focus.ts'
import { USAGE_EVERY_MS } from '../parts/service-table.tsx'
import { useShowMore } from '../parts/table.tsx'

/** If a node has more tasks than this, tiles become squares without names, so that the whole cluster still fits on a screen. */
const NAMED_TILES_MAX = 14
const TILES_MAX = 140

export function NodeBoard(): VNode {
  const { snapshot } = useCluster()
  const [filter, setFilter] = useState('')
  const columns = useMemo(() => columnsOf(snapshot, filter), [snapshot, filter])
  const { value } = useJson<UsageJson>('/swarmd/stats?by=node', USAGE_EVERY_MS)
  const usage = new Map(value?.Rows.map((row) => [row.ID, row]))
  const [most, more] = useShowMore(columns.length, 60, 'node')
  // Tasks that are starting or stopping do not count, or the layout would switch back and forth during an update.
  const isDense = columns.some(({ tiles }) => tiles.filter(({ tone }) => tone !== 'busy').length > NAMED_TILES_MAX)
  const tools = (
    <>
      {tally(columns).map(({ word, tone, count }) => (
        <Badge key={word} word={`${count} ${word}`} tone={tone} />
      ))}
      <input
        type="search"
        aria-label="Filter by node or service"
        placeholder="Filter by node or service"
        value={filter}
        onInput={({ currentTarget }) => setFilter(currentTarget.value)}
      />
    </>
  )
  return (
    <Card title="Nodes" tools={tools} isBare>
      <div class={isDense ? 'board dense' : 'board'}>
        {firstOf(columns, most, ({ node }) => node?.State !== 'ready').map((column) => (
          <NodeColumn
            key={column.node?.ID ?? ''}
            {...column}
            usage={usage.get(column.node?.ID ?? '')}
            isDense={isDense}
          />
        ))}
      </div>
      {columns.length === 0 && <p class="empty">No node or service has such a name.</p>}
      {more}
    </Card>
  )
}

interface NodeColumnProps extends Column {
  readonly usage: UsageRowJson | undefined
  readonly isDense: boolean
}

function NodeColumn({ node, tiles, usage, isDense }: NodeColumnProps): VNode {
  const shown = firstOf(tiles, TILES_MAX, ({ tone }) => tone !== 'good')
  const name = node?.Name ?? 'Without a node'
  return (
    <div class={`node ${node ? `is-${nodeCondition(node).tone}` : 'is-waiting'}`}>
      <div class="node-head">
        <h3 title={name}>{node ? <a href={linkTo('node', node.ID)}>{name}</a> : name}</h3>
        {node && <Badge {...nodeCondition(node)} />}
      </div>
      {node ? <NodeFacts node={node} usage={usage} /> : <p class="muted">Open a task to see why it waits.</p>}
      <TaskTiles name={name} tiles={shown} isDense={isDense} />
      <div class="node-foot">
        <span class="muted">
          {shown.length < tiles.length && `${shown.length} of `}
          {countText(tiles.length, 'task')}
        </span>
        {node && <NodeAction node={node} isSmall />}
      </div>
    </div>
  )
}

interface TaskTilesProps {
  /** the name of the tiles' node */
  readonly name: string
  readonly tiles: readonly Tile[]
  readonly isDense: boolean
}

export function TaskTiles({ name, tiles, isDense }: TaskTilesProps): VNode {
  return (
    <ul class="tiles" aria-label={`Tasks: ${name}`} onKeyDown={(event) => moveFocus(event, 'a', 'both')}>
      {tiles.map((tile, index) => (
        <TaskTile key={tile.id} tile={tile} isFirst={index === 0} isDense={isDense} />
      ))}
    </ul>
  )
}

function NodeFacts({ node, usage }: { readonly node: OverviewNode; readonly usage: UsageRowJson | undefined }): VNode {
  const used = node.State === 'ready' ? usage : undefined
  return (
    <>
      <p class="muted">{[node.Role, node.Address].filter(Boolean).join(' · ')}</p>
      <dl class="usage" title="What the tasks of this node use, without its other processes">
        <dt>CPU</dt>
        <dd>{used ? <Meter used={used.Cores} limit={node.Cores} text={coresText} /> : '–'}</dd>
        <dt>Memory</dt>
        <dd>{used ? <Meter used={used.MemoryBytes} limit={node.MemoryBytes} text={bytesText} /> : '–'}</dd>
      </dl>
      <p class="muted">The bars count only tasks.</p>
    </>
  )
}

export function NodeAction({
  node,
  isSmall = false,
}: {
  readonly node: OverviewNode
  readonly isSmall?: boolean
}): VNode {
  const { nodes } = useCluster().snapshot
  const kind = node.Availability === 'active' ? 'drain' : 'activate'
  return <ActionButton action={{ kind, node: referenceAmong(node, [...nodes.values()]) }} isSmall={isSmall} />
}

interface TaskTileProps {
  readonly tile: Tile
  /** Whether this is the node's first tile. The Tab key stops only at first tiles; the arrow keys reach the others. */
  readonly isFirst: boolean
  readonly isDense: boolean
}

function TaskTile({ tile: { service, slot, word, tone }, isFirst, isDense }: TaskTileProps): VNode {
  const name = slot > 0 ? `${service}.${slot}` : service
  const label = `${name} ${word}`
  return (
    <li>
      <a
        class={`tile ${tone}`}
        href={linkTo('service', service)}
        tabIndex={isFirst ? 0 : -1}
        aria-label={label}
        title={label}
      >
        {(!isDense || tone !== 'good') && <Icon name={tone} />}
        {!isDense && <span class="name">{name}</span>} {!isDense && tone !== 'good' && <span class="word">{word}</span>}
      </a>
    </li>
  )
}
