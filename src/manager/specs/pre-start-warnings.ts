// Warnings about `pre_start` steps that will not run, or not on all of the service's data.

import { databaseRole } from '../../api/database/role.ts'
import { PRE_START_LABEL, type PreStartStep, releaseSteps } from '../../api/hooks/pre-start.ts'
import { stepContainer } from '../../api/hooks/step-container.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import type { Service } from '../../api/objects.ts'
import { updateOf } from '../../api/revisions/update-of.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { withLaterLabelsOf } from '../../api/stacks/depends-on.ts'
import { WRITERS_LABEL } from '../../api/volumes/labels.ts'
import { replicas } from '../tasks/service-settings.ts'

/**
 * Whether deploying the spec runs its `pre_start` steps.
 * @param current the existing service; undefined if the service is new
 */
export function runsPreStart(spec: ServiceSpec, current?: Service): boolean {
  if (releaseSteps(spec.Labels).length === 0) return false
  return !current || updateOf(current, { spec: withLaterLabelsOf(current.spec, spec) }).kind !== 'scale or restart'
}

/** The warning for a request that writes a service without a release, such as `service update`, and so skips its `pre_start` steps. */
export function skippedStepsWarning(spec: ServiceSpec, current?: Service): readonly string[] {
  if (!runsPreStart(spec, current)) return []
  return [
    `the steps in ${PRE_START_LABEL} do not run, except those with per_replica: only "swarmctl stack deploy" runs them`,
  ]
}

/** A database server stops for a step that names a server (tasks/server-steps.ts). */
function stopsForAllSteps({ Labels, TaskTemplate }: ServiceSpec): boolean {
  const own = TaskTemplate?.ContainerSpec ?? {}
  const namesServer = (step: PreStartStep): boolean => databaseRole(stepContainer(own, step), undefined) !== undefined
  return databaseRole(own, Labels)?.place !== undefined && releaseSteps(Labels).every(namesServer)
}

export function stepVolumeWarnings(spec: ServiceSpec): readonly string[] {
  const { Name = '', Labels = {}, TaskTemplate = {}, Mode } = spec
  if (releaseSteps(Labels).length === 0 || !Mode?.Replicated) return []
  const slot = { spec: TaskTemplate, serviceId: '', serviceName: Name, serviceLabels: Labels, slot: 1 }
  const written = dataMounts(slot).filter(({ writes, isBind }) => writes && !isBind)
  const [sole, unsaid] = ['1', undefined].map((value) => written.find(({ labels }) => labels[WRITERS_LABEL] === value))
  const advice = 'with per_replica: true, a step runs in each new task'
  if (sole)
    return [
      `the volume ${sole.source} allows one writer, so pre_start of ${Name} can run only while it has no task; ${advice}`,
    ]
  if (written[0] && replicas(spec) > 1)
    return [`pre_start of ${Name} runs on the volume ${written[0].source} of one replica only; ${advice}`]
  if (!unsaid || stopsForAllSteps(spec)) return []
  return [
    `in an update, pre_start of ${Name} writes to the volume ${unsaid.source} while the old task runs; ${advice}, and the volume's label ${WRITERS_LABEL}=any ends this warning`,
  ]
}
