// The top of a view: a link back, the name, the state and the actions.

import type { ComponentChildren, VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import type { Condition } from '../model/conditions.ts'
import { Badge } from './badge.tsx'

interface PageHeadProps {
  readonly title: string
  readonly parents?: readonly { readonly name: string; readonly link: string }[]
  readonly condition?: Condition | undefined
  /** short facts for the line below the title */
  readonly facts?: readonly ComponentChildren[]
  readonly children?: ComponentChildren
}

export function PageHead({ title, parents = [], condition, facts = [], children }: PageHeadProps): VNode {
  useEffect(() => {
    document.title = `${title} · swarmctl`
  }, [title])
  return (
    <div class="page-head">
      <div>
        {parents.length > 0 && (
          <nav class="parents" aria-label="Breadcrumb">
            {parents.map(({ name, link }) => (
              <a key={link} href={link}>
                {name}
              </a>
            ))}
          </nav>
        )}
        <div class="title">
          <h1>{title}</h1>
          {condition && <Badge {...condition} />}
        </div>
        {facts.some(Boolean) && (
          <ul class="facts">
            {facts.filter(Boolean).map((fact, index) => (
              <li key={index}>{fact}</li>
            ))}
          </ul>
        )}
      </div>
      <div class="tools">{children}</div>
    </div>
  )
}
