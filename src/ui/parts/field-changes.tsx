// The fields in which two specs, or two releases, differ.

import type { VNode } from 'preact'
import { releaseDiff, type ServiceDiff } from '../../api/releases/diff.ts'
import type { ReleaseJson } from '../../api/releases/json.ts'
import type { FieldChange } from '../../api/specs/spec-diff.ts'
import { STACK_IMAGE_LABEL } from '../../api/stacks/stack-plan.ts'
import { apiPath, useJson } from '../client/use-json.ts'
import { shortName } from '../model/snapshot.ts'
import { fieldText } from '../model/texts.ts'
import { WhenLoaded } from './when-loaded.tsx'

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

interface ReleaseChangesProps {
  readonly release: ReleaseJson
  readonly before: ReleaseJson | undefined
}

/** The interval at which the changes are fetched again. It is long, because the specs of a release never change. */
const EVERY_MS = 600_000

const WORDS: Readonly<Record<ServiceDiff['change'], string>> = {
  added: 'added',
  removed: 'removed',
  changed: 'changed',
  hidden: 'changed in values that are hidden from you, or empty',
}

/** What a release has changed, field by field, as `swarmctl stack diff` shows it. */
export function ReleaseChanges({ release, before }: ReleaseChangesProps): VNode {
  const { Stack, Number: number } = release
  const pathOf = (each: ReleaseJson): string => apiPath`/swarmd/stacks/${Stack}/releases/${each.Number}?specs=1`
  const to = useJson<ReleaseJson>(pathOf(release), EVERY_MS)
  const from = useJson<ReleaseJson>(before && pathOf(before), EVERY_MS)
  if (!before && number > 1) return <p class="muted">The release before this one is not kept any more.</p>
  const value = to.value && (from.value || !before) ? releaseDiff(from.value, to.value) : undefined
  return (
    <WhenLoaded loaded={{ value, error: to.error ?? from.error }}>
      {(diffs) => (
        <>
          {before && before.Number !== number - 1 && <p class="muted">Compared with release {before.Number}:</p>}
          {diffs.length === 0 && <p class="muted">No spec differs.</p>}
          {diffs.map(({ name, change, fields }) => (
            <div key={name}>
              <p>
                <strong>{shortName(name, Stack)}</strong> <span class="muted">{WORDS[change]}</span>
              </p>
              <FieldChanges fields={fields} />
            </div>
          ))}
        </>
      )}
    </WhenLoaded>
  )
}
