// Finds the user's login for the registry of an image, in the docker CLI's order: DOCKER_AUTH_CONFIG, a credential helper, config.json.

import { spawn } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { Writable } from 'node:stream'
import { encodeLogin, type RegistryLogin, registryHost } from '../../api/images/registry-login.ts'
import { registryOfImage } from '../../api/validation/image-reference.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { IS_WINDOWS } from '../../lib/files/local-path.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { CliError } from '../line/cli-error.ts'
import type { Environment } from '../line/flags.ts'
import { type DockerConfig, userAndPassword } from './docker-config.ts'
import { firstJsonValue, JsonFields } from './go-json.ts'

interface Settings {
  readonly config: DockerConfig
  readonly environment: Environment
  readonly stderr: Writable
}

/** The name under which `docker login` stores Docker Hub. */
const DOCKER_HUB = 'https://index.docker.io/v1/'

/**
 * The X-Registry-Auth header for pulling `image`. Without a login it encodes `{}`.
 * @throws {CliError} if a credential helper fails
 */
export async function registryAuth(settings: Settings, image: string): Promise<string> {
  const registry = registryOfImage(image)
  const server = registry === 'docker.io' ? DOCKER_HUB : registry
  return encodeLogin(fromVariable(settings, server) ?? (await fromStore(settings, server)))
}

function fromVariable({ environment, stderr }: Settings, server: string): RegistryLogin | undefined {
  try {
    return loginsInVariable(environment.DOCKER_AUTH_CONFIG ?? '').get(server)
  } catch (error) {
    if (!(error instanceof ValueError)) throw error
    stderr.write(`Failed to create credential store from DOCKER_AUTH_CONFIG:  ${error.message}\n`)
    return undefined
  }
}

/**
 * Parses the logins in DOCKER_AUTH_CONFIG. Unlike in config.json, any field other than `auths` and `auth` is an error.
 * @throws {ValueError}
 */
function loginsInVariable(text: string): ReadonlyMap<string, RegistryLogin> {
  const { value, rest } = firstJsonValue(text)
  const problems: string[] = []
  const allowOnly = (known: string, fields: JsonFields): void => {
    for (const name of fields.names()) if (name !== known) problems.push(`json: unknown field "${name}"`)
  }
  const variable = new JsonFields(value, 'its value', problems)
  allowOnly('auths', variable)
  if (/^\s*[^\s\]}]/.test(rest)) problems.push('DOCKER_AUTH_CONFIG does not support more than one JSON object')
  const logins = new Map<string, RegistryLogin>()
  for (const [serveraddress, entry] of variable.objects('auths')) {
    allowOnly('auth', entry)
    const auth = entry.text('auth')
    if (auth === '')
      problems.push(`DOCKER_AUTH_CONFIG environment variable is missing key \`auth\` for ${serveraddress}`)
    else logins.set(serveraddress, { ...userAndPassword(auth, problems), serveraddress })
  }
  if (problems[0] !== undefined) throw new ValueError(problems[0])
  return logins
}

async function fromStore({ config, environment, stderr }: Settings, server: string): Promise<RegistryLogin> {
  const inFile = fromFile(config, server)
  const isUnset = !config.credsStore && !config.credHelpers?.size && !config.auths?.size
  const helper = isUnset ? defaultHelper(environment) : (config.credHelpers?.get(server) ?? config.credsStore)
  if (!helper) return inFile
  // Credential helpers have no field for `registrytoken`, so it comes from config.json.
  return { registrytoken: inFile.registrytoken ?? '', ...(await askHelper(helper, server, environment, stderr)) }
}

/** The login for `server` in config.json. Entries are also matched by host, because old versions of Docker stored a registry as a URL. */
function fromFile({ auths = new Map() }: DockerConfig, server: string): RegistryLogin {
  return auths.get(server) ?? [...auths].find(([name]) => registryHost(name) === server)?.[1] ?? {}
}

const PREFIX = 'docker-credential-'
const NOT_FOUND = 'credentials not found in native keychain'
/** A helper answers with this user name if the secret in its answer is an identity token instead of a password. */
const TOKEN_USER = '<token>'
const MAX_ANSWER_BYTES = 1024 * 1024

/** The helper that the docker CLI uses while config.json says nothing about logins; undefined if it is not installed. */
function defaultHelper(environment: Environment): string | undefined {
  const onLinux = findProgram('pass', environment) ? 'pass' : 'secretservice'
  const helper = IS_WINDOWS ? 'wincred' : process.platform === 'darwin' ? 'osxkeychain' : onLinux
  return findProgram(`${PREFIX}${helper}`, environment) ? helper : undefined
}

/**
 * Asks one of Docker's credential helpers (`docker-credential-NAME get`) for a login. Returns an empty login if the helper has none for
 * `server`. It waits without a limit, because a helper may ask for a passphrase.
 * @throws {CliError} if the helper is missing, fails or answers something else than a login
 */
async function askHelper(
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
    const env = { ...environment }
    // Windows runs a script, such as the helper of gcloud, only through its shell.
    const file = IS_WINDOWS ? findProgram(program, environment) : undefined
    const child =
      file && !file.endsWith('.exe') ? spawn(`"${file}" get`, { env, shell: true }) : spawn(program, ['get'], { env })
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

function findProgram(program: string, { PATH = '' }: Environment): string | undefined {
  const endings = IS_WINDOWS ? ['.exe', '.cmd', '.bat'] : ['']
  const folders = PATH.split(delimiter).filter((folder) => folder !== '')
  return folders
    .flatMap((folder) => endings.map((ending) => join(folder, program + ending)))
    .find((file) => {
      try {
        accessSync(file, constants.X_OK)
        return true
      } catch {
        return false
      }
    })
}
