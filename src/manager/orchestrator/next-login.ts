// Decides which registry login a service has after an update or a rollback. Docker stores whatever it gets, so one deployment from a machine
// that is not logged in leaves a service that runs until a node needs its image.

import type { Service } from '../../api/objects.ts'
import { decodeLogin, hasCredentials, paddedLogin, registryHost } from '../../api/registry-login.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { registryOfImage } from '../../api/validation/image-reference.ts'

const DOCKER_HUB_HOSTS: ReadonlySet<string> = new Set(['docker.io', 'index.docker.io', 'registry-1.docker.io'])

/**
 * `offered` is the header of the request, or the previous login in a rollback. If it has no credentials, the service keeps its own, unless
 * `next` takes its image from another registry, which must not see them.
 */
export function nextLogin(current: Service, next: ServiceSpec, offered: string): string {
  const keeps =
    !hasCredentials(offered) &&
    hasCredentials(current.registryAuth) &&
    isSame(registryOfLogin(current), registryOf(next))
  return paddedLogin(keeps ? current.registryAuth : offered)
}

function registryOfLogin({ registryAuth, spec }: Service): string {
  const { serveraddress } = decodeLogin(registryAuth)
  return serveraddress === undefined ? registryOf(spec) : registryHost(serveraddress)
}

function registryOf(spec: ServiceSpec): string {
  return registryOfImage(spec.TaskTemplate?.ContainerSpec?.Image ?? '')
}

function isSame(one: string, other: string): boolean {
  return one === other || (DOCKER_HUB_HOSTS.has(one) && DOCKER_HUB_HOSTS.has(other))
}
