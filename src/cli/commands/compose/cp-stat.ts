// Asks the engine about a path in a container.

import type { IncomingHttpHeaders } from 'node:http'
import { posix } from 'node:path'
import { encodeName } from '../../../lib/files/byte-names.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { type ApiClient, ignoreDaemonError } from '../../docker/client.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { CliError } from '../../line/cli-error.ts'
import type { ProjectContainer } from './containers.ts'
import { possibleLinks } from './cp-mounts.ts'

/** What the engine says about a path in a container. */
export interface PathStat {
  readonly isFolder: boolean
  readonly isSpecial: boolean
  /** absolute, with all further links resolved; empty if the path is no symbolic link */
  readonly linkTarget: string
}

/** Bits of Go's file modes. */
const [FOLDER_BIT, DEVICE_BIT] = [1 << 31, 1 << 26]

/** Undefined if the engine refuses. That answer has no text, so the request that follows has to give the reason. */
export async function statIn(
  client: ApiClient,
  container: ProjectContainer,
  path: string,
): Promise<PathStat | undefined> {
  const answer = await client
    .answer('HEAD', archiveUrl(container, path), { headers: CLUSTER_VIEW })
    .catch(ignoreDaemonError)
  return answer && statOf(answer.headers)
}

/** Where the link leads; undefined if it is none. @throws {CliError} */
export async function targetOf(
  client: ApiClient,
  container: ProjectContainer,
  path: string,
  stat: PathStat | undefined,
): Promise<string | undefined> {
  const target = stat?.linkTarget || undefined
  // The engine answers in JSON, with U+FFFD for each byte that is not UTF-8.
  if (!target?.includes('\ufffd') || (await statIn(client, container, target))) return target
  throw new CliError(`${quote(path)} is a link to a name that is not UTF-8: give that name itself`)
}

/** URLSearchParams can encode only UTF-8. */
export function archiveUrl(container: ProjectContainer, path: string, more = ''): string {
  const escaped = encodeName(path)
    .toString('latin1')
    .replace(/[^\w./-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, '0')}`)
  return `${container.path}/archive?path=${escaped}${more}`
}

/** Resolves the links above the path, as far as they decide whether it lies in a volume. */
export async function withoutLinks(client: ApiClient, container: ProjectContainer, path: string): Promise<string> {
  for (const folder of possibleLinks(container.task, path)) {
    const target = (await statIn(client, container, folder))?.linkTarget
    if (target) return posix.join(target, posix.relative(folder, path))
  }
  return path
}

export function statOf(headers: IncomingHttpHeaders): PathStat {
  const text = Buffer.from(String(headers['x-docker-container-path-stat']), 'base64').toString()
  const { mode, linkTarget } = JSON.parse(text) as { readonly mode: number; readonly linkTarget: string }
  return { isFolder: (mode & FOLDER_BIT) !== 0, isSpecial: (mode & DEVICE_BIT) !== 0, linkTarget }
}
