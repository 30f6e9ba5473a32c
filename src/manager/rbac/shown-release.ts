// Redacts a release's reasons. They quote task errors and refusals, which may contain hidden values and names from other stacks.

import type { Release } from '../../api/objects.ts'
import type { Rights } from '../../api/rbac/rights.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import type { StoreView } from '../store/types.ts'
import { seesEnvironment } from './hidden-values.ts'
import { redactNames } from './redact-names.ts'
import { withoutValues } from './shown-texts.ts'

const COPIES = { with: new WeakMap<Release, Release>(), without: new WeakMap<Release, Release>() }

/** @param view the whole store */
export function withShownReasons(view: StoreView, rights: Rights, release: Release): Release {
  if (release.reason === '' && release.steps.every(({ reason }) => !reason)) return release
  const copies = seesEnvironment(rights) ? COPIES.with : COPIES.without
  const copy = copies.get(release) ?? withoutQuotedValues(view, rights, release)
  copies.set(release, copy)
  // Redacted names are not cached across calls, because the store's current state decides which names are hidden. Within a call, each
  // distinct text is redacted once, because many steps have the same reason.
  const redactedTexts = new Map<string, string>()
  return withReasons(copy, (text) => {
    const shown = redactedTexts.get(text) ?? redactNames(view, rights, text)
    redactedTexts.set(text, shown)
    return shown
  })
}

/** Checks every revision of a service, because a task of any of them may have caused the failure. */
function withoutQuotedValues(view: StoreView, rights: Rights, release: Release): Release {
  const versions = groupBy(view.revisionsOf(release.stack), ({ spec }) => spec.Name ?? '')
  return withReasons(release, (text, service) => {
    const services = service === undefined ? [...versions.keys()].filter((name) => text.includes(name)) : [service]
    const specs: readonly ServiceSpec[] = services.flatMap((name) => versions.get(name) ?? []).map(({ spec }) => spec)
    return (specs.length > 0 ? specs : [{}]).reduce((rest, spec) => withoutValues(rest, spec, rights), text)
  })
}

function withReasons(release: Release, change: (text: string, service?: string) => string): Release {
  const steps = release.steps.map((step) =>
    step.reason ? { ...step, reason: change(step.reason, step.service) } : step,
  )
  return { ...release, reason: change(release.reason), steps }
}
