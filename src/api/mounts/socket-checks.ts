// Decides which tasks get a Docker socket that is restricted to a role, and finds mounts that would bypass this socket. A task that gets
// the socket without a role has admin rights, so these checks refuse a spec when in doubt.

import { posix } from 'node:path'
import { printable } from '../../lib/text/escape-units.ts'
import { suggestions } from '../../lib/text/suggest.ts'
import { SOCKET_ROLE_LABEL, SOCKET_STACKS_LABEL, socketRights } from '../rbac/socket-role.ts'
import { nameAfterPrefix } from '../settings/meant-setting.ts'
import type { Labels, MountSpec, ServiceSpec } from '../spec.ts'

const LABELS = [SOCKET_ROLE_LABEL, SOCKET_STACKS_LABEL]
const NAMES = LABELS.map((label) => label.replace('io.swarmctl.', ''))
const FAMILY = /^(?:task.)?(?:docker.?)?socket[._-]/i

/** The default paths of a node's API sockets. */
const SOCKETS = ['/run/docker.sock', '/run/swarmd/swarmd.sock']
const SOCKET_PLACES = ['/run/docker.sock', '/run/swarmd', '/var/run']

/** Whether the service's tasks get their own restricted socket. An invalid label counts too: the socket then allows nothing. */
export function hasSocketRole(labels: Labels | undefined): boolean {
  return LABELS.some((label) => labels?.[label] !== undefined)
}

/** Whether a task with a role gets its own socket in place of this mount. Any spelling of the path counts. */
export function isSocketMount({ Type, Source = '' }: MountSpec): boolean {
  return Type === 'bind' && SOCKETS.includes(plainPath(Source))
}

/** The host paths that the mounts expose, except for the socket mount. */
export function otherHostPaths(mounts: readonly MountSpec[]): readonly string[] {
  return mounts
    .filter((mount) => !isSocketMount(mount))
    .map(
      ({ Type, Source, VolumeOptions }) =>
        (Type === 'bind' ? Source : VolumeOptions?.DriverConfig?.Options?.device) ?? '',
    )
    .filter((path) => path.startsWith('/'))
}

/** The first host path among the mounts that is an API socket of the node, or contains one. */
export function socketPathIn(mounts: readonly MountSpec[]): string | undefined {
  return mounts.find(isSocketMount)?.Source ?? otherHostPaths(mounts).find(showsSocket)
}

/** Whether two normalized paths are equal, or one contains the other. */
export function overlaps(a: string, b: string): boolean {
  const within = (inner: string, outer: string): boolean => `${inner}/`.startsWith(outer === '/' ? outer : `${outer}/`)
  return within(a, b) || within(b, a)
}

export function bypassText(path: string): string {
  return `the mount of ${path} would give the task a socket without its role: remove it, or bind a narrower path`
}

/** Why the socket role would not work as the spec's author expects; undefined if it would, or if the spec asks for no role. */
export function socketRoleProblem(
  { Labels = {}, TaskTemplate }: ServiceSpec,
  before?: ServiceSpec,
): string | undefined {
  const { Labels: ofContainers = {}, Mounts = [] } = TaskTemplate?.ContainerSpec ?? {}
  // Labels that are already stored, possibly by another version, do not block an update.
  const meant = (labels: Labels, stored: Labels = {}): readonly string[] =>
    Object.keys(labels).filter((label) => !Object.hasOwn(stored, label) && meansRole(label))
  const misplaced = meant(ofContainers, before?.TaskTemplate?.ContainerSpec?.Labels).find(
    (label) => !Object.hasOwn(Labels, label),
  )
  if (misplaced) return `label ${printable(misplaced)}: set it on the service (deploy.labels), not on its containers`
  const mistyped = meant(Labels, before?.Labels).find((label) => !LABELS.includes(label))
  if (mistyped)
    return `label ${printable(mistyped)}: there is no such label; the Docker socket has ${LABELS.join(' and ')}`
  if (!hasSocketRole(Labels)) return undefined
  if (!socketRights(Labels))
    return `label ${SOCKET_STACKS_LABEL}: it needs ${SOCKET_ROLE_LABEL} with a role below admin`
  const bypass = otherHostPaths(Mounts).find(showsSocket)
  if (bypass) return `label ${SOCKET_ROLE_LABEL}: ${bypassText(bypass)}`
  return Mounts.some(isSocketMount)
    ? undefined
    : `label ${SOCKET_ROLE_LABEL}: the service does not bind /var/run/docker.sock`
}

function meansRole(label: string): boolean {
  const name = nameAfterPrefix(label)
  return (
    name !== undefined && (FAMILY.test(name) || (name.length > 'docker'.length && suggestions(name, NAMES).length > 0))
  )
}

function showsSocket(path: string): boolean {
  return SOCKET_PLACES.some((place) => overlaps(plainPath(path), place))
}

/** Normalizes a path. /var/run becomes /run, because it is a symbolic link to that folder. */
function plainPath(path: string): string {
  return posix
    .normalize(path)
    .replace(/(.)\/$/, '$1')
    .replace(/^\/var\/run(?=\/|$)/, '/run')
}
