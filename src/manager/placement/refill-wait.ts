// `--replace-data` gives a copy of a stack (api/rbac/stack-copy.ts) data on which its migrations have not run. One of them may be there to
// take personal data out. So a service waits for its migrations and `pre_start` steps again, as at its first deployment.

import { releaseSteps } from '../../api/hooks/pre-start.ts'
import type { Service } from '../../api/objects.ts'
import type { TaskWait } from '../../api/observe/task-wait.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { dependenciesOf } from '../../api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { StoreView } from '../store/types.ts'
import { copyOf } from '../tasks/stack-copies.ts'

/**
 * Why the service's tasks may not start on the copy's data yet; undefined if they may.
 * @param isAwaited false for a dependency that waits for this service itself
 */
export function refillWait(
  view: StoreView,
  { spec: { Name = '', Labels = {} }, preStartOf }: Service,
  isAwaited: (service: string) => boolean,
): { readonly text: string; readonly wait: TaskWait } | undefined {
  const stack = Labels[STACK_LABEL] ?? ''
  const copy = copyOf(view, stack)
  if (copy?.Fill.State !== 'done' || preStartOf) return undefined
  const releases = view.releasesOf(stack).filter(({ baseIndex }) => baseIndex > copy.Fill.BaseIndex)
  const lacks = (service: string, isPassed: (step: ReleaseStep) => boolean): boolean => {
    const steps = releases.flatMap((release) => release.steps.filter((step) => step.service === service))
    return releases.length === 0 || (steps.length > 0 && !steps.some(isPassed))
  }
  const migration = dependenciesOf(Labels).find(
    ({ service, condition, isOptional }) =>
      condition === 'completed' &&
      isAwaited(service) &&
      lacks(service, ({ state }) => state === 'done' || (state === 'failed' && isOptional === true)),
  )
  const lacksSteps =
    releaseSteps(Labels).length > 0 &&
    lacks(Name, ({ state, hasFailedPreStart }) => state !== 'waiting' && !hasFailedPreStart)
  if (!migration && !lacksSteps) return undefined
  const what = migration ? `the migration ${migration.service}` : 'its pre_start steps'
  const advice = releases.at(-1)?.state === 'running' ? '' : `: deploy ${stack} again`
  return {
    text: `waiting for ${what} to run on the data of ${copy.Source}${advice}`,
    wait: migration
      ? { For: 'services', Services: [{ Name: migration.service, Until: 'completed' }] }
      : { For: 'volume' },
  }
}
