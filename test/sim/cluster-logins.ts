// The registry logins that simulated users send with their updates, and the check that a service never loses its own. All images of the
// simulator are from one registry.

import type { Service } from '../../src/api/objects.ts'
import { ClusterViolation } from './cluster-violation.ts'

const base64url = (text: string): string => Buffer.from(text).toString('base64url')
const WORKING = ['first', 'renewed'].map((password) => base64url(JSON.stringify({ username: 'ann', password })))
const HEADERS = ['', '', base64url('{}'), base64url('{"serveraddress":"docker.io"}'), ...WORKING, 'not-a-login']

/** The header for an update of a service at this version. It draws no random number, so that seeds keep their other choices. */
export function loginAt(version: number): string {
  return HEADERS[version % HEADERS.length] ?? ''
}

export function checkLogin(old: Service, next: Service): void {
  const works = ({ registryAuth }: Service): boolean =>
    registryAuth.length % 4 === 0 && WORKING.includes(registryAuth.replace(/=+$/, ''))
  if (works(old) && !works(next)) {
    throw new ClusterViolation('a login is not lost', `${next.spec.Name} has "${next.registryAuth}"`)
  }
}
