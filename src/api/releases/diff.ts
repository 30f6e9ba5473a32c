// How two releases of a stack differ.

import { compareText } from '../../lib/text/compare-text.ts'
import { diffSpecs, type FieldChange } from '../specs/spec-diff.ts'
import type { ReleaseJson } from './json.ts'

export interface ServiceDiff {
  readonly name: string
  /** `hidden`: the specs differ only in values that the caller may not see, or that are empty */
  readonly change: 'added' | 'removed' | 'changed' | 'hidden'
  readonly fields: readonly FieldChange[]
}

/**
 * Lists the services that differ between two releases. Both releases must have been read with their specs (`?specs=1`).
 * @param from the older release; undefined if `to` is the stack's first release
 */
export function releaseDiff(from: ReleaseJson | undefined, to: ReleaseJson): readonly ServiceDiff[] {
  const before = new Map(from?.Services?.map((service) => [service.Name, service]))
  const after = new Map(to.Services?.map((service) => [service.Name, service]))
  return [...new Set([...before.keys(), ...after.keys()])].sort(compareText).flatMap((name): readonly ServiceDiff[] => {
    const [was, is] = [before.get(name), after.get(name)]
    if (!was || !is) return [{ name, change: is ? 'added' : 'removed', fields: [] }]
    const fields = diffSpecs(was.Spec, is.Spec)
    if (fields.length > 0) return [{ name, change: 'changed', fields }]
    return was.SpecID === is.SpecID ? [] : [{ name, change: 'hidden', fields }]
  })
}
