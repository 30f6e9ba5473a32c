// What a node needs to open a restic repository. It travels within each command, and a node keeps none of it.

import { isIP } from 'node:net'
import { refusal } from '../validation/refusal.ts'

export interface RepositoryAccess {
  /** in restic's form; it may contain a password, so show only `shownAddress` */
  readonly address: string
  readonly password: string
  /** only names from ENVIRONMENT_NAMES */
  readonly environment: Readonly<Record<string, string>>
  /** PEM; trusted instead of the system's certificates */
  readonly caCertificate?: string | undefined
  /** The private key for SFTP. Without it, ssh uses root's own keys and configuration. */
  readonly sshKey?: string | undefined
  /** Lines of a known_hosts file. Without them, `open-repository` trusts the key that the server shows, and returns it. */
  readonly sshHostKeys?: string | undefined
  /** If true, the node refuses every command that writes to the repository. */
  readonly isReadOnly?: boolean | undefined
}

/** A repository that `open-repository` has opened before. A command fails if the address leads to another one. */
export interface KnownRepository extends RepositoryAccess {
  readonly id: string
  /** The id of the key that was added for `password`. No other repository has that key, so a node need not ask for the id. */
  readonly keyId?: string | undefined
  /** If true, a backup reads every file, because the last snapshot may name data that is gone. */
  readonly isDamaged?: boolean | undefined
}

export type Backend = 'folder' | 's3' | 'sftp' | 'rest'

/** Other variables could make restic run a program or read a file of the node. */
const ENVIRONMENT_NAMES: readonly string[] = [
  'AWS_ACCESS_KEY_ID',
  'AWS_SECRET_ACCESS_KEY',
  'AWS_SESSION_TOKEN',
  'AWS_DEFAULT_REGION',
  'RESTIC_REST_USERNAME',
  'RESTIC_REST_PASSWORD',
  'RESTIC_COMPRESSION',
  'RESTIC_PACK_SIZE',
  'HTTP_PROXY',
  'HTTPS_PROXY',
  'NO_PROXY',
]
const MAX_LINE_LENGTH = 4096
const MAX_FILE_LENGTH = 64 * 1024
const FORMS =
  's3:https://HOST/BUCKET, sftp:USER@HOST:/FOLDER, rest:https://HOST/FOLDER, or the absolute path of a folder'

/** Returns only the known fields. @throws {CodedError} INVALID_PARAMETER, whose message repeats no secret */
export function parseAccess(value: unknown): RepositoryAccess {
  const given = (value ?? {}) as Readonly<Record<keyof RepositoryAccess, unknown>>
  const address = line(given.address, "the repository's address")
  const password = line(given.password, "the repository's password")
  const backend = backendOf(address)
  const environment = parseEnvironment(given.environment ?? {})
  // Without keys, restic would ask the metadata service of a cloud for them, and wait for it on other machines.
  if (backend === 's3' && !(environment.AWS_ACCESS_KEY_ID && environment.AWS_SECRET_ACCESS_KEY))
    throw refusal('an S3 repository needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY: put them into the --env-file')
  const caCertificate = file(given.caCertificate, 'the CA certificate', /-----BEGIN CERTIFICATE-----/)
  const sshKey = file(given.sshKey, 'the private ssh key', /-----BEGIN [A-Z ]*PRIVATE KEY-----/)
  const sshHostKeys = file(given.sshHostKeys, "the list of the ssh server's keys", /\S+ \S+ \S+/)
  if (sshKey && backend !== 'sftp') throw refusal('only an sftp: repository takes an ssh key')
  if (caCertificate && backend !== 's3' && backend !== 'rest')
    throw refusal('only an s3: or rest: repository takes a CA certificate')
  return {
    ...{ address, password, environment },
    ...(caCertificate && { caCertificate }),
    ...(sshKey && { sshKey }),
    ...(sshHostKeys && { sshHostKeys }),
    ...(given.isReadOnly === true && { isReadOnly: true }),
  }
}

/** @throws {CodedError} INVALID_PARAMETER if the address has none of the supported forms */
export function backendOf(address: string): Backend {
  if (/^(local:)?\/./.test(address)) return 'folder'
  if (/^s3:(https?:\/\/)?[^/@\s]+\/[^/\s]+/.test(address) && !/^s3:https?:\/\/[^/]*\/?$/.test(address)) return 's3'
  if (/^rest:https?:\/\//.test(address) && URL.canParse(address.slice('rest:'.length))) return 'rest'
  if (sftpLogin(address)) return 'sftp'
  throw refusal(`the repository's address must be ${FORMS}`)
}

export interface SftpLogin {
  /** empty: ssh decides, as for `port` */
  readonly user: string
  readonly host: string
  readonly port: string
}

/** Reads `sftp:USER@HOST:FOLDER` or `sftp://USER@HOST:PORT/FOLDER`. No part can pass for an option of ssh. */
export function sftpLogin(address: string): SftpLogin | undefined {
  const [, user = '', host, port = ''] =
    /^sftp:\/\/(?:(\w[\w.-]*)@)?(\w[\w.-]*|\[[\da-fA-F:]+\])(?::(\d{1,5}))?\/./.exec(address) ??
    /^sftp:(?:(\w[\w.-]*)@)?(\w[\w.-]*):./.exec(address) ??
    []
  if (host === undefined) return undefined
  return { user, host: isIP(host.slice(1, -1)) === 6 ? host.slice(1, -1) : host, port }
}

/** The address without its password. */
export function shownAddress(address: string): string {
  return address.replace(/^(rest:https?:\/\/[^:/@]*):[^/]*@/, '$1:***@')
}

function parseEnvironment(value: unknown): Readonly<Record<string, string>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw refusal("the repository's environment must be a map of names and values")
  const entries = Object.entries(value).map(([name, text]): readonly [string, string] => {
    if (ENVIRONMENT_NAMES.includes(name)) return [name, text === '' ? '' : line(text, name)]
    const shown = /^[A-Za-z_]{1,40}$/.test(name) ? name : 'one of these variables'
    throw refusal(`the repository's environment cannot have ${shown}: it takes only ${ENVIRONMENT_NAMES.join(', ')}`)
  })
  return Object.fromEntries(entries.filter(([, text]) => text !== ''))
}

function line(value: unknown, what: string): string {
  if (typeof value !== 'string' || value === '') throw refusal(`${what} is missing`)
  if (value.length > MAX_LINE_LENGTH || /[\0\r\n]/.test(value))
    throw refusal(`${what} must be one line of at most ${MAX_LINE_LENGTH} characters`)
  return value
}

/** ssh refuses a key with Windows' line ends, or without the last one. */
function file(value: unknown, what: string, form: RegExp): string | undefined {
  if (value === undefined) return undefined
  if (typeof value !== 'string' || value.length > MAX_FILE_LENGTH || !form.test(value))
    throw refusal(
      `${what} has the wrong format, or more than ${MAX_FILE_LENGTH / 1024} KiB: check that you named the right file`,
    )
  return `${value.trim().replace(/\r\n/g, '\n')}\n`
}
