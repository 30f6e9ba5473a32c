// The registry logins that simulated users send with their updates, and the check of the login that a service keeps. The simulated
// registries refuse no login. Nothing here draws a random number, so that seeds keep their other choices.

import { isDeepStrictEqual } from 'node:util'
import type { Service } from '../../../src/api/objects.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { specsEqual } from '../../../src/api/specs/spec-equality.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const HUB = 'docker.io'
const PRIVATE = 'registry.example'

interface Login {
  readonly serveraddress: string
  readonly password: string
}

const encoded = (login: object): string => Buffer.from(JSON.stringify(login)).toString('base64url')

const registryOf = (spec: ServiceSpec): string =>
  spec.TaskTemplate?.ContainerSpec?.Image?.startsWith(`${PRIVATE}/`) ? PRIVATE : HUB

/** The image of this number, in one of two registries. */
export function imageIn(name: string, number: number): string {
  return `${number % 4 === 0 ? `${PRIVATE}/` : ''}${name}:${number}`
}

/** A login for the registry of the spec, with a password that no other version has. */
export function renewedLogin(spec: ServiceSpec, version: number): string {
  return encoded({ username: 'ann', password: `at-${version}`, serveraddress: registryOf(spec) })
}

/** The header for an update of a service at this version: none, a login, or what clients send that are not logged in. */
export function loginAt(spec: ServiceSpec, version: number): string {
  const login = renewedLogin(spec, version)
  const headers = ['', '', encoded({}), encoded({ serveraddress: registryOf(spec) }), login, login, 'not-a-login']
  return headers[version % headers.length] ?? ''
}

/** Reads a header as the engine does, which needs the padding. */
function loginOf(header: string): Login | undefined {
  const text = Buffer.from(header, 'base64url').toString()
  return header.length % 4 === 0 && text.includes('"password"') ? (JSON.parse(text) as Login) : undefined
}

export function checkLogin(old: Service, next: Service): void {
  const [before, after] = [loginOf(old.registryAuth), loginOf(next.registryAuth)]
  const violation = (property: ConstructorParameters<typeof ClusterViolation>[0]) =>
    new ClusterViolation(property, `${next.spec.Name}: ${JSON.stringify(before)} → ${JSON.stringify(after)}`)
  const opens = (login: Login | undefined): boolean => login?.serveraddress === registryOf(next.spec)
  const isNewSpec = next.specVersion !== old.specVersion
  if (!isNewSpec && next.registryAuth !== old.registryAuth) throw violation('a login changes only with an update')
  const isRollback = isNewSpec && next.updateStatus?.State === 'rollback_started'
  const previous = loginOf(old.previousRegistryAuth)
  const undoesLogin = isRollback && specsEqual(old.spec, next.spec) && previous !== undefined
  if (!undoesLogin && opens(before) && !opens(after)) throw violation('a login is not lost')
  const wanted = opens(before) && !undoesLogin ? before : previous
  if (isRollback && opens(wanted) && !isDeepStrictEqual(after, wanted))
    throw violation('a rollback takes the login that works')
}
