// The requests that store a release: deploy and rollback. They check everything first, and leave the rest to the release controller.

import { isDeepStrictEqual } from 'node:util'
import { userName } from '../../../api/cluster/audit.ts'
import { LEVELS, requireLevel } from '../../../api/feature-levels.ts'
import { LIMITS } from '../../../api/limits.ts'
import type { Release } from '../../../api/objects.ts'
import { projectCommand } from '../../../api/projects/project-command.ts'
import { graceMsOf } from '../../../api/projects/stop-timeout.ts'
import { deployedNames, renamed, renamings, restoredNames } from '../../../api/projects/stored-names.ts'
import type { Caller } from '../../../api/rbac/caller.ts'
import { ADMIN } from '../../../api/rbac/rights.ts'
import type { DeployRequest, ReleaseAnswer, ReleaseOptions, RollbackRequest } from '../../../api/releases/json.ts'
import type { CleanedObject } from '../../../api/releases/records.ts'
import { keptPortsWarning } from '../../../api/revisions/rollback-spec.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { isSameSpec } from '../../../api/specs/spec-equality.ts'
import { MAX_FIRST_START_MS } from '../../../api/tasks/first-start.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { checkCount } from '../../../api/validation/sizes.ts'
import { CodedError } from '../../../lib/errors.ts'
import type { Asker } from '../../rbac/authorize-change.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import { cleanUpOf, isWaiting, nextRemovals } from '../../releases/clean-up.ts'
import { currentNames } from '../../releases/current-names.ts'
import { lastingRevisions, lastingServices, releasedServices, rollbackRevisions } from '../../releases/history.ts'
import { type Content, type Draft, nextTransaction } from '../../releases/new-release.ts'
import { outsideChanges, recordOf } from '../../releases/outside-changes.ts'
import { partialRelease } from '../../releases/partial-release.ts'
import { restoringSteps } from '../../releases/release-steps.ts'
import { isSteady } from '../../releases/step-watches.ts'
import { redeployed, rightsFor } from '../../releases/step-writes.ts'
import { isOfRemovedStack, removalOf } from '../../releases/trim-history.ts'
import { requireStopTimes } from '../../specs/service-changes.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { type StoreView, type Transaction, updateTo } from '../../store/types.ts'
import { hasZeroReplicas } from '../../tasks/service-settings.ts'
import { withoutStop } from '../../tasks/stopped-service.ts'
import type { ControlContext } from '../context.ts'
import { externalMoveWarnings } from '../services/external-move-warnings.ts'
import { scaleDownWarnings } from '../services/scale-down-warnings.ts'
import { loginWarnings, specWarnings } from '../services/services.ts'
import { deployOutcome } from './deploy-outcome.ts'
import { checkDeployment, checkRouteContents, checkSteps, requireRestorable } from './release-checks.ts'
import { rollbackTarget } from './rollback-target.ts'
import { rollbackWarnings } from './shared-payloads.ts'

export interface StoredRelease {
  readonly outcome: ReleaseAnswer['Outcome']
  readonly release: Release
  /** the warnings about each service, by service name */
  readonly warnings: ReadonlyMap<string, readonly string[]>
}

type Intent =
  | Omit<Draft, 'id' | 'stack' | 'user'>
  | { readonly outcome: 'unchanged' | 'busy'; readonly release: Release }

