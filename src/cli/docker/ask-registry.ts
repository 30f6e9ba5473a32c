// Queries a registry directly, as an engine does for `GET /distribution/NAME/json`. It is for users who may not send requests to an engine.

import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http'
import { connect, isIP, type Socket } from 'node:net'
import { join } from 'node:path'
import { connect as connectTls, rootCertificates, type SecureContextOptions } from 'node:tls'
import { decodeLogin, type RegistryLogin } from '../../api/images/registry-login.ts'
import { LIMITS } from '../../api/limits.ts'
import { parseReference } from '../../api/validation/image-reference.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { readStreamStart } from '../../lib/files/read-file.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { CliError } from '../line/cli-error.ts'
import type { Environment } from '../line/flags.ts'
import type { DockerConfig } from './docker-config.ts'

interface ImagePlatform {
  readonly architecture?: string
  readonly os?: string
}

export interface Distribution {
  readonly Descriptor?: { readonly digest?: string }
  readonly Platforms?: readonly ImagePlatform[] | null
}

const DOCKER_MANIFEST = 'application/vnd.docker.distribution.manifest.v2+json'
const MANIFESTS = [
  DOCKER_MANIFEST,
  'application/vnd.docker.distribution.manifest.list.v2+json',
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.oci.image.index.v1+json',
].join(', ')
/** The system's CA bundle on Debian and Alpine, on Red Hat, and on macOS. */
const TRUST_FILES = ['/etc/ssl/certs/ca-certificates.crt', '/etc/pki/tls/certs/ca-bundle.crt', '/etc/ssl/cert.pem']

/**
 * The settings for reaching a registry from this machine: the user's login, and the machine's certificates.
 * @param registryAuth an X-Registry-Auth header, or ''
 */
export function localAccess(
  { config, environment }: { readonly config: DockerConfig; readonly environment: Environment },
  registryAuth: string,
): RegistryAccess {
  return {
    login: decodeLogin(registryAuth),
    certsFolders: [join(config.directory, 'certs.d'), '/etc/docker/certs.d'],
    trustFiles: environment.SSL_CERT_FILE ? [environment.SSL_CERT_FILE] : TRUST_FILES,
    connect,
  }
}

/** @throws {CliError} with the cause, in one line */
export async function askRegistry(image: string, access: RegistryAccess, clock: Clock): Promise<Distribution> {
  const reference = parseReference(image)
  if (!reference) throw new CliError('this is not the name of an image in a registry')
  const { domain, path, tag, digest } = reference
  const late = new AbortController()
  const timer = clock.setTimer(LIMITS.registrySeconds * 1000, () => late.abort())
  try {
    const reader = new RegistryReader(domain, path, access, late.signal)
    const body = await reader.read(`manifests/${digest || tag || 'latest'}`, MANIFESTS)
    const Platforms = await platformsOf(jsonOf(body), reader)
    return { Descriptor: { digest: digest || `sha256:${createHash('sha256').update(body).digest('hex')}` }, Platforms }
  } catch (error) {
    if (late.signal.aborted) throw new CliError(`${domain} did not answer within ${LIMITS.registrySeconds} s`)
    const cause = error instanceof CliError ? error.message : `could not ask ${domain}: ${errorMessage(error)}`
    // Control characters are removed, so that a registry's message cannot control the terminal.
    throw new CliError(cause.replace(/\p{Cc}+/gu, ' ').trim())
  } finally {
    timer.cancel()
  }
}

async function platformsOf(
  { schemaVersion, mediaType, manifests, config }: Readonly<Record<string, unknown>>,
  reader: RegistryReader,
): Promise<readonly ImagePlatform[]> {
  if (schemaVersion !== 2) throw new CliError("the registry's answer is not a manifest of version 2")
  if (Array.isArray(manifests)) return manifests.map((each) => platformOf(fieldsOf(each).platform))
  // An engine reports no platform for a single OCI manifest. swarmctl does the same, so that a spec does not depend on which of them asks.
  if (mediaType !== DOCKER_MANIFEST) return []
  const { digest } = fieldsOf(config)
  if (typeof digest !== 'string' || !/^\w+:\w+$/.test(digest)) throw new CliError('the manifest names no configuration')
  // As in an engine, the digest is used even if the platform cannot be read: blobs are often on a host that a firewall blocks.
  const platform = platformOf(await reader.read(`blobs/${digest}`, '*/*').then(jsonOf, () => ({})))
  return platform.architecture || platform.os ? [platform] : []
}

