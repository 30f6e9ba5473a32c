// `stack deploy` and `stack plan`. All errors in the files are found before the first change. A deployment is a release, which the
// leader applies. To a Docker Engine, and for a stack that is too large for a release, swarmctl sends Docker's requests one by one.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import { NODE_LOCAL_DRIVERS } from '../../../api/networks/node-local-network.ts'
import { withImageVolumesOf } from '../../../api/projects/left-project-volumes.ts'
import { isRunService } from '../../../api/projects/run-service.ts'
import type { InfoJson, NetworkJson } from '../../../api/responses/docker-json.ts'
import { CHANGES_EXIT_CODE, type StackPlan } from '../../../api/stacks/stack-plan.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import type { Context } from '../../command.ts'
import { releaseSetting } from '../../compose/compose-keys.ts'
import { convertSecrets } from '../../compose/convert-objects.ts'
import { meaningWarnings } from '../../compose/meaning-warnings.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { isUserDefinedNetwork, scopedName } from '../../compose/names.ts'
import { type ApiClient, DaemonError, orUndefined, restrictedRole } from '../../docker/client.ts'
import { CliError, refuseAll } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { withLastWarnings } from '../last-warnings.ts'
import { applyPlan, removeSurplus } from './apply-plan.ts'
import { buildImages, buildPlannedImages, modelToDeploy } from './builds.ts'
import { checkImages, readCompose } from './compose-input.ts'
import { type CopyChoice, copyChoice } from './copy/copy-flags.ts'
import { type CopySite, readCopySite } from './copy/copy-site.ts'
import { type CopyPlan, planCopy } from './copy/plan-copy.ts'
import { refusalAdvice } from './copy/refusal-advice.ts'
import { RunningFill } from './copy/running-fill.ts'
import { asInSource, withSourceImages } from './copy/source-images.ts'
import {
  type DesiredStack,
  desiredStack,
  type ImageChoice,
  pinImages,
  skippedJobWarnings,
  specsOf,
  wantedStack,
  withSpecs,
} from './desired-stack.ts'
import { handMadeWarnings } from './hand-made-clashes.ts'
import { refuseLostAccess, withoutHostAccess } from './host-access.ts'
import { leftVolumeTexts } from './left-volumes.ts'
import { makePlan } from './make-plan.ts'
import { networkAdvice } from './network-advice.ts'
import { withKnownDependencies } from './optional-dependencies.ts'
import { readPlan, requireUnchanged, withContents, writePlan } from './plan-file.ts'
import { hasChanges, planText } from './plan-text.ts'
import { refuseLiveFolders } from './refuse-live-folders.ts'
import { deployRelease, type ReleaseChoice, releasesFor } from './release/deploy-release.ts'
import { planInTurn } from './release/plan-in-turn.ts'
import { type ReleaseFlags, releaseFlags } from './release/release-flags.ts'
import { secondWriters } from './renamed-services.ts'
import { checkRouteContents } from './route-contents.ts'
import { checkStackName, stackServices } from './stack-objects.ts'
import { waitForServices } from './wait.ts'

export const PRUNE_WITH_NAMES = '--prune cannot be combined with names of services'

export interface Prepared {
  readonly stack: string
  readonly desired: DesiredStack
  readonly plan: StackPlan
  readonly warnings: ReadonlyMap<string, string>
  /** sends the images of --build to the nodes */
  readonly sendImages: () => Promise<void>
  /** undefined if the stack is no copy, and does not become one */
  readonly site?: CopySite | undefined
}

/** What a deployment changes after it has sent the images, and before it stores the release. */
export interface Preceding {
  readonly copy?: CopyPlan | undefined
  /** It comes after the copy's fill has begun, because that decides on which nodes the services have their data. */
  readonly placeData?: () => Promise<void>
}

/** Loaded Compose files, and the stack that they are for. */
export interface StackSource {
  readonly stack: string
  /** the services to deploy; empty: all */
  readonly only: readonly string[]
  readonly files: ComposeModel
  /** Set by `up`, which has already selected the dependencies of the named services. */
  readonly isProject?: true
  /** the answer of `requireManager`, if the caller has it; the engine starts several programs for each such answer */
  readonly info?: InfoJson
  /** It is called once the files are checked, and the daemon is known to be a manager. */
  readonly readSite: () => Promise<CopySite | undefined>
  /** what the files have and a deployment ignores */
  readonly warnings: readonly string[]
  /** adds what Compose's model has no keys for */
  readonly complete?: (desired: DesiredStack) => DesiredStack
}