/** @throws {CodedError} with the first service that the cluster would refuse */
export async function deployRelease(
  context: ControlContext,
  caller: Caller,
  stack: string,
  request: DeployRequest,
): Promise<StoredRelease> {
  const { view, clock, rights = ADMIN } = context
  const repeated = view.get('release', context.objectId)
  if (repeated) return { outcome: 'new', release: repeated, warnings: new Map() }
  const stopGraceMs = graceMsOf(request.StopSeconds?.toString() ?? '')
  if (stopGraceMs !== undefined) requireStopTimes(view)
  const { FirstStartMs: firstStartMs } = request
  if (firstStartMs !== undefined) checkFirstStart(view, firstStartMs)
  const asker = { caller, rights }
  const specs = checkDeployment(view, asker, stack, request)
  checkRouteContents({ before: view, after: wholeView(view) }, stack, specs, request)

  const services = releasedServices(view, stack)
  const warnings = new Map<string, readonly string[]>()
  const named = specs.map((spec, at): Content => {
    const [name, sent] = [spec.Name ?? '', request.Services[at]?.RegistryAuth ?? '']
    const current = services.get(name)
    const next = current && redeployed({ wallMs: clock.wallMs(), rights }, current, spec, sent)
    warnings.set(name, [
      ...specWarnings(view, spec, current?.spec),
      ...(current && next ? loginWarnings(rights, sent, current, next) : []),
    ])
    return { spec, registryAuth: next?.registryAuth ?? sent }
  })
  const stored = await store(context, caller, stack, (now): Intent => {
    const newest = now.releasesOf(stack).at(-1)
    const { outcome, steps } = deployOutcome(now, stack, specs, request)
    if (newest && outcome !== 'new') return { outcome, release: newest }
    const stepped = new Set(steps.map(({ service }) => service))
    const others = [...lastingServices(now, stack)].flatMap(([name, service]) => (stepped.has(name) ? [] : [service]))
    checkCount('services in a release', LIMITS.releaseServices, steps.length + others.length)
    const before = currentNames(now, stack)
    // A service from a backup takes no name from one that exists.
    const unchanged = request.Restore ? lastingServices(now, stack).keys() : []
    const containerNames = restoredNames(deployedNames(before, request.Services), before, unchanged)
    const optional = [...stepped].filter((name) => request.Optional?.includes(name))
    const ofCompose = {
      ...(stopGraceMs !== undefined && { stopGraceMs }),
      ...(firstStartMs !== undefined && { firstStartMs }),
      ...(optional.length > 0 && { optional }),
    }
    const options = { ...optionsOf(request), ...cleanUpOf(now, stack, request.CleanUp), containerNames, ...ofCompose }
    return { cause: request.Restore ? 'restore' : 'deploy', asker, steps, contents: [...named, ...others], ...options }
  })
  if (stored.outcome === 'unchanged') await renameContainers(context, stack, request.Services)
  if (stored.outcome !== 'busy') {
    await renewLogins(context, stack, named)
    await adoptZeroReplicas(context, specs)
    await startUnchanged(context, stored, specs)
  }
  return { ...stored, warnings }
}

