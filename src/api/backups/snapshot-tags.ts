// What a snapshot says about itself, in its restic tags. Every node can write snapshots, so tags are parsed as untrusted input.

import { parseTime } from '../../lib/time/clock.ts'
import type { Labels } from '../spec.ts'
import { outcomeFields, parseOutcome, type RunOutcome } from './run-outcome.ts'

/** The run that stores a snapshot. */
export interface SnapshotOrigin {
  readonly clusterId: string
  /** tells a recovered cluster from its original, which has the same id */
  readonly writer: string
  readonly runId: string
  /** orders runs without a clock */
  readonly number: number
}

/** What the cluster knows about a volume. A text is empty, and `slot` is 0, if it does not apply. */
export interface VolumeIdentity {
  readonly name: string
  /** `Lineage.line`, which survives moves and renames */
  readonly line: string
  readonly stack: string
  readonly service: string
  readonly slot: number
  /** the host name of the volume's node */
  readonly node: string
  readonly labels: Labels
  /** Set for a folder or file that no label has included. Only an admin may restore it. */
  readonly isByDefault?: true | undefined
}

export interface VolumeSubject extends VolumeIdentity {
  readonly kind: 'volume'
  readonly sizeBytes: number
  /** the files' size on disk, with sparse files kept sparse and fully allocated; unknown for a 0.4.0 snapshot */
  readonly diskBytes?: number | undefined
  readonly fullBytes?: number | undefined
  /** whether the volume has no file, apart from folders */
  readonly isEmpty: boolean
  /** Set if the source of a bind mount is a single file. The snapshot has it in VOLUME_FOLDER, under its own name. */
  readonly isFile?: true | undefined
  /** Set if the path of a folder or file has led through a symbolic link, so that the snapshot of a parent may lack its data. */
  readonly isLinked?: true | undefined
  /** A marked snapshot is restored only by its id, and never counts as the volume's last one. */
  readonly mark?: SnapshotMark | undefined
}

/** `inconsistent`: the volume was written while it was read. `replaced`: a restore has deleted this data, for lack of room. */
export type SnapshotMark = 'inconsistent' | 'replaced'

export interface StateSubject {
  readonly kind: 'state'
  /** the first 8 digits of the id of each snapshot of an image that the state names */
  readonly uses: readonly string[]
  /** undefined if the leader or the node that stored the state was older than 0.10.0 */
  readonly outcome?: RunOutcome
}

export interface ImageSubject {
  readonly kind: 'image'
  readonly name: string
  readonly imageId: string
}

export type SnapshotSubject = VolumeSubject | StateSubject | ImageSubject

export type Snapshot<Subject extends SnapshotSubject = SnapshotSubject> = SnapshotOrigin &
  Subject & {
    /** 64 hexadecimal digits */
    readonly id: string
    /** when the data was read, on the leader's clock */
    readonly timeMs: number
    /** see DRAFT_TIME_MS */
    readonly isDraft?: true
  }

/** The first tag of every snapshot. Its number is the format of the tags, and of the files in the snapshot. */
export const FORMAT_TAG = 'swarmctl=1'
export const SNAPSHOT_ID = /^[0-9a-f]{64}$/
/**
 * The kinds in the tags of a VolumeSubject. Older versions skip a snapshot of an unknown kind, but would not notice an extra tag. 0.9.0
 * would restore a `file` as a folder, and give a deployer a `folder`, which is one that no label has included.
 */
const VOLUME_KIND = /^(marked-)?(volume|folder|file)$/
/**
 * The timestamp of a *draft*: a volume snapshot that has its final tags, but is not yet verified as consistent. The timestamp marks it
 * because restic 0.17 and later need an exclusive lock to change tags, but not to change a time. A draft counts as inconsistent, and has
 * its real time in a tag. Versions up to 0.5.0 ignore snapshots with this timestamp.
 */
