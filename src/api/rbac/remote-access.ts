// Access to the API from other machines, with client certificates from the cluster's CA. A certificate is valid only while the store has
// its serial number, so no revocation list is needed. A stored cluster from before users may have it in a label.

import { parseTime } from '../../lib/time/clock.ts'
import type { Labels } from '../spec.ts'
import { count, type Decoder, flag, object, text, texts } from '../validation/decode.ts'
import type { UserRecord } from './records.ts'
import { ADMIN } from './rights.ts'
import type { AccessState, RightsJson } from './user-json.ts'

export const ACCESS_LABEL_PREFIX = 'io.swarmctl-access.'

/**
 * Docker's rule for the names of contexts, but with at most 64 characters, the limit for a certificate's common name.
 */
const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.+-]{1,63}$/

export function nameProblem(of: 'context' | 'user', name: string): string | undefined {
  if (NAME.test(name)) return undefined
  return `${of} name ${JSON.stringify(name)} is invalid, names are validated against regexp "${NAME.source}"`
}

/** The users in the cluster's access labels, sorted by name. A malformed label grants no access. */
export function labelledUsers(labels: Labels | undefined): readonly UserRecord[] {
  return Object.keys(labels ?? {})
    .filter(isAccessLabel)
    .sort()
    .flatMap((label) => {
      const fields = new Map((labels?.[label] ?? '').split(',').map((field) => splitField(field)))
      const [serial, root, until, address] = ['serial', 'root', 'until', 'address'].map((name) => fields.get(name))
      if (!serial || !root || !until || !address || Number.isNaN(parseTime(until))) return []
      const certificate = { serial, root, until, addresses: [address, ...(fields.get('others')?.split(' ') ?? [])] }
      return [{ name: label.slice(ACCESS_LABEL_PREFIX.length), rights: ADMIN, certificate }]
    })
}

/**
 * The cluster labels that a client requests, ignoring any access label that it adds or changes. So writing back an old spec cannot restore
 * a revoked access, and users cannot extend their own access.
 */
export function withoutNewAccesses(wanted: Labels | undefined, stored: Labels | undefined): Labels {
  return Object.fromEntries(
    Object.entries(wanted ?? {}).flatMap(([label, value]) => {
      const kept = isAccessLabel(label) ? stored?.[label] : value
      return kept === undefined ? [] : [[label, kept]]
    }),
  )
}

function isAccessLabel(label: string): boolean {
  return label.startsWith(ACCESS_LABEL_PREFIX)
}

/** @returns the remaining labels, or undefined if the access does not exist */
export function withoutAccess(labels: Labels | undefined, name: string): Labels | undefined {
  const { [`${ACCESS_LABEL_PREFIX}${name}`]: access, ...others } = labels ?? {}
  return access === undefined ? undefined : others
}

function splitField(field: string): readonly [string, string] {
  const at = field.indexOf('=')
  return [field.slice(0, at), field.slice(at + 1)]
}

/** The body of `POST /swarmd/access`. */
export interface AccessRequestJson {
  readonly Name?: string
  /** certificate signing request (PKCS#10) in PEM */
  readonly Request?: string
  /** tcp://host:port; default: the address of the manager that receives the request, followed by those of the others */
  readonly Address?: string
  /** further addresses of managers; only allowed together with `Address` */
  readonly OtherAddresses?: readonly string[]
  /** the certificate's lifetime, in nanoseconds like all durations of the API */
  readonly Expiry?: number
  /** allows replacing a user's certificate that is still valid */
  readonly Renew?: boolean
}

export const accessRequestDecoder: Decoder<AccessRequestJson> = object<AccessRequestJson>({
  Name: text,
  Request: text,
  Address: text,
  OtherAddresses: texts,
  Expiry: count,
  Renew: flag,
})

/** A user's remote access. */
export interface AccessJson {
  readonly Name: string
  /** the first of `Addresses` */
  readonly Address: string
  readonly Addresses: readonly string[]
  readonly Rights: RightsJson
  /** when the certificate expires (RFC 3339) */
  readonly Until: string
  readonly State: AccessState
}

/** The response of `POST /swarmd/access`. */
export interface GrantedAccessJson extends AccessJson {
  /** the client certificate and the intermediate certificates, in PEM */
  readonly Certificate: string
  /** the root certificates with which clients verify managers, in PEM */
  readonly RootCertificates: string
  /** The user did not exist, and was created as an admin. */
  readonly NewUser: boolean
  /** Set if the certificate expires earlier than by default, because it may not outlast the caller's own certificate. */
  readonly Shortened?: boolean
}
