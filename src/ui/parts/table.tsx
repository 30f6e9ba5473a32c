// A table that scrolls sideways on a narrow screen.

import type { ComponentChildren, VNode } from 'preact'
import { useState } from 'preact/hooks'
import { countText } from '../../lib/text/count-text.ts'
import { Icon } from './icon.tsx'

interface TableProps {
  readonly label: string
  readonly columns: readonly string[]
  /** lets the user order the rows by one of `columns`, the largest first */
  readonly order?: { readonly columns: readonly string[]; readonly by: string; readonly choose: (by: string) => void }
  readonly children: ComponentChildren
}

export function Table({ label, columns, order, children }: TableProps): VNode {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard can scroll only what takes the focus
    <section class="scroller" aria-label={`Table of ${label}`} tabIndex={0}>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column} scope="col" aria-sort={order?.by === column ? 'descending' : undefined}>
                {order?.columns.includes(column) ? (
                  <button type="button" class="order" onClick={() => order.choose(order.by === column ? '' : column)}>
                    {column}
                    <Icon name={order.by === column ? 'descending' : 'order'} />
                  </button>
                ) : (
                  column
                )}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </section>
  )
}

/**
 * Long lists show only their first items, so that a large cluster renders as fast as a small one.
 * @returns how many items to show, and the button for more; no button if all are shown
 */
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
