// Warns if a service was renamed in its file: without --prune, the old service keeps running, and both write to the same volumes.

import { writtenVolumes } from '../../../api/data-mounts.ts'
import { isStepJobName } from '../../../api/hooks/step-job.ts'
import type { ServiceSpec } from '../../../api/spec.ts'

export function renameWarnings(wanted: readonly ServiceSpec[], current: readonly ServiceSpec[]): readonly string[] {
  const added = wanted.filter(({ Name }) => !current.some((spec) => spec.Name === Name))
  const surplus = current.filter(({ Name = '' }) => !isStepJobName(Name) && !wanted.some((spec) => spec.Name === Name))
  return surplus.flatMap((old) =>
    added.flatMap((next) =>
      writtenVolumes(next)
        .filter((name) => writtenVolumes(old).includes(name))
        .slice(0, 1)
        .map(
          (name) =>
            `${old.Name} is no longer in the file but stays, so it shares the volume ${name} with ${next.Name}. Two writers damage most databases: --prune removes ${old.Name} first`,
        ),
    ),
  )
}
