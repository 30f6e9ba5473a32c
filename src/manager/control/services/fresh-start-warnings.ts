// Warns when a new service will not start on the folder of a removed one, although the user may expect that.

import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { StoreView } from '../../store/types.ts'
import { nodeSuitsTask } from '../../tasks/constraint.ts'
import { folderClaims, folderTies, hadContents, isGivenUp } from '../../tasks/folder-ties.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { serviceKind } from '../../tasks/service-settings.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'

/** Empty if the service exists already. */
export function freshStartWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  if (view.byName('service', spec.Name ?? '') || serviceKind(spec) !== 'replicated') return []
  const slot = slotOf({ id: '', spec }, 1)
  const tied = folderTies(view, slot).map(({ folder }) => folder.path)
  const warnings = folderClaims(view, slot).flatMap((one) => {
    const { folder, record, claim } = one
    if (folder.ties === 'never' || tied.includes(folder.path) || !hadContents(record) || !isGivenUp(view, slot, one))
      return []
    const home = view.get('node', record.nodeId)
    const former = `${claim.service} had its data in ${record.spec.Name} on node ${record.retiredNode ?? nodeName(view, record.nodeId)}`
    const afresh = `${slot.serviceName} starts afresh, unless another node has data there`
    if (home && nodeSuitsTask(home, slot))
      return home.spec.Availability === 'drain' ? `${former}, which is drained. ${afresh}` : []
    if ((claim.stack ?? '') !== (slot.serviceLabels[STACK_LABEL] ?? '')) return []
    return `${former}, which ${home ? 'the constraints exclude' : 'was removed'}. ${afresh}`
  })
  return warnings.slice(0, 1)
}
