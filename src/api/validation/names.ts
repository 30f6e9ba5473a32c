// Checks the names of objects, with Swarm's error texts.

import { quote } from '../../lib/go-text/fmt.ts'
import { invalidArgument } from './refusal.ts'

const DNS_NAME = /^[a-zA-Z0-9](?:[\w-]*[a-zA-Z0-9])?$/
const FILE_NAME = /^[a-zA-Z0-9]+(?:[a-zA-Z0-9-_.]*[a-zA-Z0-9])?$/
export const LONGEST_DNS_NAME = 63
const LONGEST_FILE_NAME = 64

/** Checks the name of a service or network. */
export function validateDnsName(name: string | undefined): void {
  if (!name) throw invalidArgument('meta: name must be provided')
  if (!DNS_NAME.test(name)) throw invalidArgument('name must be valid as a DNS name component')
  if (name.length > LONGEST_DNS_NAME) throw invalidArgument('name must be 63 characters or fewer')
}

/** Checks the name of a secret or config. */
export function validateFileName(name: string | undefined): void {
  if (!name) throw invalidArgument('name must be provided')
  if (name.length > LONGEST_FILE_NAME || !FILE_NAME.test(name)) {
    throw invalidArgument(
      'invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end character must be [a-zA-Z0-9]',
    )
  }
}

/** Linux's limit for host names. */
const LONGEST_HOSTNAME_BYTES = 64

/** Why a container cannot have this host name; undefined if it can. */
export function hostnameProblem(hostname = ''): string | undefined {
  const sizeBytes = Buffer.byteLength(hostname)
  if (sizeBytes <= LONGEST_HOSTNAME_BYTES) return undefined
  return `invalid hostname ${quote(hostname)}: it has ${sizeBytes} bytes, ${LONGEST_HOSTNAME_BYTES} at most are possible`
}
