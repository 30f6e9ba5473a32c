// A record of the audit log: who asked for what, and how it ended. It names objects and fields, and holds only values that cannot be secrets.

import { escapeUnits } from '../../lib/text/escape-units.ts'
import type { Identity } from '../rbac/caller.ts'
import type { Action } from '../rbac/rights.ts'
import type { ReleaseCause } from '../releases/records.ts'

export const OUTCOMES = ['done', 'refused', 'failed'] as const

export interface AuditRecord {
  /** RFC 3339, from the clock of the node that made the record */
  readonly Time: string
  /** who sent the request, in the format of `userName` */
  readonly User: string
  /** the user whom an admin impersonated */
  readonly As?: string | undefined
  /** the client's address, or the path of the socket */
  readonly From: string
  /** host name of the node that accepted the connection */
  readonly Node: string
  readonly Action: Action
  /** method and path, with those parameters that cannot hold a secret */
  readonly Request: string
  /** the program of an exec, without its arguments */
  readonly Program?: string | undefined
  /** Set if the leader made the change as a step of a release. The original request only stored that release. */
  readonly Release?: { readonly Number: number; readonly Cause: ReleaseCause } | undefined
  readonly Objects: readonly AuditedObject[]
  /** number of objects that did not fit into the record */
  readonly MoreObjects?: number | undefined
  readonly Outcome: (typeof OUTCOMES)[number]
  /** The rule that refused the request, or the code of its error. The error's text may quote a secret, so it is never kept. */
  readonly Reason?: string | undefined
  /** Set if this record stands for repetitions of an earlier record: how many there were. `Time` is the time of the last repetition. */
  readonly Count?: number | undefined
}

export interface AuditedObject {
  readonly Kind: string
  readonly ID?: string | undefined
  readonly Name?: string | undefined
  readonly Stack?: string | undefined
  readonly Change?: 'create' | 'update' | 'remove' | undefined
  /** What a new release is going to do with this service. It is set instead of `Change`, because the service has not changed yet. */
  readonly Planned?: AuditedObject['Change']
  /** paths of the changed fields */
  readonly Fields?: readonly string[] | undefined
  /** new values of the few fields that cannot hold a secret; see `listed` in manager/audit/audited-objects.ts */
  readonly Values?: Readonly<Record<string, string>> | undefined
  /** number of fields that did not fit into the record */
  readonly MoreFields?: number | undefined
}

/** A record in a file or in the answer of `GET /swarmd/audit`. */
export interface AuditLine extends AuditRecord {
  /** the record's id, which is the same on every node */
  readonly ID: string
  /** Raft index of the entry that has committed the record; undefined in a record that only this node's file has */
  readonly Index?: number | undefined
}

/** A record as the store keeps it. Every write creates a record, and a string is cheaper to decode, hash and keep than an object. */
export interface StoredRecord {
  readonly user: string
  /**
   * `refusal`, `read`, or the request's action. Records with the same user and topic share a quota in the log; see
   * manager/audit/surplus.ts.
   */
  readonly topic: string
  /** an AuditRecord as JSON, in printable ASCII */
  readonly json: string
}

export interface IdentifiedRecord extends StoredRecord {
  readonly id: string
}

/** A record of this size and the largest transaction fit into one Raft entry together. */
export const MAX_RECORD_BYTES = 3_000
/** the user name for a client whose certificate does not authenticate it */
export const UNKNOWN_USER = 'unknown:client'

/** How a record names its caller: `ci`, `service:traefik` or `machine:local`. The names of users have no colon. */
export function userName({ kind, name }: Identity): string {
  return kind === 'user' ? name : `${kind}:${name}`
}

export function isRead({ Request }: Pick<AuditRecord, 'Request'>): boolean {
  return Request.startsWith('GET ') || Request.startsWith('HEAD ')
}

/** Whether the updates in this record are rollbacks, requested either by a release or for a single service. */
export function isRollback({ Request, Release }: Pick<AuditRecord, 'Request' | 'Release'>): boolean {
  return Release ? Release.Cause === 'rollback' || Release.Cause === 'take-back' : Request.includes('rollback=previous')
}

/** Shortens a field's path for display: `Image` for `TaskTemplate.ContainerSpec.Image`. */
export function shortPath(path: string): string {
  return path.replace(/^TaskTemplate\.(?:ContainerSpec\.)?|^Mode\.Replicated\./, '')
}

/** Shortens the record until it has at most MAX_RECORD_BYTES. */
export function storedRecord(record: AuditRecord): StoredRecord {
  let json = fittingJson(record)
  for (let most = 128; json === undefined; most >>= 1) json = fittingJson(shortened(record, most))
  const topic = record.Outcome !== 'done' ? 'refusal' : isRead(record) ? 'read' : record.Action
  return { user: record.User.slice(0, 128), topic, json }
}

/**
 * Formats a record as one line of JSON that includes its id.
 * @param members further JSON members to put at the start of the object, each followed by a comma
 */
export function lineOf({ id, json }: IdentifiedRecord, members = ''): string {
  return `{${members}"ID":"${id}",${json.slice(1)}\n`
}

/**
 * Returns the record as JSON, or undefined if that exceeds MAX_RECORD_BYTES. The JSON has only printable ASCII, so that user input cannot
 * inject terminal escape codes or line breaks.
 */
function fittingJson(record: AuditRecord): string | undefined {
  const json = JSON.stringify(record)
  const ascii = json.length > MAX_RECORD_BYTES ? json : json.replace(/[^ -~]+/g, escapeUnits)
  return ascii.length > MAX_RECORD_BYTES ? undefined : ascii
}

/**
 * Cuts the record's lists to `most` items, and truncates its strings. The limit for strings falls only when `most` is below 8, so that a
 * record with many changed fields keeps readable names.
 */
function shortened(record: AuditRecord, most: number): AuditRecord {
  const longest = 16 + 24 * Math.min(most, 8)
  const cut = (text: string): string => (text.length > longest ? `${text.slice(0, longest)}...` : text)
  const maybe = (text: string | undefined): string | undefined => text && cut(text)
  const left = (list: readonly unknown[] = []): number | undefined => Math.max(0, list.length - most) || undefined
  return {
    ...record,
    User: cut(record.User),
    As: maybe(record.As),
    From: cut(record.From),
    Node: cut(record.Node),
    Request: cut(record.Request),
    Program: maybe(record.Program),
    Reason: maybe(record.Reason),
    Objects: record.Objects.slice(0, most).map((object) => ({
      ...object,
      ID: maybe(object.ID),
      Name: maybe(object.Name),
      Stack: maybe(object.Stack),
      Fields: object.Fields?.slice(0, most).map(cut),
      Values:
        object.Values && Object.fromEntries(Object.entries(object.Values).map(([name, value]) => [name, cut(value)])),
      MoreFields: left(object.Fields),
    })),
    MoreObjects: left(record.Objects),
  }
}
