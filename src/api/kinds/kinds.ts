// The table of kinds: all that the store, its log, snapshots, backups and events must know about each kind of object. A kind in
// `ObjectsByKind` without a row here does not compile.

import type { ObjectKind, ObjectsByKind, StoreObject } from '../objects.ts'
import {
  type Claim,
  clusterClaims,
  nameClaim,
  networkClaims,
  nodeClaims,
  releaseClaims,
  serviceClaims,
  taskClaims,
  volumeClaims,
} from './claims.ts'
import { nodeGroups, serviceGroups, taskGroups, volumeGroups } from './groups.ts'

export interface Kind<T> {
  /** The oldest format version of log entries, snapshots and backups that may contain objects of this kind. */
  readonly format: number
  /** the keys of the indexes that list the object */
  groups(object: T): readonly string[]
  /** the unique values (names, ports, addresses) that the object holds */
  claims(object: T): readonly Claim[]
  /** What `docker events` reports: every change, what happens to a volume's data, or the start and end of a release. */
  readonly events: 'none' | 'changes' | 'data' | 'progress'
  /**
   * Set if the objects never change, no decision depends on their content, and every write creates one. The store does not sort or hash
   * such objects: it lists them in order of arrival, and the state's hash covers only their versions.
   */
  readonly isLog?: true
  readonly backup: {
    readonly file: string
    /** position of the file in the archive */
    readonly place: number
    /** A field that every object of this kind has. A line of the backup without this field counts as damaged. */
    readonly field: keyof T & string
    /** Set if the value of `field` is a string instead of an object. */
    readonly isText?: true
  }
}

const NONE: readonly never[] = []
const none = (): readonly never[] => NONE

/** A snapshot holds the kinds in this order, so a new kind goes to the end. */
export const KINDS: { readonly [K in ObjectKind]: Kind<ObjectsByKind[K]> } = {
  cluster: {
    format: 1,
    groups: none,
    claims: clusterClaims,
    events: 'none',
    backup: { file: 'cluster.jsonl', place: 1, field: 'spec' },
  },
  node: {
    format: 1,
    groups: nodeGroups,
    claims: nodeClaims,
    events: 'changes',
    backup: { file: 'nodes.jsonl', place: 2, field: 'spec' },
  },
  service: {
    format: 1,
    groups: serviceGroups,
    claims: serviceClaims,
    events: 'changes',
    backup: { file: 'services.jsonl', place: 7, field: 'spec' },
  },
  task: {
    format: 1,
    groups: taskGroups,
    claims: taskClaims,
    events: 'none',
    backup: { file: 'tasks.jsonl', place: 8, field: 'spec' },
  },
  network: {
    format: 1,
    groups: none,
    claims: networkClaims,
    events: 'changes',
    backup: { file: 'networks.jsonl', place: 3, field: 'spec' },
  },
  secret: {
    format: 1,
    groups: none,
    claims: ({ spec }) => nameClaim('secret', spec.Name),
    events: 'changes',
    backup: { file: 'secrets.jsonl', place: 4, field: 'spec' },
  },
  config: {
    format: 1,
    groups: none,
    claims: ({ spec }) => nameClaim('config', spec.Name),
    events: 'changes',
    backup: { file: 'configs.jsonl', place: 6, field: 'spec' },
  },
  certificate: {
    format: 2,
    groups: none,
    claims: none,
    events: 'changes',
    backup: { file: 'certificates.jsonl', place: 5, field: 'keyPem', isText: true },
  },
  volume: {
    format: 2,
    groups: volumeGroups,
    claims: volumeClaims,
    events: 'data',
    backup: { file: 'volumes.jsonl', place: 9, field: 'spec' },
  },
  user: {
    format: 3,
    groups: none,
    claims: ({ name }) => nameClaim('user', name),
    events: 'none',
    backup: { file: 'users.jsonl', place: 10, field: 'rights' },
  },
  stack: {
    format: 3,
    groups: none,
    claims: ({ name }) => nameClaim('stack', name),
    events: 'none',
    backup: { file: 'stacks.jsonl', place: 11, field: 'exceptions' },
  },
  audit: {
    format: 3,
    groups: none,
    claims: none,
    events: 'none',
    isLog: true,
    backup: { file: 'audit.jsonl', place: 12, field: 'json', isText: true },
  },
  release: {
    format: 4,
    groups: ({ stack }) => [stack],
    claims: releaseClaims,
    events: 'progress',
    backup: { file: 'releases.jsonl', place: 14, field: 'steps' },
  },
  revision: {
    format: 4,
    groups: ({ stack }) => [stack],
    claims: none,
    events: 'none',
    backup: { file: 'revisions.jsonl', place: 13, field: 'spec' },
  },
  channel: {
    format: 5,
    groups: none,
    claims: ({ name }) => nameClaim('channel', name),
    events: 'none',
    backup: { file: 'channels.jsonl', place: 15, field: 'address', isText: true },
  },
  repository: {
    format: 6,
    groups: none,
    claims: none,
    events: 'none',
    backup: { file: 'repositories.jsonl', place: 16, field: 'access' },
  },
}

export const OBJECT_KINDS = Object.keys(KINDS) as readonly ObjectKind[]

/** A version of swarmd stops at a log entry or snapshot with a format above its own, and refuses such a backup. */
export const NEWEST_FORMAT: number = Math.max(...OBJECT_KINDS.map((kind) => KINDS[kind].format))

/** The entry in KINDS for an object whose kind is known only at run time. */
export function kindOf({ kind }: StoreObject): Omit<Kind<StoreObject>, 'backup'> {
  return KINDS[kind]
}

/**
 * The oldest format version that can hold these objects, so that the last release can read the data as long as it has no newer kind. It
 * depends only on the objects' kinds, because a new format does nothing but add kinds.
 */
export function formatFor(objects: readonly { readonly kind: ObjectKind }[]): number {
  return objects.reduce((format, { kind }) => Math.max(format, KINDS[kind].format), 1)
}

export function isKnownFormat(format: unknown): format is number {
  return typeof format === 'number' && Number.isInteger(format) && format >= 1 && format <= NEWEST_FORMAT
}

/** The whole state, for a snapshot or a backup. */
export function allObjects(view: { list(kind: ObjectKind): readonly StoreObject[] }): readonly StoreObject[] {
  // `flatMap` would copy the objects one by one, which blocks the event loop for too long in a large cluster.
  return ([] as StoreObject[]).concat(...OBJECT_KINDS.map((kind) => view.list(kind)))
}