/** @throws {CodedError} NO_SUCH_OBJECT, FAILED_PRECONDITION if there is no such release to return to */
export async function rollBackRelease(
  context: ControlContext,
  caller: Caller,
  stack: string,
  request: RollbackRequest,
  checkOnNodes?: (target: Release) => Promise<void>,
): Promise<StoredRelease> {
  const { view, rights = ADMIN } = context
  if (view.servicesOfStack(stack).length === 0)
    throw new CodedError('NO_SUCH_OBJECT', `nothing found in stack: ${stack}`)
  const isRepeated = view.get('release', context.objectId) !== undefined
  if (checkOnNodes && !isRepeated) await checkOnNodes(rollbackTarget(view, view.releasesOf(stack), request.Number))
  const asker: Asker = { caller, rights: rightsFor('rollback', rights) }
  let ofChanges: readonly string[] = []
  let ofPorts: readonly string[] = []
  const stored = await store(context, caller, stack, (now): Intent => {
    const history = now.releasesOf(stack)
    const target = rollbackTarget(now, history, request.Number)
    requireRestorable(wholeView(now), target)
    const earlier = lastingRevisions(now, target)
    const revisions = rollbackRevisions(now, stack, earlier)
    ofPorts = [...revisions].flatMap(([name, { spec }]) => keptPortsWarning(earlier.get(name)?.spec ?? spec, spec))
    const steps = restoringSteps(now, stack, revisions)
    const newest = history.at(-1)!
    const before = currentNames(now, stack)
    const containerNames = restoredNames(before, target.containerNames, revisions.keys())
    const keepsNames = renamings(before, containerNames).length === 0
    if (newest.state === 'live' && keepsNames && steps.every(({ action }) => action === 'keep'))
      return { outcome: 'unchanged', release: newest }
    const contents = [...revisions.values()]
    const specs = contents.map(({ spec }) => spec)
    checkSteps(now, asker, stack, steps, specs)
    ofChanges = specs.flatMap((spec) => [...scaleDownWarnings(now, spec), ...externalMoveWarnings(now, spec)])
    return {
      cause: 'rollback',
      restores: target.number,
      asker: { caller, rights },
      steps,
      contents,
      containerNames,
      ...optionsOf(request),
    }
  })
  const specs = [...lastingRevisions(view, stored.release).values()].map(({ spec }) => spec)
  const stopped = specs.flatMap(({ Name = '' }) => (view.byName('service', Name)?.stopped ? Name : []))
  const ofStop =
    stopped.length > 0
      ? [`these services stay stopped until \`${projectCommand('compose', stack)} start\`: ${stopped.join(', ')}`]
      : []
  const warnings =
    stored.outcome === 'new' ? [...rollbackWarnings(view, stack, specs), ...ofChanges, ...ofPorts, ...ofStop] : ofPorts
  return { ...stored, warnings: new Map([[specs[0]?.Name ?? '', warnings]]) }
}

/** Removes the stack's releases. This also stops a running release from making further changes. */
export async function removeHistory(context: ControlContext, stack: string): Promise<void> {
  await proposeCurrent(context, (view) => {
    const history = view.releasesOf(stack)
    return history.length === 0 ? undefined : history.map(removalOf)
  })
}

async function store(
  context: ControlContext,
  caller: Caller,
  stack: string,
  intent: (view: StoreView) => Intent,
): Promise<Omit<StoredRelease, 'warnings'>> {
  const { objectId: id, clock, random } = context
  const user = caller.as ?? userName(caller.identity)
  let result: Omit<StoredRelease, 'warnings'> | undefined
  const build = (view: StoreView): Transaction | undefined => {
    const release = view.get('release', id)
    if (release) {
      result = { outcome: 'new', release }
      return undefined
    }
    const moment = { nowMs: clock.wallMs(), random }
    const history = view.releasesOf(stack)
    if (isOfRemovedStack(view, history)) return history.map(removalOf)
    // Record changes made outside releases first, or a failed release could not roll back to what is running now.
    const changes = outsideChanges(view, stack)
    if (changes)
      return nextTransaction(
        view,
        evaluatedAtOnce(view, recordOf(view, stack, changes, random.id()), moment.nowMs),
        moment,
      )
    const wanted = intent(view)
    if (!('outcome' in wanted)) return nextTransaction(view, { ...wanted, id, stack, user }, moment)
    result = wanted
    return undefined
  }
  while (!result) await proposeCurrent(context, build)
  return result
}

function checkFirstStart(view: StoreView, firstStartMs: number): void {
  requireLevel(view.cluster(), LEVELS.firstStartTimes, 'a time for the first start of tasks')
  if (firstStartMs > MAX_FIRST_START_MS) throw refusal(`FirstStartMs must be at most ${MAX_FIRST_START_MS}`)
}

function evaluatedAtOnce(view: StoreView, draft: Draft, nowMs: number): Draft {
  const whole = wholeView(view)
  if (partialRelease(whole, draft.stack)) return draft
  if (![...lastingServices(whole, draft.stack).values()].every((service) => isSteady(whole, service, nowMs)))
    return draft
  return { ...draft, state: 'live', steps: draft.steps.map((step) => ({ ...step, state: 'done' })) }
}

