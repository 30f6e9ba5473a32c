// The user's ~/.docker/config.json: registry logins, default formats of tables, the current context.

import { statSync } from 'node:fs'
import { join } from 'node:path'
import type { RegistryLogin } from '../../api/images/registry-login.ts'
import { errorCode } from '../../lib/errors.ts'
import { IS_WINDOWS } from '../../lib/files/local-path.ts'
import { corruptBase64At } from '../../lib/go-text/base64.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { homeFolder } from '../../lib/process/home-folder.ts'
import type { Environment } from '../line/flags.ts'
import { readText } from '../line/text-file.ts'
import { firstJsonValue, JsonFields } from './go-json.ts'

const TEXT_SETTINGS = [
  'currentContext',
  'credsStore',
  'servicesFormat',
  'serviceInspectFormat',
  'tasksFormat',
  'nodesFormat',
  'networksFormat',
  'secretFormat',
  'configFormat',
  'detachKeys',
] as const

export interface DockerConfig extends Readonly<Partial<Record<(typeof TEXT_SETTINGS)[number], string>>> {
  readonly directory: string
  /** logins, by the registry's name or URL */
  readonly auths?: ReadonlyMap<string, RegistryLogin>
  /** the credential helper for each registry, by the registry's name; '' turns `credsStore` off for that registry */
  readonly credHelpers?: ReadonlyMap<string, string>
}

export function configDirectory(environment: Environment, flag: string | undefined): string {
  const home = IS_WINDOWS ? environment.USERPROFILE : environment.HOME
  return flag || environment.DOCKER_CONFIG || join(home || homeFolder(), '.docker')
}

/** An absent or empty file is an empty configuration. A broken one gives a warning and what can be read of it, as in the docker CLI. */
export function readDockerConfig(directory: string, warn: (text: string) => void): DockerConfig {
  const path = join(directory, 'config.json')
  if (isAbsent(path)) return { directory }
  let step = 'loading config file'
  try {
    const text = readText(path)
    step = `parsing config file (${path})`
    const problems: string[] = []
    const config = settingsOf(new JsonFields(firstJsonValue(text).value, 'the file', problems), problems)
    if (problems.length > 0) warn(`WARNING: Error ${step}: ${problems[0]}`)
    return { ...config, directory }
  } catch (error) {
    if (!(error instanceof ValueError)) throw error
    warn(`WARNING: Error ${step}: ${error.message}`)
    return { directory }
  }
}

/** Reads the field `auth` of an entry: `user:password` in base64. If it is malformed, it adds a line to `problems`. */
export function userAndPassword(auth: string, problems: string[]): RegistryLogin {
  const corruptAt = corruptBase64At(auth)
  const decoded = Buffer.from(auth, 'base64').toString('utf8')
  const colon = decoded.indexOf(':')
  if (corruptAt === undefined && colon > 0) {
    return { username: decoded.slice(0, colon), password: withoutNuls(decoded.slice(colon + 1)) }
  }
  problems.push(
    corruptAt === undefined ? 'invalid auth configuration file' : `illegal base64 data at input byte ${corruptAt}`,
  )
  return {}
}

function withoutNuls(text: string): string {
  let [start, end] = [0, text.length]
  while (text[start] === '\0') start++
  while (end > start && text[end - 1] === '\0') end--
  return text.slice(start, end)
}

function isAbsent(path: string): boolean {
  try {
    statSync(path)
    return false
  } catch (error) {
    return errorCode(error) === 'ENOENT'
  }
}

function settingsOf(file: JsonFields, problems: string[]): Omit<DockerConfig, 'directory'> {
  const texts = TEXT_SETTINGS.map((name) => [name, file.text(name)] as const).filter(([, text]) => text !== '')
  const auths = [...file.objects('auths')].map(([server, entry]) => [server, loginOf(server, entry, problems)] as const)
  return { ...Object.fromEntries(texts), auths: new Map(auths), credHelpers: file.texts('credHelpers') }
}

function loginOf(serveraddress: string, entry: JsonFields, problems: string[]): RegistryLogin {
  const auth = entry.text('auth')
  return {
    ...(auth === ''
      ? { username: entry.text('username'), password: entry.text('password') }
      : userAndPassword(auth, problems)),
    serveraddress,
    identitytoken: entry.text('identitytoken'),
    registrytoken: entry.text('registrytoken'),
  }
}

// The paths of docker's contexts on this machine. The folder of a context is named after the SHA-256 of the context's
// name.

/** The field of a context's metadata that lists the addresses of all managers. The docker CLI keeps fields that it does not know. */
export const MANAGERS_KEY = 'io.swarmctl.managers'
/** The field with the id of the managers' cluster. Over ssh, no certificate tells that a host has since joined another one. */
export const CLUSTER_KEY = 'io.swarmctl.cluster'

/** @param directory ~/.docker or the value of --config */
export function contextFile(directory: string, name: string): string {
  return join(directory, 'contexts', 'meta', hashed(name), 'meta.json')
}

/** The folder with ca.pem, cert.pem and key.pem. Each file may be missing. */
export function contextTlsFolder(directory: string, name: string): string {
  return join(directory, 'contexts', 'tls', hashed(name), 'docker')
}

/** node:crypto is loaded only here, because it is slow to load, and only commands that use a context need it. */
const hashed = (name: string): string =>
  process.getBuiltinModule('node:crypto').createHash('sha256').update(name).digest('hex')
