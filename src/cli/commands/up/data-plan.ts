// Plans what happens to a project's data before its release is stored, and carries that out.

import { mkdirSync } from 'node:fs'
import { commonBindSources, isSystemPath } from '../../../api/mounts/bind-sources.ts'
import { writtenVolumes } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { LeftData } from '../../../api/projects/left-data.ts'
import { projectPin } from '../../../api/projects/node-pin.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { FILLED_FROM_LABEL } from '../../../api/stacks/project-files.ts'
import type { ComparedFilesJson, PathContentsJson, VolumeJson } from '../../../api/volumes/json.ts'
import { listedReference, referenceAmong } from '../../../api/volumes/references.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { realPath } from '../../../lib/files/byte-names.ts'
import { folderIdOf } from '../../../lib/files/folder-id.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { scopedName } from '../../compose/names.ts'
import { ignoreDaemonError } from '../../docker/client.ts'
import { CliError, refuseAll } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { mayExist, requireReadable, writeDataArchive } from '../stack/data-archive.ts'
import { type DataSource, fillVolumes, planFills, rememberSource, replaceVolume } from '../stack/fill-volumes.ts'
import { volumePath } from '../volume/transfers.ts'
import { planCarry } from './carry-data.ts'
import type { DataSite } from './data-site.ts'
import { changeText, type FilledFolder, folderChange } from './folder-changes.ts'
import { type FolderState, readFolder, seenFolder } from './folder-state.ts'
import { runningText } from './installation.ts'
import { findLeftData, requireComposeData } from './left-data.ts'
import { composeWriters, composeWriterText, isWritten, liveFolder, liveFolderText } from './live-folders.ts'
import { frozenText, hasNewMounts, mountsText, stayingText } from './mounts-text.ts'
import { isFolderOfNode, nodePaths } from './node-paths.ts'
import { pinnedNodes } from './one-node.ts'
import { hasContents, isNamedBy, type MountedPath } from './project-paths.ts'
import { renamedFolderRefusals } from './renamed-folder.ts'
import { earlierFills } from './renamed-project.ts'
import { sendEdits } from './send-edits.ts'
import { folderRecord, planStaying, type StayingPath, stayingPaths } from './staying-folders.ts'
import * as takeOver from './take-over.ts'
import { type VolumeOrigin, volumeMounts, volumeOrigins } from './volume-origins.ts'

export interface DataPlan {
  readonly text: string
  readonly warnings: readonly string[]
  /** the data that new volumes may have been meant to hold */
  readonly left: readonly LeftData[]
  /** Where a new service's data has been so far: host names, or '' for this machine. Empty if it has no data yet. */
  homesOf(spec: ServiceSpec): readonly string[]
  /** whether the service gets different data from what it last had in the cluster */
  isRefilled(spec: ServiceSpec): boolean
  apply(): Promise<void>
}

interface Draft {
  /** the last lines of the command name these */
  readonly left: readonly LeftData[]
  readonly warnings: string[]
  readonly refusals: string[]
  /** data for volumes that the cluster lacks */
  readonly sources: DataSource[]
  readonly steps: (() => Promise<void>)[]
  /** by volume name: the location of the data that will fill it, as in `homesOf` */
  readonly coming: Map<string, string>
  /** by absolute path */
  readonly states: Map<string, FolderState>
}

