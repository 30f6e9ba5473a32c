// Decides which registry login a service has after an update or a rollback. Docker stores whatever it gets, so after one deployment from a
// machine that is not logged in, a service fails as soon as a node must pull its image.

import { decodeLogin, hasCredentials, paddedLogin, registryHost } from '../../api/images/registry-login.ts'
import type { Service, Task } from '../../api/objects.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { registryOfImage, repositoryOfImage } from '../../api/validation/image-reference.ts'
import { imageOf } from './service-settings.ts'

const DOCKER_HUB_HOSTS: ReadonlySet<string> = new Set(['docker.io', 'index.docker.io', 'registry-1.docker.io'])

/** The error texts of registries and engines (with either image store) for a refused login. A task's status has no error code. */
const REFUSED_LOGIN =
  /unauthorized|authentication required|authorization failed|no basic auth credentials|incorrect username or password|access denied|denied: |(?:^|: )denied\b|forbidden/i

/**
 * The login that the service has with the spec `next`. `offered` is the login in the request's header or, in a rollback, the previous
 * login. If it has no credentials, the service keeps its current ones, unless `next` takes its image from another registry, which must not
 * see them.
 */
export function nextLogin(current: Service, next: ServiceSpec, offered: string): string {
  const keeps =
    !hasCredentials(offered) &&
    hasCredentials(current.registryAuth) &&
    isSame(registryOfLogin(current), registryOf(next))
  return paddedLogin(keeps ? current.registryAuth : offered)
}

/**
 * The login for a service that rolls back to its `previous` spec. Docker restores the previous login, whose password may have changed
 * since. Here the current login stays, unless that login may itself be the mistake that the rollback should undo, or may not give access to
 * the previous image.
 */
export function loginAfterRollback(current: Service, previous: ServiceSpec, tasks: readonly Task[]): string {
  const isOnlyChange = specsEqual(current.spec, previous)
  const keeps = !isOnlyChange && !wasRefused(current, tasks) && opens(current, previous)
  return nextLogin(current, previous, keeps ? current.registryAuth : current.previousRegistryAuth)
}

/** Whether a task of an `earlier` spec may pull its image. Nodes use the service's current login, which another registry must not see. */
export function mayUseLogin(current: Service, earlier: ServiceSpec): boolean {
  return !hasCredentials(current.registryAuth) || opens(current, earlier)
}

function wasRefused({ specVersion }: Service, tasks: readonly Task[]): boolean {
  return tasks.some(
    (task) =>
      task.specVersion === specVersion && task.status.state === 'rejected' && REFUSED_LOGIN.test(task.status.error),
  )
}

/**
 * Whether the current login gives access to the previous image. If the two logins have different user names, that is assumed only for
 * images of the same repository.
 */
function opens(current: Service, previous: ServiceSpec): boolean {
  const { registryAuth, previousRegistryAuth, spec } = current
  if (!hasCredentials(registryAuth) || !isSame(registryOfLogin(current), registryOf(previous))) return false
  const isSameUser = decodeLogin(registryAuth).username === decodeLogin(previousRegistryAuth).username
  return isSameUser || repositoryOfImage(imageOf(spec)) === repositoryOfImage(imageOf(previous))
}

function registryOfLogin({ registryAuth, spec }: Service): string {
  const { serveraddress } = decodeLogin(registryAuth)
  return serveraddress === undefined ? registryOf(spec) : registryHost(serveraddress)
}

function registryOf(spec: ServiceSpec): string {
  return registryOfImage(imageOf(spec))
}

function isSame(one: string, other: string): boolean {
  return one === other || (DOCKER_HUB_HOSTS.has(one) && DOCKER_HUB_HOSTS.has(other))
}
