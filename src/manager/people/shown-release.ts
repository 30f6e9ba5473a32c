// The reasons in a release quote the errors of tasks and the refusals of the leader, which may hold hidden values and the names of other stacks.

import type { Release } from '../../api/objects.ts'
import type { Rights } from '../../api/people/rights.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { groupBy } from '../../lib/group-by.ts'
import type { StoreView } from '../store/types.ts'
import { withoutValues } from './shown-texts.ts'
import { veil } from './veil.ts'

/** @param view the whole store */
export function withShownReasons(view: StoreView, rights: Rights, release: Release): Release {
  const explained = release.steps.filter(({ reason }) => reason)
  if (release.reason === '' && explained.length === 0) return release
  // A task of any version of the service may have caused the failure.
  const versions = groupBy(view.revisionsOf(release.stack), ({ spec }) => spec.Name ?? '')
  const specsOf = (service: string): readonly ServiceSpec[] => (versions.get(service) ?? []).map(({ spec }) => spec)
  const shown = (text: string, specs: readonly ServiceSpec[]): string =>
    veil(
      view,
      rights,
      [...specs, {}].reduce((rest, spec) => withoutValues(rest, spec, rights), text),
    )
  const named = [...versions.keys()].filter((service) => release.reason.includes(service))
  return {
    ...release,
    reason: shown(release.reason, named.flatMap(specsOf)),
    steps: release.steps.map((step) =>
      step.reason ? { ...step, reason: shown(step.reason, specsOf(step.service)) } : step,
    ),
  }
}
