// A secret with the target `env:NAME` becomes the environment variable NAME instead of a file. This works with Docker's clients and
// Compose, because they accept any target. The spec holds only the reference to the secret.

import { isUtf8 } from 'node:buffer'
import { LIMITS } from '../limits.ts'
import type { SecretReference } from '../spec.ts'

/** Container label: the names of the container's variables that hold secrets, separated by commas. */
export const SECRET_VARIABLES_LABEL = 'io.swarmctl.secret-variables'

const PREFIX = 'env:'
const NAME = /^[A-Za-z_][\w.-]*$/

/** The variable that the reference sets; undefined if it is for a file. */
export function variableOf({ File }: SecretReference): string | undefined {
  const name = File?.Name?.startsWith(PREFIX) ? File.Name.slice(PREFIX.length) : ''
  return NAME.test(name) ? name : undefined
}

/** The error for a target that begins with `env:` but has no valid variable name; undefined for any other target. */
export function variableTargetProblem(reference: SecretReference): string | undefined {
  if (!reference.File?.Name?.startsWith(PREFIX) || variableOf(reference) !== undefined) return undefined
  return `secret ${reference.SecretName}: the target ${JSON.stringify(reference.File.Name)} names no variable: write ${PREFIX}NAME with letters, digits, _, . and -`
}

/** The variable's value for a secret's content. Line breaks at the end are dropped, as a shell drops them in `$(cat FILE)`. */
export function variableValue(content: Uint8Array): string {
  const end = content.findLastIndex((byte) => byte !== 0x0a && byte !== 0x0d) + 1
  return Buffer.from(content.subarray(0, end)).toString()
}

/** Why the secret's content cannot be the value of the variable; undefined if it can. The message never reveals the content. */
export function variableValueProblem(secretName: string, variable: string, content: Uint8Array): string | undefined {
  const cannot = (why: string): string =>
    `secret ${secretName} cannot be the variable ${variable}: ${why}; give it to the service as a file`
  if (content.includes(0)) return cannot('it contains a NUL byte')
  if (!isUtf8(content)) return cannot('it is not text in UTF-8')
  return Buffer.byteLength(`${variable}=${variableValue(content)}`) > LIMITS.argumentBytes
    ? cannot(`a variable with its name has ${LIMITS.argumentBytes} bytes at most`)
    : undefined
}
