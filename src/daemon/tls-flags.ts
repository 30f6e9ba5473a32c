// Reads the flags --tls, --tlsverify, --tlscacert, --tlscert and --tlskey, with the defaults, rules and error texts of dockerd. Without
// certificate files, swarmd uses certificates from the cluster's CA.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { createSecureContext, type TlsOptions } from 'node:tls'
import { LIMITS } from '../api/limits.ts'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import { readFileWithin } from '../lib/files/read-file.ts'
import { homeFolder } from '../lib/process/home-folder.ts'

export interface TlsFlags {
  readonly tls?: boolean | undefined
  readonly tlsverify?: boolean | undefined
  readonly tlscacert?: string | undefined
  readonly tlscert?: string | undefined
  readonly tlskey?: string | undefined
}

/** Whether the API uses TLS on TCP, and whether its certificates come from files or from the cluster's CA. */
export type ApiTls =
  /** No TLS. `isMeant` is true if the user chose this explicitly with --tls=false. */
  | { readonly kind: 'off'; readonly isMeant: boolean }
  | { readonly kind: 'files'; readonly verify: boolean; readonly certFile: string; readonly options: TlsOptions }
  | { readonly kind: 'cluster'; readonly verify: boolean }

/** @throws {CodedError} INVALID_FLAG, TLS_CONFIGURATION */
export function apiTls(flags: TlsFlags, environment: NodeJS.ProcessEnv): ApiTls {
  const { tls, tlsverify, tlscacert, tlscert, tlskey } = flags
  // As in dockerd, clients need a certificate unless --tlsverify=false is given. That flag still turns TLS on.
  const verify = tlsverify ?? true
  if (!tls && tlsverify === undefined) {
    const idle = (['tlscacert', 'tlscert', 'tlskey'] as const).find((name) => flags[name] !== undefined)
    if (idle && tls === undefined) {
      throw new CodedError(
        'INVALID_FLAG',
        `--${idle} has no effect without --tlsverify, and the API would not be encrypted`,
      )
    }
    return { kind: 'off', isMeant: tls === false }
  }
  const folder = environment.DOCKER_CERT_PATH || environment.DOCKER_CONFIG || join(homeFolder(), '.docker')
  const byDefault = (name: string) => (existsSync(join(folder, name)) ? join(folder, name) : '')
  const certFile = tlscert ?? byDefault('cert.pem')
  const keyFile = tlskey ?? byDefault('key.pem')
  if (tlscacert === undefined && certFile === '' && keyFile === '') return { kind: 'cluster', verify }
  const pair = keyPair(certFile, keyFile)
  const ca = verify ? authority(tlscacert ?? join(folder, 'ca.pem')) : undefined
  return {
    kind: 'files',
    verify,
    certFile,
    options: { ...pair, ...(ca && { ca }), requestCert: verify, rejectUnauthorized: verify, minVersion: 'TLSv1.2' },
  }
}

function keyPair(certFile: string, keyFile: string): { readonly cert: Buffer; readonly key: Buffer } {
  const files = `(cert: ${JSON.stringify(certFile)}, key: ${JSON.stringify(keyFile)})`
  try {
    const pair = { cert: read(certFile), key: read(keyFile) }
    createSecureContext(pair)
    return pair
  } catch (error) {
    throw errorCode(error) === 'ENOENT'
      ? invalid(`could not load X509 key pair ${files}: ${errorMessage(error)}`)
      : invalid(`error reading X509 key pair - make sure the key is not encrypted ${files}: ${errorMessage(error)}`)
  }
}

function authority(file: string): Buffer {
  let pem: Buffer
  try {
    pem = read(file)
  } catch (error) {
    throw invalid(`could not read CA certificate ${JSON.stringify(file)}: ${errorMessage(error)}`)
  }
  if (pem.includes('-----BEGIN CERTIFICATE-----')) return pem
  throw invalid(`failed to append certificates from PEM file: ${JSON.stringify(file)}`)
}

/** Reads a file. Errors have the same texts as in Go. */
function read(file: string): Buffer {
  try {
    return readFileWithin(file, LIMITS.textFileBytes)
  } catch (error) {
    const code = errorCode(error)
    const why = code === 'ENOENT' ? 'no such file or directory' : code === 'EACCES' ? 'permission denied' : undefined
    throw why ? new CodedError(code!, `open ${file}: ${why}`) : error
  }
}

function invalid(why: string): CodedError {
  return new CodedError('TLS_CONFIGURATION', `invalid TLS configuration: ${why}`)
}
