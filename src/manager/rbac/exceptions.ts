// The exceptions of a stack: how each kind is written, and what it allows.

import { LIMITS } from '../../api/limits.ts'
import { isWithin } from '../../api/mounts/bind-sources.ts'
import { type ComposeFolder, rootOf } from '../../api/rbac/moved-in.ts'
import { type Exceptions, NO_EXCEPTIONS } from '../../api/rbac/records.ts'
import { hostOf, orElse } from '../../api/routes/route-values.ts'
import { CodedError } from '../../lib/errors.ts'

export const READ_ONLY_SUFFIX = ':ro'

/** Read access to one of these folders, or to a parent folder, gives control of the node or the data of other stacks. */
const SYSTEM_FOLDERS: readonly string[] = [
  '/dev',
  '/proc',
  '/root',
  '/run',
  '/sys',
  '/var/lib/containerd',
  '/var/lib/docker',
  '/var/lib/swarmd',
  '/var/run',
]
/** Write access to one of these folders allows running programs on the node. */
const PROGRAM_FOLDERS: readonly string[] = ['/bin', '/boot', '/etc', '/lib', '/lib64', '/sbin', '/usr', '/var/spool']
const FOLDER = /^(\/[\w.@+=,~-]+)+$/
const MAX_FOLDER_LENGTH = 1_024

export interface PortRange {
  readonly protocol: string
  readonly first: number
  readonly last: number
}

/** Each function returns the canonical form in which an exception is stored. */
const SPELLINGS: { readonly [Kind in keyof Exceptions]: (text: string) => string } = {
  networks: (name) => {
    if (['host', 'bridge', 'none'].includes(name)) refuse('network', name, "it is the node's own")
    return /^[a-zA-Z0-9][\w-]{0,62}$/.test(name) ? name : refuse('network', name, 'must be the name of a network')
  },
  hosts: (text) =>
    orElse(
      () => hostOf(text),
      () => refuse('host', text, 'must be a name such as shop.example.com or *.example.com'),
    ),
  ports: (text) => {
    const { protocol, first, last } = rangeOf(text) ?? refuse('port', text, 'must be like 8080, 53/udp or 8000-8099')
    return `${first}${last > first ? `-${last}` : ''}/${protocol}`
  },
  folders: (text) => {
    const folder = text.replace(/\/(:ro)?$/, '$1') || text
    const problem = folderProblem(folder)
    return problem === undefined ? folder : refuse('folder', text, problem)
  },
  secrets: (name) => objectName('secret', name),
  configs: (name) => objectName('config', name),
  volumes: (name) => objectName('volume', name),
}

export const EXCEPTION_KINDS = Object.keys(NO_EXCEPTIONS) as readonly (keyof Exceptions)[]

export function mapExceptions(make: (kind: keyof Exceptions) => readonly string[]): Exceptions {
  return {
    networks: make('networks'),
    hosts: make('hosts'),
    ports: make('ports'),
    folders: make('folders'),
    secrets: make('secrets'),
    configs: make('configs'),
    volumes: make('volumes'),
  }
}

/**
 * @param known folders that need no check, such as those that are allowed already
 * @throws {CodedError} INVALID_PARAMETER
 */
export function spelledExceptions(given: Partial<Exceptions>, known: readonly string[] = []): Exceptions {
  return mapExceptions((kind) => {
    const texts = given[kind] ?? []
    const spelled = (text: string): string =>
      kind === 'folders' && known.includes(text) ? text : SPELLINGS[kind](text)
    if (texts.length <= LIMITS.stackExceptions) return [...new Set(texts.map(spelled))].sort()
    throw new CodedError('INVALID_PARAMETER', `too many ${kind} for a stack: ${LIMITS.stackExceptions} at most`)
  })
}

export function allowsHost({ hosts }: Exceptions, host: string): boolean {
  return hosts.includes(host) || hosts.includes(host.replace(/^[^.]+/, '*'))
}

