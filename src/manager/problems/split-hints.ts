// Reports a project's service whose replicas have different data under one volume name. This is only a hint, because the data may be a cache.

import type { Volume } from '../../api/objects.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { redactedText, storedObject, wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { claimedVolumes, sharedVolumes } from '../tasks/shared-volumes.ts'
import { slotsWithData } from '../volumes/claims/seniority.ts'
import { volumeReference } from '../volumes/records/volume-texts.ts'
import { isFilled } from '../volumes/records/volume-users.ts'
import { command } from './problem.ts'
import type { ReplicaCount } from './replica-count.ts'

const NAMED_VOLUMES = 3

export function splitHints(scoped: StoreView, counts: readonly ReplicaCount[]): readonly HintJson[] {
  const view = wholeView(scoped)
  return counts.flatMap((count) => {
    const service = storedObject(scoped, count.service)
    const { Name = '' } = service.spec
    return sharedVolumes(view, service.spec).flatMap(({ name }) => {
      const slotsOn = ({ slots }: Volume): readonly number[] =>
        slots.flatMap(({ service: user, slot }) => (user === Name && isFilled(view, service.id, slot) ? slot : []))
      const volumes = claimedVolumes(view, Name, name).filter((volume) => slotsOn(volume).length > 0)
      if (volumes.length < 2) return []
      const kept = slotsWithData(view, service).find((slot) => isFilled(view, service.id, slot))
      const oldest = volumes.find((volume) => slotsOn(volume).some((slot) => slot === kept)) ?? volumes[0]!
      const others = volumes
        .flatMap((volume) => (volume === oldest ? [] : volumeReference(view, volume)))
        .sort(compareText)
      const first = volumeReference(view, oldest)
      return {
        Summary: redactedText(
          scoped,
          `the replicas of ${Name} do not share the volume ${name}: its data is split between ${someOf([first, ...others], NAMED_VOLUMES)}`,
        ),
        Advice: redactedText(
          scoped,
          `To share one volume, scale to one replica, which keeps ${first}. Save the other files with \`swarmctl volume backup\`, delete them with \`${command('volume', 'rm', '--force', ...others)}\`, and scale up again.`,
        ),
        Command: command('service', 'scale', `${Name}=1`),
      }
    })
  })
}