export async function deployStack(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const asked = releaseFlags(flags)
  const choice = copyChoice(context, flags, operands.slice(1))
  const client = await context.client()
  const file = flags.maybe('plan')
  const prepared =
    file === undefined
      ? await prepare(context, client, flags, operands, choice)
      : await asPlanned(context, client, flags, operands, file)
  const copy = prepared.site && (await planCopy(context, prepared.site, specsOf(prepared.desired)))
  refuseAll(await leftVolumeTexts(client, prepared, flags.list('leave-volume')))
  if (copy) context.stdout.write(context.pasteable(copy.text))
  const folders = copy?.pairs.map(({ To }) => To).filter(isFolder) ?? []
  const final = folders.length > 0 ? await replanned(client, prepared, { ...prepared.desired, folders }) : prepared
  await withLastWarnings(context, (last) => deployPrepared(context, flags, final, { ...asked, last }, { copy }))
}

export async function deployPrepared(
  context: Context,
  flags: Flags,
  prepared: Prepared,
  asked: ReleaseFlags & Pick<ReleaseChoice, 'last'>,
  { copy, placeData }: Preceding = {},
): Promise<void> {
  const client = await context.client()
  const { stack, desired, plan, warnings } = prepared
  checkRouteContents(desired, plan)
  const choice: ReleaseChoice = {
    ...asked,
    rollsBackOnFailure: switchOr(flags, 'rollback-on-failure', desired.rollsBackOnFailure),
    isPlanFixed: flags.changed('plan'),
    sendAuth: flags.on('with-registry-auth'),
    takesData: flags.changed('data-from'),
    told: new Set(plan.Warnings),
    warnings,
  }
  const isRun = desired.services.length === 1 && isRunService(desired.services[0]!.Spec)
  const releases = isRun ? undefined : await releasesFor(context, prepared, choice)
  for (const warning of plan.Warnings ?? []) context.stderr.write(`${warning}\n`)
  await prepared.sendImages()
  const isFilling = (await copy?.apply(specsOf(desired))) === true
  const fill = isFilling ? new RunningFill(context, stack, choice) : undefined
  await (fill ? fill.explaining(async () => await placeData?.()) : placeData?.())
  if (releases) return await deployRelease(context, releases, prepared, choice, fill)
  const due = isRun ? await planInTurn(context, stack, desired, choice) : plan
  const deployed = await applyPlan(context, client, desired, due, { ...choice, undoesOnRefusal: true })
  // A run's service has no tasks to wait for. Its plan expects a release, and so would remove objects that the oldest one still needs.
  if (isRun) return
  if (!choice.detach) await waitForServices(context, stack, deployed, choice)
  await removeSurplus(context, client, plan)
}

export async function showPlan(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const format = flags.maybe('format') ?? 'text'
  if (format !== 'text' && format !== 'json')
    throw new CliError(`invalid format ${quote(format)}: must be text or json`)
  const client = await context.client()
  const prepared = await prepare(context, client, flags, operands, {})
  const { desired, plan } = prepared
  await reviewPlan(context, prepared)
  for (const text of await leftVolumeTexts(client, prepared, [])) context.stderr.write(`${text}\n`)
  const out = flags.maybe('out')
  if (out !== undefined) await writePlan(out, { desired, plan })
  if (!flags.on('quiet')) {
    context.stdout.write(
      format === 'json' ? `${JSON.stringify(plan, undefined, 2)}\n` : planText(plan, context.pasteable),
    )
  }
  if (hasChanges(plan)) throw new CliError('', CHANGES_EXIT_CODE)
}

/** Prints the warnings of a deployment that does not take place. @throws {CliError} if the cluster cannot deploy it */
export async function reviewPlan(context: Context, prepared: Prepared): Promise<void> {
  const { desired, plan, warnings } = prepared
  checkRouteContents(desired, plan)
  await releasesFor(context, prepared, { message: '', rollsBackOnFailure: desired.rollsBackOnFailure === true })
  for (const warning of [...(plan.Warnings ?? []), ...warnings.values()]) context.stderr.write(`${warning}\n`)
}

