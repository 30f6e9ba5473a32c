// Finds the user's login for the registry of an image, in the docker CLI's order: DOCKER_AUTH_CONFIG, a credential helper, config.json.

import type { Writable } from 'node:stream'
import { encodeLogin, type RegistryLogin, registryHost } from '../../api/registry-login.ts'
import { registryOfImage } from '../../api/validation/image-reference.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import type { Environment } from '../line/flag.ts'
import { askHelper, defaultHelper } from './credential-helper.ts'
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
