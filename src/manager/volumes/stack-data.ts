// A volume keeps the label of the stack that has created it, also after a rename has given its data to another stack.

import { STACK_LABEL } from '../../api/stack-plan.ts'
import { KEPT_LABEL } from '../../api/volumes/labels.ts'
import type { StoreView } from '../store/types.ts'

/** The service outside the stack that mounts the volume's name, or has written last to data of that name; undefined if there is none. */
export function outsideUser(view: StoreView, stack: string, nodeId: string, volumeName: string): string | undefined {
  const volume = view.volumeAt(nodeId, volumeName)
  const name = volume?.spec.Labels[KEPT_LABEL] ?? volumeName
  const mounting = view.servicesMounting(name).find(({ spec }) => spec.Labels?.[STACK_LABEL] !== stack)
  if (mounting) return mounting.spec.Name
  // A job has no claim, and leaves the data to the stack.
  const claims = view.volumesNamed(name).flatMap(({ slots }) => slots.map(({ service }) => service))
  const isOutside = (service: string): boolean => !service.startsWith(`${stack}_`)
  const writer = volume?.lineage?.writers.find(({ service }) => claims.includes(service))?.service
  if (writer !== undefined && isOutside(writer)) return writer
  return volume?.slots.find(({ service }) => isOutside(service) && view.byName('service', service))?.service
}
