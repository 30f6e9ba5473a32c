// `swarmctl compose cp`.

import { accessSync, constants, lstatSync, statSync } from 'node:fs'
import { dirname, posix, resolve } from 'node:path'
import { addAbortSignal, PassThrough, type Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { errorCode, errorMessage } from '../../../lib/errors.ts'
import { fsPath, realPath } from '../../../lib/files/byte-names.ts'
import { slashed } from '../../../lib/files/local-path.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { countText } from '../../../lib/text/count-text.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, DaemonError, restrictedRole } from '../../docker/client.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { BROKEN_PIPE, CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { clusterVolumes } from '../up/deployed-project.ts'
import { atContainer, type ProjectContainer, projectContainers } from './containers.ts'
import { requireCurrentData, requireLastingPath } from './cp-ended.ts'
import { untilInterrupted } from './cp-interruption.ts'
import { lossNotice, readOnlyNotice } from './cp-mounts.ts'
import { exactOperand } from './cp-operand.ts'
import { packPath } from './cp-pack.ts'
import { type CopySource, entryName, type Landing, landingOf, namesFolder, splitOperand } from './cp-paths.ts'
import { archiveUrl, statIn, statOf, targetOf, withoutLinks } from './cp-stat.ts'
import { unpack } from './cp-unpack.ts'

interface Target extends Landing {
  readonly container: ProjectContainer
  /** of the copy, with the links above it resolved */
  readonly path: string
}

/** The operand for a tar archive on standard input or output. */
const STREAM = '-'

export async function cp(
  context: Context,
  flags: Flags,
  [source = '', destination = '']: readonly string[],
): Promise<void> {
  const [from, to] = [splitOperand(exactOperand(source)), splitOperand(exactOperand(destination))]
  if (from.path === '') throw new CliError('source can not be empty')
  if (to.path === '') throw new CliError('destination can not be empty')
  if (from.service && to.service) throw new CliError('copying between services is not supported')
  if (!from.service && !to.service) throw new CliError('unknown copy direction: write one path as SERVICE:PATH')
  const containers = await chosenContainers(context, flags, from.service || to.service)
  if ((await restrictedRole(await context.client())) !== undefined)
    throw new CliError(
      `only admins may copy files: pass them through \`${PROGRAM} compose exec -T SERVICE cat\` or \`tar\``,
    )
  try {
    if (to.service) return await copyIn(context, flags, containers, from.path, inContainer(to.path))
    const reachable = containers.find(({ node }) => node?.Status?.State !== 'down')
    await copyOut(context, flags, reachable ?? containers[0]!, inContainer(from.path), to.path)
  } catch (error) {
    throw error instanceof CliError ? error : new CliError(printable(errorMessage(error)))
  }
}