/** Changes nothing. @throws {CliError} if the user has to choose between data */
export async function planData(site: DataSite): Promise<DataPlan> {
  const { context, flags, change, installation, copied } = site
  const { paths, wanted, current, volumes } = change
  const client = await context.client()
  const fresh = wanted.filter(({ Name }) => !current.some((spec) => spec.Name === Name))
  const origins = volumeOrigins(change, installation, flags.on('take-volumes')).filter(({ name }) => !copied?.has(name))
  const originals = takeOver.originalsOf(origins)
  const contents = await boundContents(site, [
    ...fresh.flatMap(bindPaths),
    ...originals.flatMap((one) => takeOver.directoryOf(one) ?? []),
  ])
  const sizeOf = await takeOver.sizesOf(context, installation, originals, contents)
  const left = copied
    ? []
    : await findLeftData({
        ...{ client, change, containers: installation.containers, mayLeave: flags.list('leave-volume') },
        contentsOf: site.mayLook ? (asked) => contentsOf(site, asked) : undefined,
      })
  if (flags.on('require-compose-data')) requireComposeData(left, change)
  const carry = await planCarry(site)
  const draft = await planFolders(site, left)
  planCopies(site, origins, sizeOf, draft)
  refuseAll(draft.refusals)
  const staying = site.mayLook ? await planStaying(site) : undefined
  const onNodes = installation.containers.filter(({ node }) => node !== '').toReversed()
  const formerNodes = Object.fromEntries(onNodes.map(({ service, node }) => [service, node]))
  const placeFills = () => planFills(client, wanted, draft.sources, { ...formerNodes, ...copied?.nodes })
  const fills = await placeFills()
  const filledBinds = (spec: ServiceSpec): readonly PathContentsJson[] =>
    contents.filter(
      ({ Path, SizeBytes }) =>
        SizeBytes !== 0 && commonBindSources(spec).some((one) => one.holdsData && one.path === Path),
    )
  const showsMounts = flags.on('dry-run') || fills.length > 0 || hasNewMounts(change)
  return {
    text:
      (showsMounts
        ? mountsText(change.stack, paths, { fills, states: draft.states, volumes, contents, nodes: site.nodes, copied })
        : '') +
      carry.text +
      (copied ? '' : frozenText(change)) +
      stayingText(paths) +
      takeOver.originsText(origins, sizeOf),
    warnings: [
      ...carry.warnings,
      ...draft.warnings,
      ...(staying?.warnings ?? []),
      ...takeOver.originWarnings(origins, sizeOf, site.nodes.length),
    ],
    left,
    homesOf: (spec) => [
      ...carry.homesOf(spec),
      ...writtenVolumes(spec).flatMap((name) => draft.coming.get(name) ?? []),
      ...volumes
        .filter((one) => one.SizeBytes !== 0 && writtenVolumes(spec).includes(one.Name))
        .map(({ Node }) => Node),
      ...filledBinds(spec).map(({ Node }) => Node),
    ],
    isRefilled: (spec) => writtenVolumes(spec).some((name) => draft.coming.has(name)),
    apply: async () => {
      createInnerFolders(paths.filter(({ volume }) => !copied?.has(scopedName(change.stack, volume?.name ?? ''))))
      await carry.apply()
      await staying?.apply()
      for (const step of draft.steps) await step()
      // The fill of a copy has tied its services to nodes since the plan.
      await fillVolumes(context, copied ? await placeFills() : fills, site.mayLook)
      // A folder of the same name on another node may be an old copy.
      for (const spec of fresh.filter(({ Mode }) => Mode?.Replicated)) {
        for (const { Path, Node } of filledBinds(spec).filter(({ Node }) => Node === formerNodes[spec.Name ?? ''])) {
          const body = { Name: Path, Node, Slots: [{ Service: spec.Name, Slot: 1 }] }
          await client.text('POST', '/swarmd/volume-claims', { body }).catch(ignoreDaemonError)
        }
      }
    },
  }
}

/** The part of `planData` for services that are deployed already. @throws {CliError} */
export async function planFolderEdits(site: DataSite): Promise<Pick<DataPlan, 'warnings' | 'apply'>> {
  const draft = await planFolders(site)
  if (site.flags.changed('send')) refuseAll(draft.refusals)
  return {
    warnings: draft.warnings,
    apply: async () => {
      for (const step of draft.steps) await step()
    },
  }
}

async function planFolders(site: DataSite, left: readonly LeftData[] = []): Promise<Draft> {
  const draft: Draft = {
    left,
    warnings: [],
    refusals: [],
    sources: [],
    steps: [],
    coming: new Map(),
    states: new Map(),
  }
  requireDataPaths(site)
  for (const path of site.change.paths) await planFolder(site, path, draft)
  for (const path of stayingPaths(site.change.paths)) await planStayingFolder(site, path, draft)
  return draft
}

function bindPaths(spec: ServiceSpec): readonly string[] {
  return commonBindSources(spec).flatMap(({ path }) => (isSystemPath(path) ? [] : path))
}

