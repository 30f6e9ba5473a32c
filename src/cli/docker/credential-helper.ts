// Asks one of Docker's credential helpers (`docker-credential-NAME get`) for a login.

import { spawn } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { Writable } from 'node:stream'
import type { RegistryLogin } from '../../api/registry-login.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { CliError } from '../line/cli-error.ts'
import type { Environment } from '../line/flag.ts'
import { firstJsonValue, JsonFields } from './go-json.ts'

const PREFIX = 'docker-credential-'
const NOT_FOUND = 'credentials not found in native keychain'
/** A helper answers with this user name if the secret in its answer is an identity token instead of a password. */
const TOKEN_USER = '<token>'
const MAX_ANSWER_BYTES = 1024 * 1024

/** The helper that the docker CLI uses while config.json says nothing about logins; undefined if it is not installed. */
export function defaultHelper(environment: Environment): string | undefined {
  const onLinux = isInPath('pass', environment) ? 'pass' : 'secretservice'
  const helper = process.platform === 'darwin' ? 'osxkeychain' : onLinux
  return isInPath(`${PREFIX}${helper}`, environment) ? helper : undefined
}

/**
 * Returns an empty login if the helper has none for `server`. It waits without a limit, because a helper may ask for a passphrase.
 * @throws {CliError} if the helper is missing, fails or answers something else than a login
 */
export async function askHelper(
  helper: string,
  server: string,
  environment: Environment,
  stderr: Writable,
): Promise<RegistryLogin> {
  const program = `${PREFIX}${helper}`
  const { failure, output } = await runHelper(program, server, environment, stderr)
  if (failure !== undefined) {
    if (output === NOT_FOUND) return {}
    throw new CliError(`error getting credentials - err: ${failure}, out: \`${output}\``)
  }
  const answer = readAnswer(output)
  if (!answer) throw new CliError(`error getting credentials - err: the answer of ${program} is not a login in JSON`)
  const { user, secret } = answer
  return {
    ...(user === TOKEN_USER ? { identitytoken: secret } : { username: user, password: secret }),
    serveraddress: server,
  }
}

function readAnswer(output: string): { readonly user: string; readonly secret: string } | undefined {
  try {
    const problems: string[] = []
    const fields = new JsonFields(firstJsonValue(output).value, 'the answer', problems)
    const answer = { user: fields.text('Username'), secret: fields.text('Secret') }
    return output === '' || problems.length > 0 ? undefined : answer
  } catch {
    return undefined
  }
}

function runHelper(
  program: string,
  server: string,
  environment: Environment,
  stderr: Writable,
): Promise<{ readonly failure: string | undefined; readonly output: string }> {
  return new Promise((resolve) => {
    const child = spawn(program, ['get'], { env: { ...environment } })
    const fail = (failure: string): void => resolve({ failure, output: '' })
    const chunks: Buffer[] = []
    let sizeBytes = 0
    child.on('error', (error) => {
      const isMissing = errorCode(error) === 'ENOENT'
      fail(isMissing ? `exec: "${program}": executable file not found in $PATH` : errorMessage(error))
    })
    child.stderr.pipe(stderr, { end: false })
    child.stdout.on('data', (chunk: Buffer) => {
      sizeBytes += chunk.length
      if (sizeBytes <= MAX_ANSWER_BYTES) return void chunks.push(chunk)
      fail(`the answer of ${program} is longer than ${MAX_ANSWER_BYTES} bytes`)
      child.stdout.destroy()
      child.kill()
    })
    child.on('close', (code, signal) => {
      const failure = code === null ? `signal: ${signal}` : `exit status ${code}`
      resolve({ failure: code === 0 ? undefined : failure, output: Buffer.concat(chunks).toString('utf8').trim() })
    })
    child.stdin.on('error', () => {}) // a helper may exit without reading; its exit code shows any failure
    child.stdin.end(server)
  })
}

function isInPath(program: string, { PATH = '' }: Environment): boolean {
  return PATH.split(delimiter).some((folder) => {
    try {
      accessSync(join(folder, program), constants.X_OK)
      return folder !== ''
    } catch {
      return false
    }
  })
}
