// The fields in which two specs differ.

import type { VNode } from 'preact'
import type { FieldChange } from '../../api/spec-diff.ts'
import { STACK_IMAGE_LABEL } from '../../api/stack-plan.ts'
import { fieldText } from '../model/texts.ts'

export function FieldChanges({ fields }: { readonly fields: readonly FieldChange[] }): VNode | null {
  if (fields.length === 0) return null
  return (
    <div class="changes">
      <dl>
        {withoutRepeatedImage(fields).map(({ Path, Before, After }) => (
          <div key={Path}>
            <dt>{Path.replace(/^TaskTemplate\.(ContainerSpec\.)?/, '')}</dt>
            <dd>
              {Before !== undefined && <del class="critical">− {fieldText(Path, Before)}</del>}
              {After !== undefined && <ins class="good">+ {fieldText(Path, After)}</ins>}
            </dd>
          </div>
        ))}
      </dl>
    </div>
  )
}

/** The stack's image label repeats the image's name, so its change is hidden if the image's change is shown. */
function withoutRepeatedImage(fields: readonly FieldChange[]): readonly FieldChange[] {
  const hasImage = fields.some(({ Path }) => Path.endsWith('.Image'))
  return hasImage ? fields.filter(({ Path }) => Path !== `Labels["${STACK_IMAGE_LABEL}"]`) : fields
}
