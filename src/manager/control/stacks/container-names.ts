// Stores the label with a service's `container_name` without a release, if the deployment changes nothing else in that service. A release
// would change what a rollback returns to, and run jobs and `pre_start` steps again.

import { isSameButName, labelledName, withNameLabel, withNameOf } from '../../../api/projects/container-names.ts'
import { CONTAINER_NAME_LABEL } from '../../../api/settings/written.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { errorCode } from '../../../lib/errors.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { type StoreView, type Transaction, updateTo } from '../../store/types.ts'
import type { ControlContext } from '../context.ts'

/** The spec that a release gets: with the service's stored label, if that is its only difference. */
export function withStoredName(view: StoreView, spec: ServiceSpec): ServiceSpec {
  const current = view.byName('service', spec.Name ?? '')?.spec
  const named = current ? withNameOf(spec, current) : spec
  return current && named !== spec && isSameButName(spec, current) ? named : spec
}

/** An empty label removes the name. A spec without the label keeps it, because an older client knows nothing of it. */
export async function storeContainerNames(context: ControlContext, specs: readonly ServiceSpec[]): Promise<void> {
  for (const spec of specs.filter(({ Labels = {} }) => CONTAINER_NAME_LABEL in Labels))
    await proposeCurrent(context, (view) => renaming(view, spec)).catch((error: unknown) => {
      // A deployer may deploy a stack with a service that only an admin can change.
      if (errorCode(error) !== 'FORBIDDEN') throw error
    })
}

/** The spec keeps its version, so that no task, update or release notices the change. */
function renaming(view: StoreView, wanted: ServiceSpec): Transaction | undefined {
  const current = view.byName('service', wanted.Name ?? '')
  if (!current) return undefined
  const spec = withNameLabel(current.spec, labelledName(wanted))
  return spec !== current.spec && isSameButName(wanted, spec) ? [updateTo({ ...current, spec })] : undefined
}