/** Only a dry run measures a folder that stays. Nothing depends on its size, and the service is down while a first `up` plans. */
async function boundContents(site: DataSite, paths: readonly string[]): Promise<readonly PathContentsJson[]> {
  const { context, flags, change, nodes, mayLook } = site
  const staying = mayLook && !flags.on('dry-run') ? stayingPaths(change.paths).map(({ folder }) => folder.Path) : []
  const places = paths
    .filter((path) => staying.includes(path))
    .flatMap((Path) => nodes.map(({ ID }) => ({ Path, NodeID: ID })))
  const others = paths.filter((path) => !staying.includes(path))
  const [found, measured] = await Promise.all([nodePaths(await context.client(), places), contentsOf(site, others)])
  const present = found.filter(({ FolderID }) => FolderID !== '')
  return [
    ...measured,
    ...present.map(({ NodeID, Node, Path, IsEmpty }) => ({ NodeID, Node, Path, SizeBytes: IsEmpty ? 0 : -1 })),
  ]
}

/** Empty for a user who may not ask the nodes. */
export async function contentsOf(
  { context, mayLook }: DataSite,
  paths: readonly string[],
): Promise<readonly PathContentsJson[]> {
  if (!mayLook || paths.length === 0) return []
  const query = new URLSearchParams([...new Set(paths)].map((path): [string, string] => ['path', path]))
  return await (await context.client()).json('GET', `/swarmd/path-contents?${query.toString()}`)
}

function requireDataPaths({ flags, change: { paths } }: DataSite): void {
  const folders = paths.filter(
    ({ path, volume, folder, writes }) => volume?.folder === path || folder || writes === 'kept',
  )
  for (const given of flags.list('send')) {
    if (folders.some((path) => isNamedBy(given, path))) continue
    const names = folders.map(({ name }) => printable(name)).join(', ') || 'none'
    throw new CliError(`--send: ${printable(given)} has no volume or folder of its own. These paths have one: ${names}`)
  }
}

async function planFolder(site: DataSite, mounted: MountedPath, draft: Draft): Promise<void> {
  const { context, flags, project, change } = site
  const { path, name, volume: own } = mounted
  const volume = scopedName(change.stack, own?.name ?? '')
  const mounts = (spec: ServiceSpec): boolean => volumeMounts(spec).some(({ Source }) => Source === volume)
  if (own?.folder !== path || mounted.carry || !change.wanted.some(mounts) || !mayExist(path)) return
  const namesakes = change.volumes.filter(({ Name }) => Name === volume)
  const record = namesakes.find(({ Source, Labels }) => Source ?? FILLED_FROM_LABEL in Labels) ?? namesakes[0]
  const sends = flags.list('send').some((given) => isNamedBy(given, mounted))
  if (site.copied?.has(volume) && !(sends && record)) return
  const live =
    site.mayLook && hasContents(mounted)
      ? await liveFolder(await context.client(), change.stack, path, change.volumes)
      : undefined
  // What another project writes there is no edit.
  if (live && (record ? !sends : flags.list('leave-volume').includes(live.Name))) return
  if (live && isWritten(live)) return void draft.refusals.push(liveFolderText(mounted, live))
  const state = readFolder(path, context.clock.wallMs())
  draft.states.set(path, state)
  const hasData = hasContents(mounted) && state.files.length > 0
  const source: DataSource = {
    volume,
    origin: printable(path),
    hasData: hasContents(mounted),
    labels: hasContents(mounted) ? { [FILLED_FROM_LABEL]: name } : {},
    seen: seenFolder(state),
    check: () => requireReadable(path),
    write: (output, signal) => writeDataArchive(path, output, signal),
  }
  draft.sources.push(source)
  if (!record && !site.copied)
    draft.refusals.push(...renamedFolderRefusals(change, mounted, state, flags.list('leave-volume')))
  if (!hasData) return
  if (record) {
    // If the user named the volume and it was not filled from this folder, do not compare the two.
    if (own.isNamed && record.Source?.FolderID !== state.id) return
    const services = change.wanted.filter(mounts).map(({ Name = '' }) => Name.slice(change.stack.length + 1))
    const folder = { name, state, services, volume: record, isStopped: !change.current.some(mounts) }
    return await planEdits(site, folder, source, sends, draft)
  }
  draft.coming.set(volume, '')
  const [writer] = site.mayLook ? await composeWriters(await context.client(), project, path) : []
  if (writer) (flags.on('dry-run') ? draft.warnings : draft.refusals).push(composeWriterText(mounted, writer))
  for (const { volume, isRenamed, text } of site.copied ? [] : earlierFills(project, name, state, change.volumes)) {
    if (flags.list('leave-volume').includes(volume)) continue
    if (isRenamed) draft.refusals.push(text)
    else if (!draft.left.some(({ Name }) => Name === volume)) draft.warnings.push(text)
  }
}