async function prepare(
  context: Context,
  client: ApiClient,
  flags: Flags,
  operands: readonly string[],
  choice: CopyChoice,
): Promise<Prepared> {
  const [stack = '', ...only] = operands
  if (stack === '') throw new CliError('a STACK is required without --plan')
  checkStackName(stack)
  const warnings: string[] = []
  const onWarning = (text: string) => void warnings.push(text)
  const files = await readCompose(context, flags, { onWarning, isBuilding: flags.on('build') })
  for (const text of meaningWarnings(files, only)) context.stderr.write(`${text}\n`)
  const readSite = () => readCopySite(client, stack, choice)
  const prepared = await prepareStack(context, client, flags, { stack, only, files, warnings, readSite })
  for (const text of await handMadeWarnings(client, files, stack, only)) context.stderr.write(`${text}\n`)
  return prepared
}

/** Checks, builds and plans. Nothing changes in the cluster. */
export async function prepareStack(
  context: Context,
  client: ApiClient,
  flags: Flags,
  source: StackSource,
): Promise<Prepared> {
  const { stack, only, files, complete = (desired) => desired } = source
  const isStrict = flags.on('strict')
  const left: string[] = []
  const onWarning = (text: string) => void (isStrict ? left.push(text) : context.stderr.write(`${text}\n`))
  for (const text of source.warnings) onWarning(text)
  const model = await modelToDeploy(flags, stack, files)
  checkImages(model)
  const choice = imageChoice(flags)
  if (only.length > 0 && flags.on('prune')) throw new CliError(PRUNE_WITH_NAMES)
  const keepsScale = switchOr(flags, 'keep-scale', releaseSetting(model, 'keep_scale'))
  const hasDependencies = only.some((name) => model.services.get(name)?.depends_on?.size)
  const existing = new Set(
    hasDependencies ? (await stackServices(client, stack)).map(({ Spec }) => Spec.Name ?? '') : [],
  )
  const asked = complete(desiredStack(stack, model, { only, existing, prune: flags.on('prune'), keepsScale }))
  for (const text of skippedJobWarnings(model, source.isProject ? [] : only)) context.stderr.write(`${text}\n`)
  const info = source.info ?? (await requireManager(client))
  const copy = await source.readSite()
  const known = await withKnownDependencies(client, asked.services, onWarning)
  const { services, warning } = withoutHostAccess(known, info.Swarm?.Cluster?.Spec)
  if (warning !== undefined) {
    refuseLostAccess(asked.services, await stackServices(client, stack))
    onWarning(warning)
  }
  if (left.length > 0)
    throw new CliError(`--strict: nothing is deployed, because these settings would be ignored:\n${left.join('\n')}`)
  const wanted = { ...asked, services }
  await requireExternalNetworks(client, stack, wanted)
  if (wanted.isProject) await refuseNodeNetworks(client, wanted)
  const specs = services.map(({ Spec }) => Spec)
  const inFile = [...model.services.keys()].map((key) => scopedName(stack, key))
  const current = await stackServices(client, stack)
  const currentSpecs = current.map(({ Spec }) => Spec)
  for (const { text, isDatabase } of wanted.prune ? [] : secondWriters(specs, inFile, currentSpecs)) {
    // Only `up` refuses. `stack deploy` just warns, to stay compatible with Docker.
    if (isDatabase && source.isProject && !flags.on('dry-run')) throw new CliError(`${text}\nNothing was changed.`)
    context.stderr.write(`${text}\n`)
  }
  if (!source.isProject) await refuseLiveFolders(client, stack, model, currentSpecs)
  const built = await buildImages(context, client, flags, { stack, files }, services)
  const withBuilds = withSpecs({ ...wanted, services: built.services }, (spec) => {
    const before = currentSpecs.find(({ Name }) => Name === spec.Name)
    return source.isProject ? spec : withImageVolumesOf(before ?? (copy && asInSource(copy, spec)), spec)
  })
  const isLikeSource = copy !== undefined && choice.resolve !== 'always'
  const chosen = isLikeSource ? withSourceImages(copy, withBuilds, currentSpecs) : withBuilds
  const { desired, warnings } = await pinImages(context, client, chosen, current, choice)
  const plan = await makePlan(client, stack, wantedStack(desired)).catch((error: unknown) => {
    const advice = copy ? refusalAdvice(copy, specs) : []
    throw error instanceof DaemonError && advice.length > 0
      ? new CliError([error.message, ...advice].join('\n'))
      : error
  })
  return { stack, desired, plan, warnings, sendImages: built.send, site: copy }
}