/** The running containers or, if there is none, those that have ended. */
async function chosenContainers(context: Context, flags: Flags, service: string): Promise<readonly ProjectContainer[]> {
  const index = flags.int('index') ?? 0
  const all = await projectContainers(context, flags, [service])
  const chosen = all.filter(({ task, isOneOff }) =>
    index > 0 ? !isOneOff && task.Slot === index : !isOneOff || flags.on('all'),
  )
  if (chosen.length === 0)
    throw new CliError(`no container ${index > 0 ? `#${index} ` : ''}found for service ${quote(service)}`)
  return chosen.some(({ isRunning }) => isRunning) ? chosen.filter(({ isRunning }) => isRunning) : chosen
}

async function copyOut(
  context: Context,
  flags: Flags,
  container: ProjectContainer,
  source: string,
  destination: string,
): Promise<void> {
  const client = await context.client()
  const local = destination === STREAM ? undefined : localDestination(destination)
  const { path, archive } = await atContainer(container, async () => {
    if (!container.isRunning) requireCurrentData(container, await clusterVolumes(client))
    const link = flags.on('follow-link') ? await statIn(client, container, source) : undefined
    const path = (await targetOf(client, container, source, link)) ?? source
    const request = { headers: CLUSTER_VIEW, lasts: 'long' } as const
    return { path, archive: await client.stream('GET', archiveUrl(container, path), request) }
  })
  try {
    if (!local) return await atContainer(container, () => printArchive(context, archive))
    const found = { name: entryName(source), isFolder: statOf(archive.headers).isFolder }
    await untilInterrupted(context, (signal) =>
      atContainer(container, () =>
        saveArchive(context, archive, entryName(path), landingOf(found, local.path, local.kind), signal),
      ),
    )
  } finally {
    archive.destroy()
  }
}

/** Signals keep their usual effect, because no handler would run while a write to a full pipe blocks. */
async function printArchive(context: Context, archive: Readable): Promise<void> {
  context.endWithReader(BROKEN_PIPE)
  await pipeline(archive, context.stdout, { end: false }).catch((error: unknown) => {
    throw cutShort(error, 'The archive on standard output is incomplete.')
  })
}

async function saveArchive(
  context: Context,
  archive: Readable,
  root: string,
  landing: Landing,
  signal: AbortSignal,
): Promise<void> {
  const counts = { folders: 0, files: 0 }
  const path = quote(posix.join(landing.folder, landing.name))
  try {
    await unpack(addAbortSignal(signal, archive), root, landing, {
      warn: (text) => void context.stderr.write(`${text}\n`),
      placed: (type) => void counts[type === 'directory' ? 'folders' : 'files']++,
    })
  } catch (error) {
    throw cutShort(
      signal.aborted ? signal.reason : error,
      counts.folders + counts.files === 0
        ? `Nothing was copied to ${path}.`
        : `The copy in ${path} is incomplete: it has got ${countText(counts.files, 'whole file')}, and the others are missing or as they were.`,
    )
  }
}

/** Checks every container before the first one is changed. */
async function copyIn(
  context: Context,
  flags: Flags,
  containers: readonly ProjectContainer[],
  source: string,
  destination: string,
): Promise<void> {
  const client = await context.client()
  const local = source === STREAM ? undefined : localSource(source, flags.on('follow-link'))
  const targets = await Promise.all(
    containers.map((container) => atContainer(container, () => targetIn(client, container, local, destination))),
  )
  const bodyFor = ({ name }: Target): Readable =>
    local ? packPath(local.path, name) : context.stdin.pipe(new PassThrough())
  await untilInterrupted(context, async (signal) => {
    const results = await Promise.allSettled(
      targets.map(async (target) => {
        await atContainer(target.container, () => upload(client, target, flags.on('archive'), bodyFor(target), signal))
        return lossNotice(target.container, target.path)
      }),
    )
    const notices = results.flatMap((result) => (result.status === 'fulfilled' ? (result.value ?? []) : []))
    for (const notice of new Set(notices)) context.stderr.write(`${notice}\n`)
    const errors = results.flatMap((result) => (result.status === 'rejected' ? errorMessage(result.reason) : []))
    if (errors.length > 0) throw new CliError([...new Set(errors)].join('\n'))
  })
}

/** @param source undefined for an archive */
async function targetIn(
  client: ApiClient,
  container: ProjectContainer,
  source: CopySource | undefined,
  destination: string,
): Promise<Target> {
  const given = await statIn(client, container, destination)
  const linked = await targetOf(client, container, destination, given)
  const named = linked ?? destination
  const stat = linked ? await statIn(client, container, linked) : given
  if (stat?.isSpecial) throw new CliError(`destination ${quote(named)} must be a directory or a regular file`)
  if (!source && !stat?.isFolder) throw new CliError(`destination ${quote(named)} must be a directory`)
  const kind = stat ? (stat.isFolder ? 'folder' : 'file') : 'missing'
  const landing = landingOf(source ?? { name: '', isFolder: true }, named, kind)
  const path = await withoutLinks(client, container, posix.resolve(landing.folder, landing.name))
  if (!container.isRunning) {
    requireLastingPath(container, path)
    requireCurrentData(container, await clusterVolumes(client))
  }
  return { ...landing, container, path }
}

async function upload(
  client: ApiClient,
  { container, folder, path }: Target,
  keepsOwners: boolean,
  body: Readable,
  interrupted: AbortSignal,
): Promise<void> {
  const failed = new AbortController()
  body.on('error', (error) => failed.abort(error))
  interrupted.addEventListener('abort', () => failed.abort(interrupted.reason), { signal: failed.signal })
  const url = archiveUrl(container, folder, `&noOverwriteDirNonDir=true${keepsOwners ? '&copyUIDGID=true' : ''}`)
  const headers = { ...CLUSTER_VIEW, 'Content-Type': 'application/x-tar' }
  try {
    await client.text('PUT', url, { headers, body, signal: failed.signal, lasts: 'long' })
  } catch (error) {
    // With such a status, the engine has refused the place, and read nothing.
    if (error instanceof DaemonError && error.status < 500) throw error
    throw cutShort(
      failed.signal.aborted ? failed.signal.reason : error,
      readOnlyNotice(container.task, path) ??
        `The copy in ${container.name}:${printable(path)} may be incomplete: the engine writes in place, so a file may be cut short or missing. Copy it again.`,
    )
  } finally {
    // The engine may refuse an archive before its end, and the request would stay open.
    failed.abort()
    body.destroy()
  }
}

/** The engine reads every path from the container's root, whatever its working directory is. */
function inContainer(path: string): string {
  return path.startsWith('/') ? path : `/${path}`
}

/** The reason of a failure in the midst of a copy, and what that has left. */
function cutShort(error: unknown, left: string): CliError {
  const reason = errorCode(error) === 'ECONNRESET' ? 'the connection was lost' : errorMessage(error)
  return new CliError(`${error instanceof CliError ? reason : printable(reason)}\n${left}`)
}

/** The absolute path with slashes, which keeps an ending of `/` or `/.`. */
function absolute(given: string): string {
  const ending = posix.basename(slashed(given)) === '.' ? '/.' : slashed(given).endsWith('/') ? '/' : ''
  return slashed(resolve(given)) + ending
}

function localSource(given: string, followsLink: boolean): CopySource & { readonly path: string } {
  const whole = absolute(given)
  const path = followsLink || namesFolder(whole) ? realPath(whole) : whole
  const stats = lstatSync(fsPath(path))
  if (!stats.isSymbolicLink()) accessSync(fsPath(path), constants.R_OK)
  if (!stats.isFile() && !stats.isDirectory() && !stats.isSymbolicLink())
    throw new CliError(`source ${quote(given)} must be a directory, a regular file or a link`)
  return { path, name: entryName(whole), isFolder: stats.isDirectory() }
}

function localDestination(given: string): { readonly path: string; readonly kind: 'folder' | 'file' | 'missing' } {
  const path = absolute(given)
  const parent = dirname(resolve(given))
  if (!statSync(fsPath(parent), { throwIfNoEntry: false })?.isDirectory())
    throw new CliError(`invalid output path: directory ${quote(parent)} does not exist`)
  const stats = statSync(fsPath(path), { throwIfNoEntry: false })
  if (!stats) return { path, kind: 'missing' }
  if (!stats.isDirectory() && !stats.isFile())
    throw new CliError(`invalid output path: ${quote(given)} must be a directory or a regular file`)
  return { path: slashed(realPath(path)), kind: stats.isDirectory() ? 'folder' : 'file' }
}