/** The folder on the node is the data, so only another checkout can have edits. They never stop a deployment. */
async function planStayingFolder(site: DataSite, mounted: StayingPath, draft: Draft): Promise<void> {
  const { context, flags, change, movedIn } = site
  const { name, path, folder } = mounted
  const users = change.wanted.filter((spec) => bindPaths(spec).includes(folder.Path))
  const volume = folderRecord(change.stack, folder.Path, change.volumes)
  if (users.length === 0 || mounted.carry) return
  draft.refusals.push(...elsewhere(site, volume ? [volume] : []))
  if (!hasContents(mounted)) return
  const sends = flags.list('send').some((given) => isNamedBy(given, mounted))
  const recorded = movedIn.Folders?.find(({ Name }) => Name === name)
  if ([folder.Path, recorded?.RealPath].includes(realPath(path))) {
    const place = { Path: folder.Path, NodeID: volume?.NodeID ?? folder.NodeID }
    if (!site.mayLook || (await isFolderOfNode(await context.client(), path, place)) !== false) return
  } else if (recorded?.FolderID === folderIdOf(path) && path !== folder.Path)
    return void draft.refusals.push(movedText(mounted))
  if (!volume) return void (sends && draft.refusals.push(`--send: first run \`${PROGRAM} up\` without it`))
  const state = readFolder(path, context.clock.wallMs())
  const services = users.map(({ Name = '' }) => Name.slice(change.stack.length + 1))
  await planEdits(site, { name, state, services, volume, isStopped: false }, { seen: seenFolder(state) }, sends, draft)
}

function movedText({ path, folder: { Path } }: StayingPath): string {
  return [
    `${Path} has been renamed to ${path}, so its services would start on an empty folder.`,
    `To go on with that folder, move it back. To copy it into a volume, run \`${PROGRAM} down\`, and then add: --leave-volume ${Path}`,
  ]
    .map(printable)
    .join('\n')
}

/** @param source only what has been seen, if the data cannot be replaced as a whole */
async function planEdits(
  { context, flags, mayLook }: DataSite,
  folder: FilledFolder,
  source: DataSource | Pick<DataSource, 'seen'>,
  sends: boolean,
  draft: Draft,
): Promise<void> {
  const { volume, state, isStopped } = folder
  const client = await context.client()
  const change = await folderChange(folder, async (body) =>
    mayLook
      ? await client
          .json<ComparedFilesJson>('POST', `${volumePath(volume.ID)}/compare`, { body })
          .catch(ignoreDaemonError)
      : undefined,
  )
  // If the user keeps the volume instead of the whole folder, unlink the two, so that no later edit mixes their files.
  const seen = change.kind === 'all' ? { ...source.seen, FolderID: '' } : source.seen
  const remember = (): Promise<void> => rememberSource(client, volume.ID, seen)
  const text = changeText(folder, change)
  if (change.kind === 'none' || text === undefined || flags.list('use-volume').includes(volume.Name)) {
    if (mayLook && (change.kind !== 'none' || change.isNews)) draft.steps.push(remember)
  } else if (change.kind === 'deleted') draft.warnings.push(text)
  else if (!sends) (isStopped ? draft.refusals : draft.warnings).push(text)
  else if (change.kind === 'files')
    draft.steps.push(() => sendEdits(context, volume, state, change.edits, flags.on('force-recreate')), remember)
  else if (!isStopped || !('write' in source)) draft.refusals.push(text)
  else {
    source.check()
    draft.coming.set(volume.Name, '')
    draft.steps.push(() => replaceVolume(context, volume, source, mayLook))
  }
}