export async function replanned(client: ApiClient, prepared: Prepared, desired: DesiredStack): Promise<Prepared> {
  if (desired === prepared.desired) return prepared
  return { ...prepared, desired, plan: await makePlan(client, prepared.stack, wantedStack(desired)) }
}

/** Reads a plan from a file and checks that the cluster's objects have not changed since the plan was made. */
async function asPlanned(
  context: Context,
  client: ApiClient,
  flags: Flags,
  operands: readonly string[],
  file: string,
): Promise<Prepared> {
  const kept = readPlan(file)
  const stack = kept.plan.Stack
  if (operands.length > 0 && (operands.length > 1 || operands[0] !== stack)) {
    throw new CliError(`the plan is for stack ${stack}: leave out ${operands.join(' ')}`)
  }
  const forFiles = flags.changed('compose-file') ? [] : ['env-file']
  const wrong = [...forFiles, 'allow-outside', 'keep-scale', 'prune', 'resolve-image', 'strict'].find((name) =>
    flags.changed(name),
  )
  if (wrong) throw new CliError(`--${wrong} cannot be combined with --plan, because the plan is already made`)
  await requireManager(client)
  const sendImages = await buildPlannedImages(context, client, flags, stack, kept.desired.services)
  const plan = await makePlan(client, stack, wantedStack(kept.desired))
  requireUnchanged(stack, kept.plan, plan)
  const given = flags.changed('compose-file')
    ? async () => convertSecrets(stack, await readCompose(context, flags, { onWarning: () => {} }))
    : undefined
  const secrets = await withContents({ desired: kept.desired, plan }, given)
  return { stack, desired: { ...kept.desired, secrets }, plan, warnings: new Map(), sendImages }
}

/** The value of the flag `name` if the user gave it, even as `--flag=false`; otherwise the setting from the Compose files. */
function switchOr(flags: Flags, name: string, setting: boolean | undefined): boolean {
  return flags.changed(name) ? flags.on(name) : setting === true
}

function imageChoice(flags: Flags): ImageChoice {
  const resolve = flags.maybe('resolve-image') ?? 'always'
  if (resolve !== 'always' && resolve !== 'changed' && resolve !== 'never') {
    throw new CliError(`invalid option ${resolve} for flag --resolve-image`)
  }
  return { resolve, sendAuth: flags.on('with-registry-auth') }
}

export async function requireManager(client: ApiClient): Promise<InfoJson> {
  const info = await client.json<InfoJson>('GET', '/info')
  if (info.Swarm?.ControlAvailable) return info
  throw new DaemonError(
    `this node is not a swarm manager. Use "${PROGRAM} swarm init" or "${PROGRAM} swarm join" to connect this node to swarm and try again`,
    503,
  )
}

/** Refuses early with advice, because the cluster's own error has Docker's text, which suggests no fix. */
async function refuseNodeNetworks(client: ApiClient, { networks }: DesiredStack): Promise<void> {
  for (const { Name, Driver } of networks.own.filter((one) => NODE_LOCAL_DRIVERS.has(one.Driver))) {
    const network = await orUndefined(client.json<NetworkJson>('GET', `/networks/${encodeURIComponent(Name)}`))
    if (network?.Scope !== 'swarm')
      throw new CliError(`network ${Name}: a project cannot create a ${Driver} network. ${networkAdvice(Driver)}`)
  }
}

async function requireExternalNetworks(
  client: ApiClient,
  stack: string,
  { networks, isProject }: DesiredStack,
): Promise<void> {
  for (const name of networks.external.filter(isUserDefinedNetwork)) {
    const network = await orUndefined(client.json<NetworkJson>('GET', `/networks/${encodeURIComponent(name)}`))
    if (!network) {
      const advice = (await restrictedRole(client))
        ? `If it exists, an admin can allow it: ${PROGRAM} stack allow ${stack} --network ${name}`
        : 'You need to create a swarm-scoped network before the stack is deployed'
      throw new CliError(`network ${quote(name)} is declared as external, but could not be found. ${advice}`)
    }
    if (network.Scope !== 'swarm') {
      throw new CliError(
        `network ${quote(name)} is declared as external, but it is not in the right scope: ${quote(network.Scope)} instead of "swarm"${isProject ? `. ${networkAdvice(network.Driver ?? '')}` : ''}`,
      )
    }
  }
}
