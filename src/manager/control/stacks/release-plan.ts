// Extends a stack's plan with what the release does besides changing specs, and drops removals that would prevent a rollback.

import { type PreStartStep, releaseSteps } from '../../../api/hooks/pre-start.ts'
import type { Release, Service } from '../../../api/objects.ts'
import { deployedNames, renamings } from '../../../api/projects/stored-names.ts'
import type { Rights } from '../../../api/rbac/rights.ts'
import type { ReleaseStep } from '../../../api/releases/records.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { isSameSpec } from '../../../api/specs/spec-equality.ts'
import type { PlannedAction, StackPlan, WantedStack } from '../../../api/stacks/stack-plan.ts'
import { repositoryOfImage } from '../../../api/validation/image-reference.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { isScheduled } from '../../cron/schedule-of.ts'
import { wantedObjects } from '../../rbac/authorize-plan.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import { currentNames } from '../../releases/current-names.ts'
import { HandOver } from '../../releases/hand-over.ts'
import { releasedServices } from '../../releases/history.ts'
import { obstaclesOf } from '../../releases/obstacles.ts'
import { holdersIn } from '../../releases/step-order.ts'
import { surplusReleases } from '../../releases/trim-history.ts'
import { objectsOf, specsOfReleases } from '../../specs/release-needs.ts'
import type { StoreView } from '../../store/types.ts'
import { serversToStop } from '../../tasks/server-steps.ts'
import { hasZeroReplicas, isJob } from '../../tasks/service-settings.ts'
import { hasEnded, newest as newestTask } from '../../tasks/slots.ts'
import { outdatedWith, tasksReplaced } from '../services/tasks-replaced.ts'
import { isRelease } from './claim-checks.ts'
import { deployOutcome } from './deploy-outcome.ts'

/**
 * Adds to the plan what the release will do: which services wait for others, run again, or run `pre_start` steps.
 * @param view the objects that the caller may see, not redacted
 */
export function withRelease(view: StoreView, rights: Rights, wanted: WantedStack, plan: StackPlan): StackPlan {
  const { Stack: stack, Actions } = plan
  const services = releasedServices(view, stack)
  if (!isRelease(view, stack, wanted)) return plan
  if (wanted.Services.length === 0)
    return wanted.Prune ? plan : { ...plan, Actions: withoutNeeded(view, stack, Actions, false) }

  const objectOf = wantedObjects(view, rights, wanted, Actions)
  const named = Actions.filter(({ Kind, Action }) => Kind === 'service' && Action !== 'remove')
  const specs = new Map(named.map((action): [string, ServiceSpec] => [action.Name, objectOf(action).spec]))
  const { outcome, steps } = deployOutcome(view, stack, [...specs.values()], wanted)
  const changing = new Map(steps.filter(({ action }) => action !== 'keep').map((step) => [step.service, step]))
  const handOver = new HandOver(
    view,
    [...changing.keys()].flatMap((name) => specs.get(name) ?? []),
  )
  const holders = holdersIn(view, steps, (name) => specs.get(name), handOver)

  const withStep = (action: PlannedAction, step: ReleaseStep, spec: ServiceSpec): PlannedAction => {
    const current = services.get(step.service)
    const isSame = current !== undefined && isSameSpec(current.spec, spec)
    const runsAgain = current !== undefined && isJob(spec) && !isScheduled(view, spec)
    const WaitsFor = holders(step).map(({ service }) => service)
    const deployed = [...specs.values()]
    const StopsServers = [
      ...(step.runsPreStart ? serversToStop(view, spec, 'pre_start', deployed) : []),
      ...(getsTask(view, current, spec) ? serversToStop(view, spec, 'one-shot', deployed) : []),
    ]
    return {
      ...action,
      ...(StopsServers.length > 0 && { StopsServers: [...new Set(StopsServers)] }),
      ...(runsAgain ? { Again: 'job' } : isSame && { Again: step.startsAgain ? 'start' : 'retry' }),
      ...(isSame && !runsAgain && { Tasks: Math.max(action.Tasks ?? 0, tasksReplaced(view, current, spec).length) }),
      ...(WaitsFor.length > 0 && { WaitsFor }),
      ...(step.runsPreStart && { PreStart: releaseSteps(spec.Labels).map(stepText) }),
    }
  }
  const newest = view.releasesOf(stack).at(-1)
  const ordered = inRemovalOrder(view, Actions, [...specs.values()])
  const names = currentNames(view, stack)?.filter(({ service }) => services.has(service))
  const Renamings = renamings(names, deployedNames(names, wanted.Services))
  return {
    ...plan,
    ...(Renamings.length > 0 && { Renamings }),
    Release: { Outcome: outcome, ...(newest?.state === 'running' && { Running: newest.number }) },
    Actions: withoutNeeded(view, stack, ordered, outcome !== 'unchanged').map((action) => {
      const [step, spec] = [changing.get(action.Name), specs.get(action.Name)]
      return action.Kind === 'service' && step && spec ? withStep(action, step, spec) : action
    }),
  }
}