export function allowsPorts({ ports }: Exceptions, wanted: PortRange): boolean {
  return ports
    .flatMap((text) => rangeOf(text) ?? [])
    .some(({ protocol, first, last }) => protocol === wanted.protocol && first <= wanted.first && wanted.last <= last)
}

/** Whether two ports or ranges in canonical form have a port in common. */
export function portsOverlap(one: string, other: string): boolean {
  const [a, b] = [rangeOf(one), rangeOf(other)]
  return a !== undefined && a.protocol === b?.protocol && a.first <= b.last && b.first <= a.last
}

/** Whether the stack may bind-mount `source`. Paths below an allowed folder are not allowed, because they could be symbolic links. */
export function allowsFolder({ folders }: Exceptions, source: string, isReadOnly: boolean): boolean {
  const path = source.replace(/\/$/, '')
  if (path.endsWith(READ_ONLY_SUFFIX)) return false
  return folders.includes(path) || (isReadOnly && folders.includes(`${path}${READ_ONLY_SUFFIX}`))
}

/** A folder inside the project is the project's own, also below /root. One outside it, such as `~/.ssh`, has the usual rules. */
export function mayBeAllowed(folder: ComposeFolder): boolean {
  const { Name, Path, RealPath, LastLink, IsReadOnly } = folder
  const isSafe = (path: string): boolean => !reachProblem(path, !IsReadOnly)
  // A link at or above the project's folder takes the whole project along. One below it may lead anywhere.
  const staysInside = LastLink ? isWithin(rootOf(folder), LastLink) : RealPath === Path
  const isOwn = (Name === '.' || Name.startsWith('./')) && staysInside
  return isOwn || (isSafe(Path) && isSafe(RealPath))
}

/** Why this folder cannot be allowed for any stack; undefined if it can. */
export function folderProblem(folder: string): string | undefined {
  const path = pathOf(folder)
  if (path.length > MAX_FOLDER_LENGTH || !(FOLDER.test(path) || path === '/') || /\/\.\.?(\/|$)/.test(path))
    return `must be an absolute path without . and .., of at most ${MAX_FOLDER_LENGTH} letters, digits and _.@+=,~-`
  return reachProblem(path, path === folder)
}

function reachProblem(path: string, isWritten: boolean): string | undefined {
  const touches = (other: string): boolean =>
    path === '/' || path === other || isBelow(path, other) || isBelow(other, path)
  if (SYSTEM_FOLDERS.some(touches) || path === '/etc' || path.endsWith('.sock'))
    return 'it would give the stack the whole node'
  if (isWritten && PROGRAM_FOLDERS.some(touches)) return `it can only be allowed read-only: add ${READ_ONLY_SUFFIX}`
  return undefined
}

/** Whether a user with access to `outer` could replace `inner` by a symbolic link. */
export function canReplaceFolder(outer: string, inner: string): boolean {
  return !outer.endsWith(READ_ONLY_SUFFIX) && isBelow(pathOf(inner), outer)
}

function objectName(kind: string, name: string): string {
  return /^[a-zA-Z0-9][\w.-]{0,254}$/.test(name) ? name : refuse(kind, name, `must be the name of a ${kind}`)
}

function pathOf(folder: string): string {
  return folder.endsWith(READ_ONLY_SUFFIX) ? folder.slice(0, -READ_ONLY_SUFFIX.length) : folder
}

function isBelow(inner: string, outer: string): boolean {
  return inner.startsWith(`${outer}/`)
}

function rangeOf(text: string): PortRange | undefined {
  const [, from, to = from, protocol = 'tcp'] = /^(\d{1,5})(?:-(\d{1,5}))?(?:\/(tcp|udp|sctp))?$/i.exec(text) ?? []
  const [first, last] = [Number(from), Number(to)]
  return first >= 1 && first <= last && last <= 65_535 ? { protocol: protocol.toLowerCase(), first, last } : undefined
}

function refuse(what: string, text: string, why: string): never {
  throw new CodedError('INVALID_PARAMETER', `invalid ${what} ${JSON.stringify(text.slice(0, 100))}: ${why}`)
}
