// Finds the other lost volumes that a text about one volume may name. Pure.

import type { Volume } from '../../../api/objects.ts'
import type { StoreView } from '../../store/types.ts'
import { groupOf, isLost } from '../records/volume-users.ts'

/** Every service that waits for `volume` must know these names already: the text may reach the user of one stack. */
export function lostPartners(view: StoreView, volume: Volume): readonly Volume[] {
  const isKnown = ({ slots }: Volume): boolean =>
    volume.slots.every(({ service }) => slots.some((claim) => claim.service === service))
  return groupOf(view, volume).filter((other) => other.id !== volume.id && isLost(view, other) && isKnown(other))
}
