// A service's spec, field by field. The card is closed until the user opens it, because environment variables may hold passwords, and the
// user may be sharing the screen.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ServiceSpec } from '../../api/spec.ts'
import { diffSpecs } from '../../api/specs/spec-diff.ts'
import { fieldText } from '../model/texts.ts'
import { Card } from '../parts/card.tsx'

export function SpecCard({ spec }: { readonly spec: ServiceSpec }): VNode {
  const [isOpen, setOpen] = useState(false)
  const toggle = (
    <button type="button" class="small" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
      {isOpen ? 'Hide the spec' : 'Show the spec'}
    </button>
  )
  return (
    <Card title="Spec" tools={toggle}>
      {isOpen && (
        <div class="card-body changes">
          <dl>
            {diffSpecs({}, spec).map(({ Path, After }) => (
              <div key={Path}>
                <dt>{Path.replace(/^TaskTemplate\.(ContainerSpec\.)?/, '')}</dt>
                <dd>{fieldText(Path, After)}</dd>
              </div>
            ))}
          </dl>
        </div>
      )}
    </Card>
  )
}