function optionsOf({
  Message = '',
  RollbackOnFailure = false,
  Detach = false,
  TimeoutMs = 0,
}: ReleaseOptions): Partial<Draft> {
  return { message: Message, rollsBackOnFailure: RollbackOnFailure, isDetached: Detach, timeoutMs: TimeoutMs }
}

/** Names that are the only change join the newest release. */
async function renameContainers(
  context: ControlContext,
  stack: string,
  services: DeployRequest['Services'],
): Promise<void> {
  await proposeCurrent(context, (view) => {
    const newest = wholeView(view).releasesOf(stack).at(-1)
    const names = deployedNames(newest?.containerNames, services)
    return newest && !isDeepStrictEqual(names, newest.containerNames) ? [updateTo(renamed(newest, names))] : undefined
  })
}

/** Updates registry logins without creating a release, because many registries' tokens change with every deployment. */
async function renewLogins(context: ControlContext, stack: string, contents: readonly Content[]): Promise<void> {
  const { clock, rights = ADMIN } = context
  const waiting = new Set(
    context.view
      .releasesOf(stack)
      .at(-1)
      ?.steps.filter(({ state }) => state === 'waiting')
      .map(({ service }) => service),
  )
  const renew = ({ spec, registryAuth }: Content): Promise<number> =>
    proposeCurrent(context, (view) => {
      const current = view.byName('service', spec.Name ?? '')
      if (
        !current ||
        waiting.has(spec.Name ?? '') ||
        current.registryAuth === registryAuth ||
        !isSameSpec(current.spec, spec)
      )
        return undefined
      const next = {
        ...redeployed({ wallMs: clock.wallMs(), rights }, current, current.spec, registryAuth),
        jobStatus: current.jobStatus,
      }
      return [{ kind: 'update', object: next, expectedVersion: current.meta.version }]
    })
  await Promise.all(contents.map(renew))
}

/** Ends the waits for services that a user has scaled to 0 and that the deployment leaves there. They may have no step that writes them. */
async function adoptZeroReplicas(context: ControlContext, specs: readonly ServiceSpec[]): Promise<void> {
  const adopt = ({ Name = '' }: ServiceSpec): Promise<number> =>
    proposeCurrent(context, (view) => {
      const current = view.byName('service', Name)
      return current?.scaled === 'to-zero' ? [updateTo({ ...current, scaled: undefined })] : undefined
    })
  await Promise.all(specs.filter(hasZeroReplicas).map(adopt))
}

/** Starts the stopped services of a deployment that no step will write. */
async function startUnchanged(
  context: ControlContext,
  { release }: Pick<StoredRelease, 'release'>,
  specs: readonly ServiceSpec[],
): Promise<void> {
  const written = new Set(release.steps.flatMap(({ service, state }) => (state === 'waiting' ? service : [])))
  const start = ({ Name = '' }: ServiceSpec): Promise<number> =>
    proposeCurrent(context, (view) => {
      const current = view.byName('service', Name)
      return current?.stopped && !written.has(Name)
        ? [updateTo(withoutStop(current, context.clock.wallMs()))]
        : undefined
    })
  await Promise.all(specs.map(start))
}

/** Removes unused objects at once, for a deployment that creates no release. */
export async function cleanUpNow(
  context: ControlContext,
  caller: Caller,
  stack: string,
  ids: readonly string[] | undefined,
): Promise<readonly CleanedObject[]> {
  const asker = (): Asker => ({ caller, rights: context.rights ?? ADMIN })
  let { cleanUp = [] } = cleanUpOf(context.view, stack, ids)
  while (cleanUp.some(isWaiting)) {
    const before = cleanUp
    await proposeCurrent(context, (view) => {
      const next = nextRemovals(wholeView(view), stack, before, asker)
      cleanUp = next.cleanUp
      return next.removals.length > 0 ? next.removals : undefined
    })
  }
  return cleanUp
}
