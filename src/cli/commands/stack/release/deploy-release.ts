// Deploys a plan as a release. The leader creates the networks, secrets and configs that are sent with the release, and removes unused ones
// when the release is live. Objects that do not fit into that request, swarmctl creates before it.

import { LEVELS } from '../../../../api/feature-levels.ts'
import { preStartSteps, releaseSteps } from '../../../../api/hooks/pre-start.ts'
import { LIMITS } from '../../../../api/limits.ts'
import type { ReleaseAnswer } from '../../../../api/releases/json.ts'
import type { BaseObject, StackPlan } from '../../../../api/stacks/stack-plan.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import type { Context } from '../../../command.ts'
import type { ApiClient } from '../../../docker/client.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { RunningFill } from '../copy/running-fill.ts'
import { announceObject, CreatedObjects, isRefusal } from '../created-objects.ts'
import { type DesiredStack, wantedStack } from '../desired-stack.ts'
import { makePlan } from '../make-plan.ts'
import { gapLines } from '../plan-text.ts'
import { plannedLine, plannedServices, type ServiceOptions, warnOfService } from '../planned-services.ts'
import type { Removal } from '../stack-objects.ts'
import { sendableStopSeconds, stoppedByPlan } from '../stop-time.ts'
import { awaitRelease } from './await-release.ts'
import type { ReleaseFlags } from './release-flags.ts'
import { ReleaseWatch } from './release-watch.ts'
import { fitsOneRequest, isNewObject, type SentRequest, StackReleases, sentObjects } from './stack-releases.ts'

/**
 * The most times that a deployment is planned while it conflicts with other deployments. A few attempts are enough, because each conflict
 * means that another deployment has made progress.
 */
const MOST_PLANS = 10

export interface ReleaseChoice extends ServiceOptions, ReleaseFlags {
  readonly rollsBackOnFailure: boolean
  /** The plan was read from a file, so it must not be replaced by a new plan. */
  readonly isPlanFixed: boolean
  /** whether the services must wait for another stack's data */
  readonly takesData?: boolean
}

/**
 * Returns the stack's releases if the deployment can be a release, or undefined if swarmctl must send Docker's requests itself.
 * @throws {CliError} if the deployment needs a release, and none is possible
 */
export async function releasesFor(
  context: Context,
  { desired: { services }, plan }: { readonly desired: DesiredStack; readonly plan: StackPlan },
  {
    message,
    rollsBackOnFailure,
    stopSeconds,
    firstStartMs,
    takesData,
  }: Pick<ReleaseChoice, 'message' | 'rollsBackOnFailure' | 'stopSeconds' | 'firstStartMs' | 'takesData'>,
): Promise<StackReleases | undefined> {
  // A leader of 0.9.0 would ignore the time, and stop a migration after ten minutes.
  if (firstStartMs !== undefined && (plan.FeatureLevel ?? 0) < LEVELS.firstStartTimes)
    throw new CliError(
      `--first-start needs feature level ${LEVELS.firstStartTimes}: upgrade swarmd on every manager, or leave the flag out. Nothing was changed.`,
    )
  const client = await context.client()
  const seconds = await sendableStopSeconds(client, stopSeconds, stoppedByPlan(plan))
  const isSwarmd = plan.StoreVersion !== undefined
  const others = plan.Base.filter(({ Kind }) => Kind === 'service').map(({ Name }) => Name)
  const count = new Set([...others, ...services.map(({ Spec }) => Spec.Name)]).size
  if (isSwarmd && services.length > 0 && count <= LIMITS.releaseServices)
    return new StackReleases(client, context.clock, plan.Stack)
  // `pre_start` steps need a release, except steps with `per_replica`. A Docker Engine cannot run `per_replica` steps either: it
  // would store their label and ignore it.
  const hooked = services.find(({ Spec }) => (isSwarmd ? releaseSteps : preStartSteps)(Spec.Labels).length > 0)
  const needs = [
    ...(rollsBackOnFailure && services.length > 0 ? ['rollback on failure'] : []),
    ...(message !== '' && services.length > 0 ? ['--message'] : []),
    ...(seconds !== undefined && stoppedByPlan(plan).length > 0 ? ['--timeout'] : []),
    ...(firstStartMs !== undefined && services.length > 0 ? ['--first-start'] : []),
    ...(takesData && services.length > 0 ? ['--data-from'] : []),
    ...(hooked ? [`pre_start of ${hooked.Spec.Name}`] : []),
  ]
  if (needs.length === 0) return undefined
  const lack = isSwarmd ? `a stack of at most ${LIMITS.releaseServices} services` : 'a cluster of swarmd'
  throw new CliError(`${needs.join(' and ')} ${needs.length === 1 ? 'needs' : 'need'} ${lack}. Nothing was changed.`)
}