function planCopies(site: DataSite, origins: readonly VolumeOrigin[], sizeOf: takeOver.SizeOf, draft: Draft): void {
  const { context, flags, change, installation, mayLook } = site
  const used = flags.list('use-volume')
  draft.refusals.push(...takeOver.originRefusals(origins, change.current.length === 0 && installation.isComplete, used))
  for (const origin of origins) {
    if (origin.kind === 'in place') draft.refusals.push(...elsewhere(site, origin.records))
    if (origin.kind === 'outdated' && mayLook) {
      const seen = takeOver.seenOriginal(context, origin.original)
      draft.steps.push(async () => rememberSource(await context.client(), origin.record.ID, seen))
    }
    if (origin.kind !== 'copy') continue
    const { name, original, replaces } = origin
    const source = takeOver.copySource(context, installation, name, original)
    if (original.node !== '' && !mayLook)
      draft.warnings.push(
        `${name} starts without the data of ${source.origin}, because only an upgraded cluster can copy it`,
      )
    else if (replaces) draft.steps.push(() => replaceVolume(context, replaces, source, mayLook))
    else draft.sources.push(source)
    if (sizeOf(original) !== 0) draft.coming.set(name, original.node)
  }
  const running = runningText(
    change.stack,
    installation.containers.filter(({ node }) => node === ''),
  )
  const takesLocal = origins.some(isLocalCopy)
  if (running && takesLocal) draft.refusals.push(running)
  else if (running && [...draft.coming.values()].includes(''))
    draft.warnings.push(
      `WARNING: Docker Compose still runs the project ${change.stack} on this machine, so the copy of a database's folder may be damaged. For a clean copy, run \`docker compose stop\` first`,
    )
  const ifStopped = flags.on('take-volumes') ? volumeOrigins({ ...change, current: [] }, installation, true) : []
  const inUse = ifStopped.filter(
    (one) => isLocalCopy(one) && !isCopied(one) && !origins.some(({ name }) => name === one.name),
  )
  if (inUse.length > 0)
    draft.refusals.push(
      `--take-volumes cannot replace volumes that are in use: ${inUse.map(({ name }) => name).join(', ')}. First run \`${PROGRAM} down\`; their present data will be kept`,
    )
}

function isLocalCopy(origin: VolumeOrigin): boolean {
  return origin.kind === 'copy' && origin.original.node === ''
}

/** Whether an earlier `up` has copied the original, and nothing shows that it has changed since. */
function isCopied(origin: VolumeOrigin): boolean {
  return origin.kind === 'copy' && !origin.original.container && origin.replaces?.Source?.Path === origin.original.name
}

/** A task whose constraint excludes the node of an unclaimed volume would start on a new one. */
function elsewhere({ change, nodes }: DataSite, records: readonly VolumeJson[]): readonly string[] {
  const pin = projectPin(change.wanted[0]?.Labels, undefined)
  const node = pin && (pinnedNodes(pin, nodes)[0]?.Description?.Hostname ?? pin.name)
  const [record] = records
  if (!node || !record || records.some(({ Node }) => Node === node)) return []
  const named = nodes.map(({ ID, Description, Status }) => ({ ID, Name: Description?.Hostname ?? '', Status }))
  const target = named.find(({ Name, Status }) => Name === node && Status?.State !== 'down')
  const to = target ? referenceAmong(target, named) : node
  const volume = records.length > 1 || isFolder(record.Name) ? listedReference(record) : record.Name
  return [
    `volume ${record.Name} is on ${record.Node}: choose that node, or run \`${PROGRAM} volume move ${volume} ${to}\``,
  ]
}

/** The engine mounts a folder inside a volume only if it exists. Compose creates such folders in the project too. */
function createInnerFolders(paths: readonly MountedPath[]): void {
  for (const { path, name, found, volume } of paths) {
    if (found !== 'nothing' || !volume || volume.folder === path || !volume.isNew) continue
    try {
      mkdirSync(path, { recursive: true })
    } catch (error) {
      throw new CliError(`cannot create the mounted folder ${name}: ${errorMessage(error)}. Create it yourself`)
    }
  }
}
