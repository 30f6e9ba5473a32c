// A section of a view.

import type { ComponentChildren, VNode } from 'preact'
import { useId } from 'preact/hooks'

interface CardProps {
  readonly title: string
  /** controls that are shown at the end of the title's line */
  readonly tools?: ComponentChildren
  /** draws the card without a frame, for content that has frames of its own */
  readonly isBare?: boolean
  readonly children: ComponentChildren
}

export function Card({ title, tools, isBare, children }: CardProps): VNode {
  const id = useId()
  return (
    <section class={isBare ? 'card bare' : 'card'} aria-labelledby={id}>
      <div class="card-head">
        <h2 id={id}>{title}</h2>
        {tools && <div class="tools">{tools}</div>}
      </div>
      {children}
    </section>
  )
}
