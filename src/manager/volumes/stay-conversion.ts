// Converts a cluster that 0.1.0 has created, in which a task did not wait for its volumes. It gets the label `io.swarmctl.volumes=stay`
// unless it has set that label. `stay` is the default anyway, but not for a leader of 0.9.0, which would start a database on an empty volume.

import { VOLUMES_LABEL } from '../../api/volumes/labels.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { type StoreEvent, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { bindVolumes } from './claims/binding.ts'
import { unboundTasks } from './survey/survey.ts'

export class StayConversion implements Controller {
  readonly name = 'stay conversion'

  start(view: StoreView): readonly string[] {
    return view.cluster()?.volumesStay ? [] : ['cluster']
  }

  affected({ objectKind }: StoreEvent, view: StoreView): readonly string[] {
    return objectKind === 'cluster' || objectKind === 'volume' ? this.start(view) : []
  }

  /** `volumesStay` records the conversion, so that a label which the user removes does not return. */
  reconcile(view: StoreView, _key: string, context: ReconcileContext): Decision {
    const cluster = view.cluster()
    if (!cluster || cluster.volumesStay) return NOTHING
    const claims = missingClaims(view, context)
    if (claims.length > 0) return { transactions: claims }
    const Labels = { [VOLUMES_LABEL]: 'stay', ...cluster.spec.Labels }
    return {
      transactions: [[updateTo({ ...cluster, volumesStay: true, spec: { ...cluster.spec, Labels } })]],
      done: { message: 'set the default for volumes', fields: { value: Labels[VOLUMES_LABEL] } },
    }
  }
}

/**
 * 0.1.0 has stored no claims. The survey of a node would add them too late: its worker may first report that a container has ended during
 * the upgrade, and the slot's next task would then start on any node. Of several tasks with the same volume, one claims it at a time.
 */
function missingClaims(view: StoreView, context: ReconcileContext): readonly Transaction[] {
  const taken = new Set<string>()
  const claims: Transaction[] = []
  for (const task of view.list('node').flatMap(({ id }) => unboundTasks(view, id))) {
    const { changes, places } = bindVolumes(view, task, task.nodeId, context)
    if (places.some((place) => taken.has(place))) continue
    for (const place of places) taken.add(place)
    claims.push(changes)
  }
  return claims
}
