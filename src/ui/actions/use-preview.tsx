// What an action will change, kept up to date while its dialog is open.

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { ReleaseJson } from '../../api/releases/json.ts'
import type { ServiceJson } from '../../api/responses/docker-json.ts'
import { rollbackSpec } from '../../api/revisions/rollback-spec.ts'
import { diffSpecs } from '../../api/specs/spec-diff.ts'
import { useCluster } from '../client/use-cluster.ts'
import { apiPath, useJson } from '../client/use-json.ts'
import { haveSpecsChanged, replacedReason, subjectOf } from '../model/action-subject.ts'
import { FieldChanges, ReleaseChanges } from '../parts/field-changes.tsx'
import { WhenLoaded } from '../parts/when-loaded.tsx'
import type { PlainAction } from './action-texts.ts'

export interface Preview {
  readonly changes?: ComponentChildren
  /** true while `changes` is being fetched, and so is not up to date yet */
  readonly isReading?: boolean
  /** what the user must know before confirming */
  readonly warning?: string | undefined
  /** why the action cannot be done now */
  readonly obstacle?: string | undefined
  /** Acknowledges that the object has changed since the dialog was opened. Set only if that change is the obstacle. */
  readonly accept?: () => void
}

const EVERY_MS = 5_000

/** A running action has no preview, because the action itself is changing the object. */
export function usePreview(offered: PlainAction, isRunning: boolean): Preview {
  const { snapshot, isLive } = useCluster()
  const subject = subjectOf(offered, snapshot)
  const [opened] = useState(subject)
  const loss = replacedReason(opened, subject)
  const action = isRunning || loss ? undefined : offered
  const ofService = useServicePreview(
    action && 'service' in action ? opened.id : undefined,
    offered.kind === 'roll-back',
  )
  const ofStack = useStackPreview(action?.kind === 'roll-back-stack' ? action : undefined)
  if (isRunning) return {}
  if (!isLive) return { obstacle: 'The page is not live, so it cannot tell what this would change.' }
  return loss ? { obstacle: loss } : { ...ofService, ...ofStack }
}

function useServicePreview(id: string | undefined, isRollback: boolean): Preview {
  const version = useCluster().snapshot.services.get(id ?? '')?.Version ?? 0
  const loaded = useJson<ServiceJson>(id && apiPath`/services/${id}`, EVERY_MS, version)
  const now = loaded.value
  const [shown, accept] = useShown(now)
  const isChanged = now && shown && haveSpecsChanged(shown, now)
  const change = isChanged && { obstacle: 'The service has changed since you opened this dialog.', accept }
  if (id === undefined) return {}
  if (!isRollback) return { changes: isChanged && <FieldChanges fields={diffSpecs(shown.Spec, now.Spec)} />, ...change }
  if (now && !now.PreviousSpec) return { obstacle: 'The service has no earlier spec any more.' }
  const show = ({ Spec, PreviousSpec }: ServiceJson): ComponentChildren => {
    const fields = diffSpecs(Spec, PreviousSpec && rollbackSpec(PreviousSpec, Spec))
    return fields.length > 0 ? (
      <FieldChanges fields={fields} />
    ) : (
      <p class="muted">No field that you can see differs.</p>
    )
  }
  const changes = <WhenLoaded loaded={loaded}>{show}</WhenLoaded>
  const warning = now?.RollbackWarning
  return { changes, warning, isReading: (now?.Version?.Index ?? -1) < version, ...change }
}

function useStackPreview(action: Extract<PlainAction, { kind: 'roll-back-stack' }> | undefined): Preview {
  const path = action && apiPath`/swarmd/stacks/${action.stack}/releases`
  const loaded = useJson<readonly ReleaseJson[]>(path, EVERY_MS, useCluster().snapshot)
  const newest = loaded.value?.at(-1)
  const [shown, accept] = useShown(newest)
  if (!action) return {}
  if (!newest) return { changes: <WhenLoaded loaded={loaded}>{() => null}</WhenLoaded>, isReading: true }
  const target = loaded.value?.find((release) => release.Number === action.release)
  if (!target) return { obstacle: 'This release is not kept any more.' }
  const changes = <ReleaseChanges key={newest.ID} release={target} before={newest} />
  const warning = target.RollbackWarning
  if (shown?.ID === newest.ID) return { changes, warning }
  return { changes, warning, obstacle: 'The stack has changed since you opened this dialog.', accept }
}

/**
 * Holds on to the first defined value of `now`.
 * @returns the held value, and a function that replaces it with the current value of `now`
 */
function useShown<T>(now: T | undefined): readonly [T | undefined, () => void] {
  const [shown, setShown] = useState(now)
  if (shown === undefined && now !== undefined) setShown(now)
  return [shown ?? now, () => setShown(now)]
}