export async function deployRelease(
  context: Context,
  releases: StackReleases,
  { desired, plan }: { readonly desired: DesiredStack; readonly plan: StackPlan },
  choice: ReleaseChoice,
  fill?: RunningFill,
): Promise<void> {
  const client = await context.client()
  const watch = new ReleaseWatch(context, releases, choice)
  const deployment = new Deployment({ context, client, releases, watch, desired, choice }, plan)
  // The running release waits for the fill too, and the timeout must not count that.
  if (plan.Release?.Outcome === 'busy') await fill?.follow()
  const answer = await (fill ? fill.explaining(() => deployment.store()) : deployment.store())
  deployment.announce(answer)
  if (!choice.detach) await fill?.follow()
  const names = new Set(desired.services.map(({ Spec }) => Spec.Name))
  if (await awaitRelease(context, answer, (name) => names.has(name), { ...choice, releases, watch }))
    await deployment.reportCleanUp(answer)
}

interface Parts {
  readonly context: Context
  readonly client: ApiClient
  readonly releases: StackReleases
  readonly watch: ReleaseWatch
  readonly desired: DesiredStack
  readonly choice: ReleaseChoice
}

class Deployment {
  readonly #parts: Parts
  readonly #created: CreatedObjects
  #plan: StackPlan
  #hasObjects = false

  constructor(parts: Parts, plan: StackPlan) {
    this.#parts = parts
    this.#plan = plan
    this.#created = new CreatedObjects(parts.context, parts.client)
  }

  /** Stores the release with its objects. If the release is refused, removes the objects that this deployment has created. */
  async store(): Promise<ReleaseAnswer> {
    const { watch, choice } = this.#parts
    try {
      return await watch.whenFree(async (isRepeated) => {
        if (isRepeated && !choice.isPlanFixed) this.#adopt(await this.#planAgain())
        return await this.#sendWithReplanning()
      })
    } catch (error) {
      if (isRefusal(error)) await this.#removeCreated()
      throw error
    }
  }

  /** Prints Docker's line and the warnings for each service. */
  announce({ Outcome, Release: { Steps }, Warnings }: ReleaseAnswer): void {
    const { context, desired, choice } = this.#parts
    const removed = Outcome === 'new' ? Steps.filter(({ Action }) => Action === 'remove') : []
    for (const name of removed.map(({ Service }) => Service).sort(compareText))
      context.stdout.write(`Removing service ${name}\n`)
    for (const action of this.#plan.Actions) {
      const { Kind, Name, Action } = action
      if (Kind !== 'service' || Action === 'remove') continue
      context.stdout.write(plannedLine(desired, action))
      warnOfService(context, Name, Object.hasOwn(Warnings, Name) ? Warnings[Name] : [], choice)
      if (Outcome === 'new') for (const text of gapLines(action)) context.stderr.write(`${Name}: ${text}\n`)
    }
  }

  /** Prints what the leader has cleaned up after the release. An error here does not affect the release. */
  async reportCleanUp({ Outcome, Release, CleanUp = [] }: ReleaseAnswer): Promise<void> {
    const { context, watch } = this.#parts
    const isOfRelease = Outcome === 'new' && this.#plan.Surplus?.length
    try {
      for (const { Kind, Name, State, Reason = '' } of isOfRelease ? await watch.cleanUpOf(Release) : CleanUp) {
        if (State === 'removed') context.stdout.write(`Removing ${Kind} ${Name}\n`)
        if (State === 'kept') context.stderr.write(`Keeping ${Kind} ${Name} for now: ${printable(Reason)}\n`)
      }
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      context.stderr.write(`Keeping unused networks, secrets and configs for now: ${error.message}\n`)
    }
  }