function platformOf(value: unknown): ImagePlatform {
  const { architecture, os } = fieldsOf(value)
  return { architecture: typeof architecture === 'string' ? architecture : '', os: typeof os === 'string' ? os : '' }
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' ? { ...value } : {}
}

export interface RegistryAccess {
  readonly login: RegistryLogin
  /** Folders like /etc/docker/certs.d, with one folder for each registry. */
  readonly certsFolders: readonly string[]
  /** Files with the machine's CA certificates. The first that exists is used. */
  readonly trustFiles: readonly string[]
  readonly connect: (port: number, host: string) => Socket
}

interface Answer {
  /** the URL that answered, after all redirects */
  readonly url: URL
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

interface Question {
  readonly accept?: string
  readonly authorization?: string | undefined
  /** a form to send as the body, which makes the request a POST */
  readonly form?: URLSearchParams
}

/** The codes of errors at an address that does not serve TLS. */
const NO_TLS = /^(EPROTO|ERR_SSL_|ECONNREFUSED|ECONNRESET)/
const MAX_REDIRECTS = 5
const REDIRECTS: readonly number[] = [301, 302, 303, 307, 308]

/** Reads from one repository of a registry, with Docker's logins and certificates. */
class RegistryReader {
  readonly #path: string
  readonly #access: RegistryAccess
  readonly #signal: AbortSignal
  readonly #certificates: SecureContextOptions
  readonly #address: string
  #base: URL
  #authorization: string | undefined

  /** @param path the repository's path, such as "library/nginx" */
  constructor(domain: string, path: string, access: RegistryAccess, signal: AbortSignal) {
    this.#path = path
    this.#access = access
    this.#signal = signal
    this.#certificates = certificatesOf(domain, access)
    this.#address = `${domain === 'docker.io' ? 'registry-1.docker.io' : domain}/v2/${path}/`
    this.#base = new URL(`https://${this.#address}`)
  }