export const DRAFT_TIME_MS = 0
const LABEL_PREFIX = 'label:'
const MAX_TAGS = 2_000
const MAX_TAGS_LENGTH = 256 * 1024
const ID = /^[\w-]{1,255}$/
/** 0.4.0 does not accept a bind mount's path as a name, so it ignores such a snapshot. */
const VOLUME_NAME = /^([a-zA-Z0-9][\w.-]{0,254}|\/[^\p{C}]{1,254})$/u
const OPTIONAL_NAME = /^[^\p{C}]{0,255}$/u
const IMAGE_NAME = /^\w[\w.:/@[\]-]{0,511}$/
const COUNT = /^\d{1,15}$/
const OPTIONAL_COUNT = /^\d{0,15}$/

export function tagsOf(origin: SnapshotOrigin, subject: SnapshotSubject): readonly string[] {
  const { clusterId, writer, runId, number } = origin
  const kind = subject.kind === 'volume' ? kindOf(subject) : subject.kind
  const fields = [...Object.entries({ kind, cluster: clusterId, writer, run: runId, number }), ...fieldsOf(subject)]
  const labels = Object.entries(subject.kind === 'volume' ? subject.labels : {})
  return [
    FORMAT_TAG,
    ...fields.filter(([, value]) => value !== '').map(([name, value]) => `${name}=${escaped(String(value))}`),
    ...labels.map(([name, value]) => `${LABEL_PREFIX}${escaped(name)}=${escaped(value)}`),
  ]
}

export function draftTag(timeMs: number): string {
  return `time=${timeMs}`
}

function kindOf({ mark, isFile, isByDefault }: VolumeSubject): string {
  return `${mark ? 'marked-' : ''}${isFile ? 'file' : isByDefault ? 'folder' : 'volume'}`
}

function fieldsOf(subject: SnapshotSubject): readonly (readonly [string, string | number])[] {
  switch (subject.kind) {
    case 'volume': {
      const { name, line, stack, service, slot, node, sizeBytes, isEmpty } = subject
      const own = { name, line, stack, service, slot: slot || '', node, size: sizeBytes, empty: isEmpty ? 'true' : '' }
      const { diskBytes = '', fullBytes = '', mark = '' } = subject
      const flags = { default: subject.isByDefault ? 'true' : '', linked: subject.isLinked ? 'true' : '' }
      return Object.entries({ ...own, disk: diskBytes, full: fullBytes, mark, ...flags })
    }
    case 'state':
      return [
        ...subject.uses.map((id) => ['uses', id] as const),
        ...(subject.outcome ? outcomeFields(subject.outcome) : []),
      ]
    case 'image':
      return Object.entries({ name: subject.name, image: subject.imageId })
  }
}

/** restic splits a tag at commas, and trims it. */
function escaped(text: string): string {
  return text.replace(/[^\w.:/@+-]+/g, (others) => Buffer.from(others).toString('hex').replace(/../g, '%$&'))
}

/** A snapshot as `restic snapshots --json` lists it. */
export interface ListedSnapshot {
  readonly id: string
  readonly time: string
  readonly tags: readonly string[]
}

/** Returns undefined for a snapshot of another program or format, and for one with invalid tags. Tags that users add are ignored. */
export function parseSnapshot(listed: unknown): Snapshot | undefined {
  const { id, time, tags } = (listed ?? {}) as Readonly<Record<keyof ListedSnapshot, unknown>>
  if (typeof id !== 'string' || !SNAPSHOT_ID.test(id) || typeof time !== 'string' || !areTags(tags)) return undefined
  const timeMs = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(time) ? parseTime(time) : Number.NaN
  if (!tags.includes(FORMAT_TAG) || !(timeMs >= DRAFT_TIME_MS)) return undefined
  const fields = new Fields(tags)
  const origin: SnapshotOrigin = {
    clusterId: fields.one('cluster', ID),
    writer: fields.one('writer', ID),
    runId: fields.one('run', ID),
    number: Number(fields.one('number', COUNT)),
  }
  const subject = subjectOf(fields, tags)
  if (!subject || !fields.areValid) return undefined
  if (timeMs !== DRAFT_TIME_MS) return { id, timeMs, ...origin, ...subject }
  const readMs = Number(fields.one('time', COUNT))
  if (subject.kind !== 'volume' || !fields.areValid) return undefined
  return { id, timeMs: readMs, ...origin, ...subject, mark: 'inconsistent', isDraft: true }
}