  /** Sends the release. After a refusal, makes a new plan; if that plan shows that somebody else has changed the objects, tries again. */
  async #sendWithReplanning(): Promise<ReleaseAnswer> {
    for (let plans = 1; ; plans++) {
      try {
        return await this.#ask()
      } catch (error) {
        if (!isRefusal(error) || this.#parts.choice.isPlanFixed || plans === MOST_PLANS) throw error
        const next = await this.#planAgain().catch((second: unknown) => {
          throw second instanceof CliError ? error : second
        })
        if (!changedByOthers(this.#plan, next, this.#created.all)) throw error
        this.#parts.context.stdout.write(`Stack ${next.Stack} has changed meanwhile: planning again\n`)
        this.#adopt(next)
      }
    }
  }

  async #ask(): Promise<ReleaseAnswer> {
    const { context, releases, desired } = this.#parts
    const plan = this.#plan
    if (!this.#hasObjects) {
      const coming = plan.Actions.filter(isNewObject).map(({ Kind, Name }) => ({ kind: Kind, name: Name, id: '' }))
      const request = { ...(await this.#request(coming)), ...sentObjects(desired, plan) }
      if (fitsOneRequest(request)) {
        const answer = await releases.deploy(request)
        if (answer.Outcome !== 'busy') for (const action of plan.Actions) announceObject(context, desired, action)
        return answer
      }
      await this.#created.create(desired, plan)
      this.#hasObjects = true
    }
    return await releases.deploy(await this.#request(this.#created.all))
  }

  /** @param created the plan's new objects; without ids if the leader creates them */
  async #request(created: readonly Removal[]): Promise<SentRequest> {
    const { context, watch, desired, choice } = this.#parts
    const { Surplus = [], Actions, FeatureLevel = 0 } = this.#plan
    const services = await plannedServices(context, desired, this.#plan, created, choice.sendAuth)
    const planned = new Set(Actions.filter(({ Action }) => Action === 'remove').map(({ ID }) => ID))
    return {
      Services: services.map(({ spec, auth, containerName, action: { Version } }) => ({
        Spec: spec,
        ...(auth !== '' && { RegistryAuth: auth }),
        ...(containerName !== undefined && { ContainerName: containerName }),
        ...(choice.isPlanFixed && Version !== undefined && { Version }),
      })),
      Prune: desired.prune,
      ...(desired.startsEnded && { StartEnded: true }),
      CleanUp: Surplus.filter((id) => !choice.isPlanFixed || planned.has(id)),
      ...(choice.stopSeconds !== undefined && FeatureLevel >= LEVELS.stopTimes && { StopSeconds: choice.stopSeconds }),
      ...(choice.firstStartMs !== undefined && { FirstStartMs: choice.firstStartMs }),
      ...(choice.optional?.length && !choice.rollsBackOnFailure && { Optional: choice.optional }),
      Message: choice.message,
      RollbackOnFailure: choice.rollsBackOnFailure,
      Detach: choice.detach,
      TimeoutMs: watch.timeoutMs,
    }
  }

  #planAgain(): Promise<StackPlan> {
    return makePlan(this.#parts.client, this.#plan.Stack, wantedStack(this.#parts.desired))
  }

  #adopt(plan: StackPlan): void {
    this.#plan = plan
    this.#hasObjects = false
  }

  /**
   * Removes the objects that this deployment has created. They are kept if another release is running, because that release may need them
   * for services that it has not written yet.
   */
  async #removeCreated(): Promise<void> {
    if (this.#created.all.length === 0) return
    const running = (await this.#parts.releases.list()).find(({ State }) => State === 'running')
    await this.#created.remove(() => running && `release ${running.Number} may need it`)
  }
}

/** Whether somebody else has created, relabelled or removed an object between the two plans. */
function changedByOthers(before: StackPlan, after: StackPlan, created: readonly Removal[]): boolean {
  const isObject = ({ Kind }: BaseObject): boolean => Kind !== 'service'
  const now = new Set(after.Base.filter(isObject).map(({ ID }) => ID))
  const planned = before.Base.filter(isObject).map(({ ID }) => ID)
  const isCreatedNow = ({ kind, name }: Removal): boolean =>
    before.Actions.some(({ Kind, Name, ID }) => Kind === kind && Name === name && ID === undefined)
  const known = new Set([...planned, ...created.filter(isCreatedNow).map(({ id }) => id)])
  const isRelabelled = before.Actions.some(
    ({ Kind, Action, ID, Version }) =>
      Kind !== 'service' &&
      Action === 'update' &&
      after.Base.some((each) => each.ID === ID && each.Version !== Version),
  )
  return isRelabelled || now.size !== known.size || [...now].some((id) => !known.has(id))
}
