// A table that scrolls sideways on a narrow screen.

import type { ComponentChildren, VNode } from 'preact'

interface TableProps {
  readonly label: string
  readonly columns: readonly string[]
  /** the rows */
  readonly children: ComponentChildren
}

export function Table({ label, columns, children }: TableProps): VNode {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard can scroll only what takes the focus
    <section class="scroller" aria-label={`Table of ${label}`} tabIndex={0}>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column} scope="col">
                {column}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </section>
  )
}
