// Queries a registry directly, as an engine does for `GET /distribution/NAME/json`. It is for users who may not send requests to an engine.

import { createHash } from 'node:crypto'
import { connect } from 'node:net'
import { join } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import { decodeLogin } from '../../api/registry-login.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { CliError } from '../line/cli-error.ts'
import type { Environment } from '../line/flag.ts'
import type { DockerConfig } from './docker-config.ts'
import { parseReference } from './reference.ts'
import { jsonOf, type RegistryAccess, RegistryReader } from './registry-reader.ts'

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
 * This machine's network and certificates.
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
  // Like an engine, reports no platform for a single OCI manifest. Otherwise the spec would depend on which user deploys.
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
