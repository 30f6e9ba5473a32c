// `swarmctl compose cp`.

import { accessSync, constants, lstatSync, realpathSync, statSync } from 'node:fs'
import type { IncomingHttpHeaders } from 'node:http'
import { dirname, posix, resolve } from 'node:path'
import { PassThrough, type Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { errorMessage } from '../../../lib/errors.ts'
import { slashed } from '../../../lib/files/local-path.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, ignoreDaemonError, restrictedRole } from '../../docker/client.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { BROKEN_PIPE, CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { clusterVolumes } from '../up/deployed-project.ts'
import { atContainer, type ProjectContainer, projectContainers } from './containers.ts'
import { requireCurrentData, requireLastingPath } from './cp-ended.ts'
import { packPath } from './cp-pack.ts'
import { type CopySource, entryName, type Landing, landingOf, namesFolder, splitOperand } from './cp-paths.ts'
import { unpack } from './cp-unpack.ts'

/** What the engine says about a path in a container. */
interface PathStat {
  readonly isFolder: boolean
  readonly isSpecial: boolean
  /** absolute, with all further links resolved; empty if the path is no symbolic link */
  readonly linkTarget: string
}

/** The operand for a tar archive on standard input or output. */
const STREAM = '-'
/** Bits of Go's file modes. */
const [FOLDER_BIT, DEVICE_BIT] = [1 << 31, 1 << 26]

export async function cp(
  context: Context,
  flags: Flags,
  [source = '', destination = '']: readonly string[],
): Promise<void> {
  const [from, to] = [splitOperand(source), splitOperand(destination)]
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
  await atContainer(container, async () => {
    if (!container.isRunning) requireCurrentData(container, await clusterVolumes(client))
    const path = (flags.on('follow-link') && (await statIn(client, container, source))?.linkTarget) || source
    const request = { headers: CLUSTER_VIEW, query: { path }, lasts: 'long' } as const
    const archive = await client.stream('GET', `${container.path}/archive`, request)
    try {
      if (!local) {
        context.endWithReader(BROKEN_PIPE)
        return await pipeline(archive, context.stdout, { end: false })
      }
      const found = { name: entryName(source), isFolder: statOf(archive.headers).isFolder }
      const warn = (text: string): void => void context.stderr.write(`${text}\n`)
      await unpack(archive, entryName(path), landingOf(found, local.path, local.kind), warn)
    } finally {
      archive.destroy()
    }
  })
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
  const landings = await Promise.all(
    containers.map((container) => atContainer(container, () => landingIn(client, container, local, destination))),
  )
  const results = await Promise.allSettled(
    containers.map((container, at) => {
      const { folder, name } = landings[at]!
      const query = { path: folder, noOverwriteDirNonDir: true, copyUIDGID: flags.on('archive') || undefined }
      return atContainer(container, () =>
        upload(client, container, query, local ? packPath(local.path, name) : context.stdin.pipe(new PassThrough())),
      )
    }),
  )
  const errors = results.flatMap((result) => (result.status === 'rejected' ? errorMessage(result.reason) : []))
  if (errors.length > 0) throw new CliError([...new Set(errors)].join('\n'))
}

/** @param source undefined for an archive */
async function landingIn(
  client: ApiClient,
  container: ProjectContainer,
  source: CopySource | undefined,
  destination: string,
): Promise<Landing> {
  const given = await statIn(client, container, destination)
  const path = given?.linkTarget || destination
  const stat = given?.linkTarget ? await statIn(client, container, path) : given
  if (stat?.isSpecial) throw new CliError(`destination ${quote(path)} must be a directory or a regular file`)
  if (!source && !stat?.isFolder) throw new CliError(`destination ${quote(path)} must be a directory`)
  const landing = landingOf(
    source ?? { name: '', isFolder: true },
    path,
    stat ? (stat.isFolder ? 'folder' : 'file') : 'missing',
  )
  if (!container.isRunning) {
    requireLastingPath(container, posix.join(landing.folder, landing.name))
    requireCurrentData(container, await clusterVolumes(client))
  }
  return landing
}

async function upload(
  client: ApiClient,
  { path }: ProjectContainer,
  query: Readonly<Record<string, string | boolean | undefined>>,
  body: Readable,
): Promise<void> {
  const failed = new AbortController()
  body.on('error', (error) => failed.abort(error))
  const headers = { ...CLUSTER_VIEW, 'Content-Type': 'application/x-tar' }
  try {
    await client.text('PUT', `${path}/archive`, { headers, query, body, signal: failed.signal, lasts: 'long' })
  } catch (error) {
    throw failed.signal.aborted ? failed.signal.reason : error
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

/** Undefined if the engine refuses. That answer has no text, so the request that follows has to give the reason. */
async function statIn(client: ApiClient, container: ProjectContainer, path: string): Promise<PathStat | undefined> {
  const request = { headers: CLUSTER_VIEW, query: { path } }
  const answer = await client.answer('HEAD', `${container.path}/archive`, request).catch(ignoreDaemonError)
  return answer && statOf(answer.headers)
}

function statOf(headers: IncomingHttpHeaders): PathStat {
  const text = Buffer.from(String(headers['x-docker-container-path-stat']), 'base64').toString()
  const { mode, linkTarget } = JSON.parse(text) as { readonly mode: number; readonly linkTarget: string }
  return { isFolder: (mode & FOLDER_BIT) !== 0, isSpecial: (mode & DEVICE_BIT) !== 0, linkTarget }
}

/** The absolute path with slashes, which keeps an ending of `/` or `/.`. */
function absolute(given: string): string {
  const ending = posix.basename(slashed(given)) === '.' ? '/.' : slashed(given).endsWith('/') ? '/' : ''
  return slashed(resolve(given)) + ending
}

function localSource(given: string, followsLink: boolean): CopySource & { readonly path: string } {
  const whole = absolute(given)
  const path = followsLink || namesFolder(whole) ? realpathSync.native(whole) : whole
  const stats = lstatSync(path)
  if (!stats.isSymbolicLink()) accessSync(path, constants.R_OK)
  if (!stats.isFile() && !stats.isDirectory() && !stats.isSymbolicLink())
    throw new CliError(`source ${quote(given)} must be a directory, a regular file or a link`)
  return { path, name: entryName(whole), isFolder: stats.isDirectory() }
}

function localDestination(given: string): { readonly path: string; readonly kind: 'folder' | 'file' | 'missing' } {
  const path = absolute(given)
  const parent = dirname(resolve(given))
  if (!statSync(parent, { throwIfNoEntry: false })?.isDirectory())
    throw new CliError(`invalid output path: directory ${quote(parent)} does not exist`)
  const stats = statSync(path, { throwIfNoEntry: false })
  if (!stats) return { path, kind: 'missing' }
  if (!stats.isDirectory() && !stats.isFile())
    throw new CliError(`invalid output path: ${quote(given)} must be a directory or a regular file`)
  return { path: slashed(realpathSync.native(path)), kind: stats.isDirectory() ? 'folder' : 'file' }
}
