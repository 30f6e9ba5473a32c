// In a large tree, often only a log or a small database is being written. Only these parts are then copied during a pause, and mounted over
// the tree for its reader. A scan afterwards verifies that the rest has not changed.

import { createHash } from 'node:crypto'
import { mkdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { StringDecoder } from 'node:string_decoder'
import { runProgram, startProgram } from '../../lib/process/program.ts'
import { SINGLE_FILE } from './host-folders.ts'
import { type View, viewArguments } from './mounted-view.ts'
import { latestWriteMs } from './tree-look.ts'

/** Paths are relative, and the tree itself has the empty one. */
export interface BusyParts {
  /** the files and folders that are copied */
  readonly copied: readonly string[]
  /** the quiet folders within the copied ones, which are left out */
  readonly spared: readonly string[]
  /** identifies the state of all that is not copied */
  readonly state: string
  readonly diskBytes: number
}

export interface PartsCopy {
  readonly parts: BusyParts
  readonly directory: string
}

/** The parts are copied in full during the pause, so they must be small. */
const MAX = { diskBytes: 128 * 1024 ** 2, entries: 2_000, mounts: 1_000, folders: 200_000 }
const ATTEMPTS = 3
const COPY_FLAGS = '--archive --relative --acls --xattrs --xattrs --sparse --numeric-ids'.split(' ')

/**
 * The parts that have changed since `sinceMs`; undefined if they are too many or too large, or cannot be told apart from the rest.
 * @param sinceMs not later than the last flush (see `markTime`)
 */
export async function findBusyParts(
  directory: string,
  sinceMs: number,
  signal: AbortSignal,
): Promise<BusyParts | undefined> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const paths = await changedPaths(directory, sinceMs, signal)
    if (!paths) return undefined
    const { lastChangeMs, entries, hasLinks, ...found } = await walk(directory, paths, signal)
    if (hasLinks || entries > MAX.entries || found.diskBytes > MAX.diskBytes) return undefined
    if (lastChangeMs <= sinceMs) return { ...paths, ...found }
  }
  return undefined
}

export async function isRestAsSeen(directory: string, parts: BusyParts, signal: AbortSignal): Promise<boolean> {
  return (await walk(directory, parts, signal)).state === parts.state
}

/** Makes the folders over which the spared ones are mounted. They come first, so that the copy keeps the times of their parents. */
export async function prepareCopy({ parts, directory }: PartsCopy): Promise<void> {
  for (const path of ['', ...parts.spared]) await mkdir(join(directory, path), { recursive: true, mode: 0o700 })
}