  /** @param resource such as "manifests/latest" */
  async read(resource: string, accept: string): Promise<Buffer> {
    const get = (): Promise<Answer> =>
      this.#follow(new URL(resource, this.#base), { accept, authorization: this.#authorization })
    let answer = await get().catch((error: unknown) => {
      if (!isLoopback(this.#base) || !NO_TLS.test(errorCode(error) ?? '')) throw error
      this.#base = new URL(`http://${this.#address}`)
      return get()
    })
    // Only the registry's own 401 leads to a login, so that a redirect's target cannot choose the server that gets the credentials.
    if (answer.status === 401 && answer.url.origin === this.#base.origin) {
      this.#authorization = await this.#logIn(answer.headers['www-authenticate'] ?? '')
      if (this.#authorization !== undefined) answer = await get()
    }
    return bodyOf(answer)
  }

  /** The Authorization header that answers the challenge; undefined if the login has no suitable credentials. */
  async #logIn(challenge: string): Promise<string | undefined> {
    const { username, password, identitytoken, registrytoken } = this.#access.login
    const basic = password ? `Basic ${Buffer.from(`${username ?? ''}:${password}`).toString('base64')}` : undefined
    const bearer = /(?:^|,)\s*bearer\s(.*)/i.exec(challenge)?.[1]
    if (bearer === undefined) return basic
    if (registrytoken) return `Bearer ${registrytoken}`
    const realm = parameter(bearer, 'realm')
    if (!URL.canParse(realm)) throw new CliError(`${this.#base.host} names no server for tokens`)
    const url = new URL(realm)
    const wanted = { service: parameter(bearer, 'service'), scope: `repository:${this.#path}:pull` }
    let question: Question = { authorization: basic }
    if (identitytoken) {
      const grant = { grant_type: 'refresh_token', refresh_token: identitytoken, client_id: 'docker' }
      question = { form: new URLSearchParams({ ...wanted, ...grant }) }
    } else {
      for (const [name, value] of Object.entries({ ...wanted, account: username }))
        if (value) url.searchParams.set(name, value)
    }
    const { token, access_token } = jsonOf(bodyOf(await this.#follow(url, question)))
    const granted = access_token || token
    if (typeof granted !== 'string' || granted === '') throw new CliError(`${url.host} answered without a token`)
    return `Bearer ${granted}`
  }

  /** Follows redirects. Only the origin of `first` gets the request's credentials and the client's certificate. */
  async #follow(first: URL, question: Question): Promise<Answer> {
    const { cert, key, ...authorities } = this.#certificates
    let url = first
    for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
      const answer = await (url.origin === first.origin
        ? this.#send(url, question, { ...authorities, cert, key })
        : this.#send(url, { accept: question.accept ?? '*/*' }, authorities))
      const { location } = answer.headers
      if (!REDIRECTS.includes(answer.status) || location === undefined) return answer
      url = new URL(location, url)
    }
    throw new CliError(`${first.host} redirected more than ${MAX_REDIRECTS} times`)
  }

  async #send(url: URL, { accept, authorization, form }: Question, tls: SecureContextOptions): Promise<Answer> {
    // As in Docker, a registry on loopback needs neither TLS nor a valid certificate.
    const isLocal = isLoopback(this.#base) && isLoopback(url)
    const isPlain = url.protocol === 'http:' && isLocal
    if (!isPlain && url.protocol !== 'https:')
      throw new CliError(`${this.#base.host} points to ${url.protocol}//${url.host}, which is not HTTPS`)
    const host = url.hostname.replace(/^\[|\]$/g, '')
    const socket = this.#access.connect(Number(url.port || (isPlain ? 80 : 443)), host)
    const names = { host, ...(isIP(host) === 0 && { servername: host }) }
    const headers = {
      host: url.host,
      'user-agent': 'swarmctl',
      ...(accept && { accept }),
      ...(authorization && { authorization }),
      ...(form && { 'content-type': 'application/x-www-form-urlencoded' }),
    }
    try {
      const stream = isPlain ? socket : connectTls({ ...tls, ...names, socket, rejectUnauthorized: !isLocal })
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        stream.on('error', reject)
        const target = { method: form ? 'POST' : 'GET', path: url.pathname + url.search }
        request({ ...target, headers, signal: this.#signal, createConnection: () => stream }, resolve)
          .on('error', reject)
          .end(form?.toString())
      })
      const body = await readStreamStart(response, LIMITS.registryAnswerBytes + 1)
      if (body.length > LIMITS.registryAnswerBytes)
        throw new CliError(`the answer of ${url.host} is larger than ${LIMITS.registryAnswerBytes} bytes`)
      return { url, status: response.statusCode ?? 0, headers: response.headers, body }
    } finally {
      socket.destroy()
    }
  }
}

/** The fields of a JSON object; none for any other text. */
function jsonOf(body: Buffer): Readonly<Record<string, unknown>> {
  return { ...(tryJson(body.toString('utf8')) as object | undefined) }
}

function bodyOf({ url, status, body }: Answer): Buffer {
  if (status === 200) return body
  const { errors, details } = jsonOf(body)
  const said = Array.isArray(errors) ? (errors[0] as { message?: unknown } | null)?.message : details
  const reason = typeof said === 'string' ? `: ${said.slice(0, 200)}` : ''
  throw new CliError(`${url.host} answered with status ${status}${reason}`)
}

function parameter(challenge: string, name: string): string {
  const [, quoted, bare] = new RegExp(`(?:^|[\\s,])${name}=(?:"([^"]*)"|([^\\s,]*))`, 'i').exec(challenge) ?? []
  return quoted ?? bare ?? ''
}

function isLoopback({ hostname }: URL): boolean {
  return hostname === 'localhost' || hostname === '[::1]' || (isIP(hostname) === 4 && hostname.startsWith('127.'))
}

/** In a registry's folder, `*.crt` are CA certificates, and `NAME.cert` with `NAME.key` is the client's certificate. */
function certificatesOf(domain: string, { certsFolders, trustFiles }: RegistryAccess): SecureContextOptions {
  try {
    const folders = certsFolders.map((folder) => join(folder, domain)).filter((folder) => existsSync(folder))
    const files = folders.flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)))
    const machine = trustFiles.find((file) => existsSync(file))
    const own = files.filter((file) => file.endsWith('.crt')).map((file) => readFileSync(file))
    const ca = [...(machine === undefined ? rootCertificates : [readFileSync(machine)]), ...own]
    const client = files.find((file) => file.endsWith('.cert'))
    if (client === undefined) return { ca }
    return { ca, cert: readFileSync(client), key: readFileSync(client.replace(/cert$/, 'key')) }
  } catch (error) {
    throw new CliError(`could not read the certificates for ${domain}: ${errorMessage(error)}`)
  }
}
