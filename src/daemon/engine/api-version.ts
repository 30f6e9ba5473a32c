// Docker's versioned paths: /v1.41/services and /services. The major version is always 1, so only minor versions are compared.

import { CodedError } from '../../lib/errors.ts'

export const OLDEST_MINOR = 24
/** The newest API version in which swarmd knows the requests about the cluster. Newer versions are accepted if the engine supports them. */
export const NEWEST_MINOR = 55
/** The newest API version that every released swarmd accepts, so it is safe in requests to other nodes. */
export const PEER_MINOR = 51

export interface Target {
  /** the minor API version in the path; undefined if the path has no version */
  readonly minor: number | undefined
  /** the path without version and query, still percent-encoded */
  readonly path: string
  readonly query: URLSearchParams
  /** the query with its question mark, or '' */
  readonly search: string
}

export function parseTarget(url: string): Target {
  const question = url.indexOf('?')
  const search = question < 0 ? '' : url.slice(question)
  const full = question < 0 ? url : url.slice(0, question)
  const match = /^\/v(\d+)\.(\d+)(\/.*)$/.exec(full)
  const query = new URLSearchParams(search)
  if (match === null) return { minor: undefined, path: full, query, search }
  const [, major, minor, path = '/'] = match
  return { minor: Number(major) === 1 ? Number(minor) : Number(major) * 1000, path, query, search }
}

/** The start of a versioned path, such as `/v1.41`; '' for a request without a version. */
export function versionPrefix(minor: number | undefined): string {
  return minor === undefined ? '' : `/v${versionText(minor)}`
}

export function versionText(minor: number): string {
  return minor >= 1000 ? `${Math.floor(minor / 1000)}.0` : `1.${minor}`
}

/**
 * Chooses the API version of an answer.
 * @param minor the version in the request's path, if any
 * @param enginesMinor the newest version of this node's engine
 * @returns the minor version to answer in
 * @throws {CodedError} CLIENT_VERSION if neither swarmd nor the engine supports the version
 */
export function acceptedMinor(minor: number | undefined, enginesMinor: number): number {
  if (minor === undefined) return Math.max(PEER_MINOR, enginesMinor)
  const newest = Math.max(NEWEST_MINOR, enginesMinor)
  if (minor < OLDEST_MINOR) {
    throw new CodedError(
      'CLIENT_VERSION',
      `client version ${versionText(minor)} is too old. Minimum supported API version is ${versionText(OLDEST_MINOR)}, please upgrade your client to a newer version`,
    )
  }
  if (minor > newest) {
    throw new CodedError(
      'CLIENT_VERSION',
      `client version ${versionText(minor)} is too new. Maximum supported API version is ${versionText(newest)}`,
    )
  }
  return minor
}

/** `1.41` → 41; undefined if the text is not a version. */
export function parseMinor(version: unknown): number | undefined {
  const match = typeof version === 'string' ? /^1\.(\d+)$/.exec(version) : null
  return match === null ? undefined : Number(match[1])
}