export async function copyParts(from: string, { parts, directory }: PartsCopy, signal: AbortSignal): Promise<void> {
  if ((await stat(from)).isFile())
    return void (await runProgram('cp', ['-a', '--', from, join(directory, SINGLE_FILE)], { signal, isLong: true }))
  // A backslash escapes only in a pattern with a wildcard.
  const escaped = (path: string): string => (/[*?[]/.test(path) ? path.replace(/[*?[\\]/g, '\\$&') : path)
  const rsync = [
    ...['rsync', ...COPY_FLAGS, ...parts.spared.map((path) => `--exclude=/${escaped(path)}`)],
    ...[...parts.copied.map((path) => `${from}/./${path}`), `${directory}/`],
  ]
  await runProgram('unshare', [...viewArguments({ sealed: [[from, from]], isStrict: true, mounts: [] }), ...rsync], {
    signal,
    isLong: true,
  })
}

/** Shows the tree at `at`, with the copied parts in place of its own. */
export function viewOf(from: string, at: string, copy: PartsCopy | undefined): View {
  if (!copy) return { sealed: [[from, at]], isStrict: false, mounts: [] }
  const over = (source: string) => (path: string) => [join(source, path), join(at, path)] as const
  const mounts = [
    [from, at] as const,
    ...copy.parts.copied.map(over(copy.directory)),
    ...copy.parts.spared.map(over(from)),
  ]
  return {
    sealed: [
      [from, from],
      [copy.directory, copy.directory],
    ],
    isStrict: true,
    mounts,
  }
}

type Paths = Pick<BusyParts, 'copied' | 'spared'>

async function changedPaths(directory: string, sinceMs: number, signal: AbortSignal): Promise<Paths | undefined> {
  /** the type of each changed entry, by its path */
  const changed = new Map<string, string>()
  const folders: string[] = []
  const tests = [
    '-newerct',
    `@${(sinceMs / 1000).toFixed(3)}`,
    '-printf',
    '%y%P\\0',
    '-o',
    '-type',
    'd',
    '-printf',
    '-%P\\0',
  ]
  await eachRecord(directory, tests, signal, (record) => {
    if (record[0] === '-' && folders.length <= MAX.folders) folders.push(record.slice(1))
    else if (record[0] !== '-' && changed.size <= MAX.entries) changed.set(record.slice(1), record[0]!)
  })
  if (changed.size === 0 || changed.size > MAX.entries || folders.length > MAX.folders) return undefined
  const isInChanged = (path: string): boolean => parentsOf(path).some((parent) => changed.has(parent))
  const touched = new Set([...changed.keys()].flatMap((path) => [path, ...parentsOf(path)]))
  const copied = [...changed.keys()].filter((path) => !isInChanged(path))
  const spared = folders.filter((path) => !touched.has(path) && touched.has(parentsOf(path)[0]!) && isInChanged(path))
  // A name that is not UTF-8 cannot be an argument of a program.
  const canMount =
    copied.every((path) => 'df'.includes(changed.get(path)!)) && ![...copied, ...spared].join().includes('\uFFFD')
  return canMount && copied.length + spared.length <= MAX.mounts ? { copied, spared } : undefined
}

interface Walked extends Pick<BusyParts, 'state' | 'diskBytes'> {
  /** the last change among the entries that are not copied */
  readonly lastChangeMs: number
  /** the number of copied files and folders, and whether one has a hard link that the copy would break */
  readonly entries: number
  readonly hasLinks: boolean
}

async function walk(directory: string, { copied, spared }: Paths, signal: AbortSignal): Promise<Walked> {
  const isCopied = new Map([
    ...copied.map((path) => [path, true] as const),
    ...spared.map((path) => [path, false] as const),
  ])
  const hash = createHash('sha256')
  const found = { lastChangeMs: 0, entries: 0, diskBytes: 0, hasLinks: false }
  await eachRecord(directory, ['-printf', '%y %n %b %C@ %i %s %P\\0'], signal, (record) => {
    const [type, links, blocks, changed, , , ...words] = record.split(' ')
    const path = words.join(' ')
    if (isCopied.get([path, ...parentsOf(path)].find((one) => isCopied.has(one)) ?? '/')) {
      found.entries++
      found.diskBytes += 512 * Number(blocks)
      found.hasLinks ||= type !== 'd' && links !== '1'
    } else {
      hash.update(`${record}\0`)
      found.lastChangeMs = Math.max(found.lastChangeMs, latestWriteMs(1000 * Number(changed)))
    }
  })
  return { ...found, state: hash.digest('hex') }
}

/** The nearest comes first. */
function parentsOf(path: string): readonly string[] {
  const parents: string[] = []
  for (let end = path.lastIndexOf('/'); end > 0; end = path.lastIndexOf('/', end - 1)) parents.push(path.slice(0, end))
  return path === '' ? [] : [...parents, '']
}

async function eachRecord(
  directory: string,
  tests: readonly string[],
  signal: AbortSignal,
  take: (record: string) => void,
): Promise<void> {
  // find ends with 1 if a directory disappears while it is read.
  const { child, ended } = startProgram('find', ['-H', directory, '-ignore_readdir_race', ...tests], {
    signal,
    tolerated: [1],
  })
  const decoder = new StringDecoder()
  let rest = ''
  child.stdout.on('data', (chunk: Buffer) => {
    const records = (rest + decoder.write(chunk)).split('\0')
    rest = records.pop() ?? ''
    for (const record of records) take(record)
  })
  await ended
}