function areTags(tags: unknown): tags is readonly string[] {
  const isList = Array.isArray(tags) && tags.length <= MAX_TAGS && tags.every((tag) => typeof tag === 'string')
  return isList && tags.join('').length <= MAX_TAGS_LENGTH
}

function subjectOf(fields: Fields, tags: readonly string[]): SnapshotSubject | undefined {
  const kind = fields.one('kind', ID)
  if (kind === 'state') {
    // These tags have a reader of their own, so that a wrong one leaves the state valid.
    const outcome = parseOutcome((name) => new Fields(tags).all(name, /^/))
    return { kind, uses: fields.all('uses', /^[0-9a-f]{8}$/), ...(outcome && { outcome }) }
  }
  if (kind === 'image')
    return { kind, name: fields.one('name', IMAGE_NAME), imageId: fields.one('image', /^(sha256:)?[\w-]{1,128}$/) }
  const [, marked, form] = VOLUME_KIND.exec(kind) ?? []
  if (!form) return undefined
  const [disk, full] = [fields.one('disk', OPTIONAL_COUNT), fields.one('full', OPTIONAL_COUNT)]
  return {
    kind: 'volume',
    ...(disk && full && { diskBytes: Number(disk), fullBytes: Number(full) }),
    ...(form === 'file' && { isFile: true }),
    ...(fields.one('default', /^(true)?$/) && { isByDefault: true }),
    ...(fields.one('linked', /^(true)?$/) && { isLinked: true }),
    ...(marked && { mark: fields.one('mark', /^(inconsistent|replaced)$/) as SnapshotMark }),
    name: fields.one('name', VOLUME_NAME),
    line: fields.one('line', ID),
    stack: fields.one('stack', OPTIONAL_NAME),
    service: fields.one('service', OPTIONAL_NAME),
    slot: Number(fields.one('slot', OPTIONAL_COUNT)),
    node: fields.one('node', OPTIONAL_NAME),
    labels: fields.labels(),
    sizeBytes: Number(fields.one('size', COUNT)),
    isEmpty: fields.one('empty', /^(true)?$/) !== '',
  }
}

/** Reads tags of the form NAME=VALUE, and remembers whether all that it has read were valid. */
class Fields {
  areValid = true
  readonly #tags: readonly string[]

  constructor(tags: readonly string[]) {
    this.#tags = tags
  }

  /** An absent field counts as empty. */
  one(name: string, form: RegExp): string {
    const [value = '', ...others] = this.all(name, form)
    if (others.length > 0 || !form.test(value)) this.areValid = false
    return value
  }

  all(name: string, form: RegExp): readonly string[] {
    const values = this.#after(`${name}=`).map((value) => this.#unescaped(value))
    if (!values.every((value) => form.test(value))) this.areValid = false
    return values
  }

  labels(): Labels {
    const pairs = this.#after(LABEL_PREFIX).map((pair) => pair.split('=').map((part) => this.#unescaped(part)))
    if (pairs.some((pair) => pair.length !== 2)) this.areValid = false
    return Object.fromEntries(pairs.map(([name = '', value = '']) => [name, value]))
  }

  #after(prefix: string): readonly string[] {
    return this.#tags.filter((tag) => tag.startsWith(prefix)).map((tag) => tag.slice(prefix.length))
  }

  #unescaped(text: string): string {
    try {
      return decodeURIComponent(text)
    } catch {
      this.areValid = false
      return ''
    }
  }
}
