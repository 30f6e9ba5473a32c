// `swarmctl up`: brings a planned project's data and images to the cluster, and hands it to the deployment of `stack deploy`.

import { Writable } from 'node:stream'
import type { RouteJson } from '../../../api/http/route-json.ts'
import type { DataPair } from '../../../api/rbac/stack-copy.ts'
import type { TaskJson } from '../../../api/responses/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { PROJECT_PATH_LABEL } from '../../../api/stacks/project-files.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { readMovedIn } from '../../docker/moved-in.ts'
import { CliError, ignoreCliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { alignColumns, LISTING } from '../../output/table.ts'
import { type LastWarnings, withLastWarnings } from '../last-warnings.ts'
import { planCopy } from '../stack/copy/plan-copy.ts'
import { deployPrepared, PRUNE_WITH_NAMES, type Prepared, replanned, reviewPlan } from '../stack/deploy.ts'
import { type DesiredStack, withImage, withNeededPayloads, withSpecs } from '../stack/desired-stack.ts'
import { planText } from '../stack/plan-text.ts'
import { releaseFlags } from '../stack/release/release-flags.ts'
import { StackReleases } from '../stack/release/stack-releases.ts'
import { plannedFilters, stackServices } from '../stack/stack-objects.ts'
import { addressRows } from './addresses.ts'
import { requireNodesForPacks } from './byte-name-nodes.ts'
import { carriedSources, refuseCarry } from './carry-data.ts'
import { adoptionWarnings, type Known, withPlannedHabits, withUnlistedVolumes } from './compose-habits.ts'
import { goneNamesText, renamingsText, sameNameWarnings } from './container-names.ts'
import { copiedData } from './copied-data.ts'
import { contentsOf, type DataPlan, planData } from './data-plan.ts'
import type { DataSite } from './data-site.ts'
import { refuseDataSwitch } from './data-switches.ts'
import { deadAddressWarnings } from './dead-addresses.ts'
import { allSpecs, clusterVolumes } from './deployed-project.ts'
import { endedWarnings } from './ended-services.ts'
import { planGuard } from './guard-plan.ts'
import { historyOf, type ImageFate, imageFate, inheritedFate, withSiblingImages } from './kept-images.ts'
import { lateWriteWarnings } from './late-writes.ts'
import { leftDataText, noteLeftData, plannedLeftDataText } from './left-data.ts'
import { siblingWarnings } from './lost-neighbours.ts'
import { movedWarnings, withMovedLabels } from './moved-labels.ts'
import { hostnames, socketWarnings } from './one-node.ts'
import { planPorts } from './plan-ports.ts'
import { type PlannedProject, planProject } from './plan-project.ts'
import { portWarnings } from './port-warnings.ts'
import { buildMode } from './project-builds.ts'
import { checkSharedFolders } from './shared-folders.ts'
import { requireSubpathEngines } from './subpath-engines.ts'
import { vpnWarnings } from './vpn-warnings.ts'
import { withSettledWrites } from './written-files.ts'

export async function up(context: Context, given: Flags, services: readonly string[]): Promise<void> {
  releaseFlags(given)
  if (services.length > 0 && given.on('prune')) throw new CliError(PRUNE_WITH_NAMES)
  const builds = buildMode(given, { unasked: 'always', refused: 'never' })
  const planned = await planProject(context, given, { builds, services })
  if (planned) await upPlanned(context, planned)
}

/**
 * Deploys the project, and says where it can be reached.
 * @param again the services that the caller is about to run again
 * @returns false after a dry run or Ctrl-C
 */
export async function upPlanned(
  context: Context,
  planned: PlannedProject,
  again: readonly string[] = [],
): Promise<boolean> {
  return await withLastWarnings(context, async (last) => {
    const prepared = await deploy(context, planned, last)
    if (planned.flags.on('dry-run') || context.interrupted().aborted) return false
    await conclude(context, planned, prepared, again)
    return true
  })
}

async function conclude(
  context: Context,
  planned: PlannedProject,
  prepared: Prepared,
  again: readonly string[],
): Promise<void> {
  const { stack, desired } = prepared
  const { pulled, nodes } = planned
  const left = Object.entries(pulled.read())
  if (left.length > 0)
    pulled.write(Object.fromEntries(left.filter(([name]) => !desired.services.some(({ Spec }) => Spec.Name === name))))
  await followUp(context, planned, prepared)
  const client = await context.client()
  const services = await stackServices(client, stack)
  const tasks = await client.json<readonly TaskJson[]>('GET', '/tasks', { filters: plannedFilters(stack) })
  const routes = await client.json<readonly RouteJson[]>('GET', '/swarmd/routes')
  const dead = planned.flags.on('detach') ? [] : services.flatMap((one) => deadAddressWarnings(one, tasks, routes))
  const { Ports: taken = [] } = await readMovedIn(client, stack)
  for (const text of [...portWarnings(services, nodes, taken), ...dead, ...endedWarnings(services, tasks, again)])
    context.stderr.write(`${text}\n`)
  const lines = (await addressRows(client, services, nodes, routes, planned.info, taken)).map((row) => row.join('\t'))
  if (lines.length > 0) context.stdout.write(`\n${alignColumns(lines.join('\n'), LISTING).replace(/ +$/gm, '')}\n`)
  context.stdout.write(goneNamesText(desired, planned))
}

/** @param finish changes the services after their data and images are settled */
export async function deployProject(
  context: Context,
  planned: PlannedProject,
  finish?: (desired: DesiredStack) => DesiredStack,
): Promise<Prepared> {
  refuseCarry(planned.paths)
  // The service of a `compose run` has no routes, so it must not renew their secrets.
  const finished = finish && ((desired: DesiredStack) => withNeededPayloads(planned.project.name, finish(desired)))
  return await withLastWarnings(context, (last) => deploy(context, planned, last, finished))
}

async function deploy(
  context: Context,
  planned: PlannedProject,
  last: LastWarnings,
  finish?: (desired: DesiredStack) => DesiredStack,
): Promise<Prepared> {
  const { flags, current, nodes, prepared: first } = planned
  const client = await context.client()
  const complete = withMovedLabels(withPlannedHabits(first.desired, first.plan, knownOf(planned)), first.plan, planned)
  const wanted = complete.services.map(({ Spec }) => Spec)
  const copy = planned.copy && (await planCopy(context, planned.copy, wanted))
  const site = dataSite(context, planned, wanted, copy?.pairs)
  const { change } = site
  await refuseDataSwitch(
    { ...change, current: withUnlistedVolumes(change.stack, current, first.plan) },
    [...flags.list('leave-volume'), ...carriedSources(site)],
    planned.movedIn,
    (paths) => contentsOf(site, paths),
  )
  const shared =
    planned.isAdmin && !copy
      ? await checkSharedFolders(change, planned.project.settings.directory, () => allSpecs(client))
      : []
  await requireSubpathEngines(client, change)
  requireNodesForPacks(nodes, complete)
  const [data, guard] = await Promise.all([planData(site), planGuard(context, planned)])
  const images = await withKeptImages(context, planned, complete, data)
  // The service of a `compose run` replaces no replica's files.
  const finished =
    finish?.(images.desired) ??
    (await withSettledWrites(context, images.desired, { ...change, flags, plan: first.plan }))
  const prepared = await replanned(client, { ...first, warnings: images.warnings }, finished)
  const ports = await planPorts(client, planned, prepared.desired)
  context.stdout.write(
    context.pasteable(
      data.text + (copy?.text ?? '') + ports.text + images.text + renamingsText(prepared.plan) + guard.text,
    ),
  )
  const home = [...wanted.flatMap(data.homesOf), ownNode(planned)].find(Boolean) ?? ''
  for (const text of [
    ...data.warnings,
    ...guard.warnings,
    ...shared,
    ...emptiedWarnings(planned, prepared),
    ...adoptionWarnings(prepared.desired, prepared.plan, current),
    ...movedWarnings(prepared.desired, prepared.plan, planned),
    ...sameNameWarnings(prepared.desired),
    ...siblingWarnings(prepared.desired, current),
    ...vpnWarnings(prepared.desired, prepared.plan),
    ...socketWarnings(wanted, nodes.length, home),
  ])
    context.stderr.write(`${text}\n`)
  if (flags.on('dry-run')) {
    await reviewPlan(context, prepared)
    if (copy) context.stdout.write(context.pasteable(copy.dryRunText))
    context.stdout.write(planText(prepared.plan, context.pasteable))
    if (planned.skipped.length > 0)
      context.stdout.write(`A dry run builds nothing. The build may change: ${planned.skipped.join(', ')}\n`)
    last.push(...data.left.map((left) => plannedLeftDataText(left, change)))
    return prepared
  }
  const sendImages = async (): Promise<void> => {
    await prepared.sendImages()
    await guard.apply()
    await ports.apply()
  }
  const placeData = async (): Promise<void> => {
    await data.apply()
    for (const left of data.left)
      last.push(leftDataText(left, change, planned.isAdmin && (await noteLeftData(client, left))))
  }
  await deployPrepared(
    context,
    flags,
    { ...prepared, sendImages },
    { ...releaseFlags(flags), last },
    { copy, placeData },
  )
  if (!finish) last.push(...(await lateWriteWarnings(context, prepared.desired, change)))
  return prepared
}

/** @param pairs of a copy, if this command may change them */
export function dataSite(
  context: Context,
  planned: PlannedProject,
  wanted: readonly ServiceSpec[],
  pairs?: readonly DataPair[],
): DataSite {
  const { project, flags, paths, current, volumes, nodes, installation, movedIn, isAdmin } = planned
  const change = { stack: project.name, paths, wanted, current, volumes }
  const copied = planned.copy && copiedData(planned.copy, paths, pairs)
  return { context, flags, project, change, installation, movedIn, nodes, mayLook: isAdmin, copied }
}

function knownOf({ project, current, volumes, installation, flags, copy }: PlannedProject): Known {
  return {
    copy,
    stack: project.name,
    current,
    volumes,
    containers: installation.containers,
    leaving: flags.list('leave-volume'),
  }
}

function ownNode({ nodes, info }: PlannedProject): string {
  return nodes.find(({ ID }) => ID === info.Swarm?.NodeID)?.Description?.Hostname ?? ''
}

async function withKeptImages(
  context: Context,
  planned: PlannedProject,
  desired: DesiredStack,
  data: DataPlan,
): Promise<{ readonly desired: DesiredStack; readonly warnings: Prepared['warnings']; readonly text: string }> {
  const { flags, current, installation, volumes, isAdmin } = planned
  const nodes = isAdmin ? [ownNode(planned), ...hostnames(planned.nodes)] : []
  const resolve = flags.text('resolve-image')
  const isNew = ({ Name }: ServiceSpec): boolean => resolve !== 'never' && !current.some((one) => one.Name === Name)
  const client = await context.client()
  const history = historyOf(new StackReleases(client, context.clock, planned.project.name))
  const site = { client, installation, volumes, data, nodes, history }
  const wanted = desired.services.map(({ Spec }) => Spec)
  const fates = new Map<string, ImageFate>()
  for (const spec of wanted.filter(isNew)) {
    const isPulled = resolve === 'always' || desired.alwaysResolved?.includes(spec.Name ?? '') === true
    const inherited = planned.copy && !isPulled ? inheritedFate(planned.copy, spec) : undefined
    fates.set(spec.Name ?? '', inherited ?? (await imageFate(site, spec, isPulled)))
  }
  const kept = new Map<string | undefined, string>()
  const lines: string[] = []
  for (const [name, fate] of withSiblingImages(fates, wanted, current)) {
    if (fate.kept) kept.set(name, fate.kept)
    if (fate.line) lines.push(`${fate.line}\n`)
  }
  const pinned = withSpecs(desired, (spec) => (kept.has(spec.Name) ? withImage(spec, kept.get(spec.Name)!) : spec))
  return {
    desired: kept.size > 0 ? pinned : desired,
    warnings: new Map([...planned.prepared.warnings].filter(([name]) => !kept.has(name))),
    text: lines.length > 0 ? `${lines.join('')}\n` : '',
  }
}

/** A checkout may lack files that a build step makes. */
function emptiedWarnings({ paths }: PlannedProject, { desired, plan }: Prepared): readonly string[] {
  const rotated = new Set(plan.Actions.flatMap(({ Action, Base }) => (Action === 'rotate' ? (Base ?? []) : [])))
  const changed = desired.secrets.flatMap(
    ({ Name = '', Labels }) => (rotated.has(Name) && Labels?.[PROJECT_PATH_LABEL]) || [],
  )
  return paths
    .filter(
      ({ kind, found, name }) =>
        kind === 'files' && found === 'empty folder' && changed.includes(name.replace(/^\.\//, '')),
    )
    .map(({ name }) => `${printable(name)} is empty here, so the services lose the files that they have there`)
}

/**
 * Plans again now that the nodes have the images, and stores a release for their `VOLUME`s, which replaces no task. The deployment has
 * already succeeded, so a failure of this plan is ignored.
 */
async function followUp(context: Context, planned: PlannedProject, deployed: Prepared): Promise<void> {
  const { flags, isAdmin } = planned
  if (deployed.plan.Release?.Outcome === 'unchanged') return
  const client = await context.client()
  const now = await replanned(client, deployed, { ...deployed.desired, startsEnded: false }).catch(ignoreCliError)
  if (!now) return
  const desired = flags.on('detach')
    ? now.desired
    : withPlannedHabits(now.desired, now.plan, {
        ...knownOf(planned),
        current: now.desired.services.map(({ Spec }) => Spec),
        leaving: [],
      })
  for (const text of now.plan.Warnings ?? [])
    if (!deployed.plan.Warnings?.includes(text)) context.stderr.write(`${text}\n`)
  if (desired === now.desired) return
  const next = { ...(await replanned(client, now, desired)), warnings: new Map(), sendImages: async () => {} }
  const silent = { ...context, stdout: new Writable({ write: (_chunk, _encoding, done) => done() }) }
  const asked = { ...releaseFlags(flags), quiet: true, message: 'keeps the volumes of the images' }
  await deployPrepared(silent, flags, { ...next, plan: { ...next.plan, Warnings: [] } }, asked)
  // The survey ties the running tasks to these volumes.
  if (isAdmin) await clusterVolumes(client, true)
  context.stdout.write(
    'An extra release makes the data in the VOLUME paths of the images persistent. No task was restarted\n',
  )
}