/**
 * Sorts the actions as releases/removal-order.ts does: a service is removed after all others are updated, or earlier, just before the first
 * service that needs something it holds, such as a port.
 */
function inRemovalOrder(
  view: StoreView,
  actions: readonly PlannedAction[],
  specs: readonly ServiceSpec[],
): readonly PlannedAction[] {
  const isRemoval = ({ Action }: PlannedAction): boolean => Action === 'remove'
  const removals = actions.filter((action) => isRemoval(action) && action.Kind === 'service')
  const leaving = removals.flatMap(({ ID = '' }) => view.get('service', ID) ?? [])
  const obstacles = groupBy(obstaclesOf(view, leaving, specs), ({ holder }) => holder)
  const timed = removals.map((action): PlannedAction => {
    const [first] = obstacles.get(action.Name) ?? []
    return { ...action, Goes: first ? { Before: first.neededBy, Frees: `${first.kind} ${first.name}` } : 'last' }
  })
  const before = groupBy(timed, ({ Goes }) => (typeof Goes === 'object' ? Goes.Before : ''))
  return [
    ...actions
      .filter((action) => !isRemoval(action))
      .flatMap((action) => [...((action.Kind === 'service' && before.get(action.Name)) || []), action]),
    ...(before.get('') ?? []),
    ...actions.filter((action) => isRemoval(action) && action.Kind !== 'service'),
  ]
}

/** Whether a one-shot service runs if it gets this spec. */
function getsTask(view: StoreView, current: Service | undefined, spec: ServiceSpec): boolean {
  if (hasZeroReplicas(spec)) return false
  const last = current && newestTask(view.tasksOfService(current.id))
  if (!last || last.desiredState === 'remove' || (hasEnded(last) && last.status.state !== 'complete')) return true
  return outdatedWith(view, current, spec)(last)
}

function stepText({ image, command = [] }: PreStartStep): string {
  return [...(image === undefined ? [] : [repositoryOfImage(image)]), ...command].join(' ')
}

/** Drops the removal of networks, secrets and configs that a release needs, if that release is still kept after this deployment. */
function withoutNeeded(
  view: StoreView,
  stack: string,
  actions: readonly PlannedAction[],
  makesRelease: boolean,
): readonly PlannedAction[] {
  const isCleanUp = ({ Kind, Action }: PlannedAction): boolean => Action === 'remove' && Kind !== 'service'
  if (!actions.some(isCleanUp)) return actions
  const history = view.releasesOf(stack)
  const newest = history.at(-1)
  const next: readonly Release[] = makesRelease && newest ? [{ ...newest, cause: 'deploy', state: 'live' }] : []
  const expiring = new Set(surplusReleases(view, [...history, ...next]))
  const kept = wholeView(view)
    .list('release')
    .filter((release) => !expiring.has(release))
  // The running specs become a release of their own before they are replaced, so keep their networks, secrets and configs too.
  const running = view.servicesOfStack(stack).map(({ spec }) => spec)
  const needed = objectsOf(view, [...specsOfReleases(view, kept), ...running])
  return actions.filter((action) => !isCleanUp(action) || !needed.has(action.ID ?? ''))
}
