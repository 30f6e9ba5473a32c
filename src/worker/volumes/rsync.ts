// Runs the two ends of rsync over a byte stream. The sender is rsync's daemon, read-only and with the volume as its root directory. So
// neither the other node nor a container that swaps a directory for a link can make it read other files of the machine.

import type { Stats } from 'node:fs'
import { lstat, lutimes, rm, writeFile } from 'node:fs/promises'
import type { Duplex } from 'node:stream'
import type { Progress } from '../../api/volumes/commands.ts'
import { CodedError } from '../../lib/errors.ts'
import { orIfAbsent } from '../../lib/files/or-if-absent.ts'
import { runProgram, startProgram } from '../../lib/process/program.ts'
import { compareVersions } from '../../lib/text/compare-versions.ts'

/** The oldest supported version of rsync: the first that compares file times in nanoseconds. */
const OLDEST_VERSION = '3.1.3'
const FILES_VANISHED = 24
const PARTIAL_TRANSFER = 23

/**
 * The receiver's flags. `--inplace` is not used: it would write through hard links that the source no longer has. `--xattrs` is given
 * twice, or rsync would leave out the attributes in which `rsync --fake-super` stores owners and modes.
 */
const FLAGS =
  '--archive --hard-links --acls --xattrs --xattrs --sparse --numeric-ids --delete --partial --modify-window=-1 --no-inc-recursive --info=progress2 --no-human-readable --outbuf=N --blocking-io'.split(
    ' ',
  )

/**
 * XFS shows a file's ACL a second time as an attribute, and rsync would delete the ACL with that one if the source lacks it. Any rule for
 * attributes replaces rsync's own for `system.*`.
 */
const ACL_ATTRIBUTES = ['--filter=-x system.*', '--filter=-x trusted.SGI_ACL_*']

/** SELinux refuses to remove a label that the source lacks. The engine labels a volume's files whenever a container starts on it. */
const SELINUX_LABEL = '--filter=-x security.selinux'

/** rsync's "remote shell", which only connects rsync to descriptor 3. */
const SHELL = `sh -c 'exec 4<&0; cat <&4 >&3 2>/dev/null & exec cat <&3' sh`

/** The bytes, the percentage and the rest of the line. From 3.5.2 on, rsync prints the unit `B`. */
const PROGRESS_LINE = /\r\s*(\d+)B?\s+(\d+)%([^\r]*)/g

/** @throws {CodedError} if rsync is missing or too old */
export async function rsyncVersion(): Promise<string> {
  const version = /version v?(\d+\.\d+\.\d+)/.exec(await runProgram('rsync', ['--version']))?.[1] ?? '0'
  if (compareVersions(version, OLDEST_VERSION) >= 0) return version
  throw new CodedError('PROGRAM_MISSING', `rsync ${version} is too old: ${OLDEST_VERSION} or later is needed`)
}

/**
 * Runs the sending end of rsync. A normal return does not prove that the transfer is complete: only the receiver decides that.
 * @param configFile an unused path, at which rsync's configuration is written
 */
export async function sendTree(
  directory: string,
  configFile: string,
  bytes: Duplex,
  signal: AbortSignal,
): Promise<void> {
  const config = [
    'log file = /dev/null',
    'reverse lookup = no',
    '[volume]',
    `path = ${directory}`,
    'use chroot = yes',
    'read only = yes',
    'uid = 0',
    'gid = 0',
    'numeric ids = yes',
    'munge symlinks = no',
  ]
  await writeFile(configFile, `${config.join('\n')}\n`)
  try {
    const args = ['--server', '--daemon', `--config=${configFile}`, '.']
    const { child, ended } = startProgram('rsync', args, {
      signal,
      isLong: true,
      tolerated: [FILES_VANISHED, PARTIAL_TRANSFER],
    })
    bytes.pipe(child.stdin)
    child.stdout.pipe(bytes, { end: false })
    await ended
  } finally {
    await rm(configFile, { force: true })
  }
}

export interface ReceiveOptions {
  /** If true, rsync compares the content of all files, whatever their sizes and times are. */
  readonly comparesAll: boolean
  /** True if the source may change during the transfer. Files that could not be read are then no error. */
  readonly isLive: boolean
  /** True if programs of the host, which no pause holds, may delete files or append to them during the transfer. */
  readonly hasHostWriters?: boolean | undefined
  /** relative paths in latin1 that rsync leaves unchanged, unless their folder is deleted */
  readonly skipped?: readonly string[]
  readonly onProgress: (progress: Progress) => void
  readonly signal: AbortSignal
}

/** Makes `directory` equal to the sender's. rsync verifies each file that it writes by a checksum of the whole file. */
export async function receiveTree(
  directory: string,
  bytes: Duplex,
  { comparesAll, isLive, hasHostWriters, skipped = [], onProgress, signal }: ReceiveOptions,
): Promise<void> {
  const args = [
    ...FLAGS,
    ...ACL_ATTRIBUTES,
    SELINUX_LABEL,
    ...(comparesAll ? ['--ignore-times'] : []),
    ...(skipped.length > 0 ? ['--from0', '--filter=merge -'] : []),
    `--rsh=${SHELL}`,
    'sender::volume/',
    `${directory}/`,
  ]
  const tolerated = isLive ? [FILES_VANISHED, PARTIAL_TRANSFER] : hasHostWriters ? [FILES_VANISHED] : []
  const { child, ended } = startProgram('rsync', args, { signal, isLong: true, tolerated, hasSocket: true })
  child.stdin.end(skipped.map(skipRule).join(''), 'latin1')
  const socket = child.stdio[3] as Duplex
  bytes.pipe(socket).pipe(bytes, { end: false })
  child.once('exit', () => socket.destroy())
  let percent = -1
  child.stdout.on('data', (chunk: Buffer) => {
    const last = lastProgress(chunk.toString('latin1'))
    // rsync prints a progress line each second, and one with `xfr` after each file. The latter is skipped unless the percentage is new.
    if (!last || (last.percent === percent && last.endsFile)) return
    percent = last.percent
    onProgress({ bytes: last.bytes, percent })
  })
  await ended
}

export function lastProgress(output: string): (Progress & { readonly endsFile: boolean }) | undefined {
  const [, bytes, percent, rest] = [...output.matchAll(PROGRESS_LINE)].at(-1) ?? []
  return rest === undefined
    ? undefined
    : { bytes: Number(bytes), percent: Number(percent), endsFile: rest.includes('xfr') }
}

/** The filter rule that makes rsync skip this path. Backslashes escape only in a pattern with a wildcard, so other paths stay unescaped. */
function skipRule(path: string): string {
  return `-p /${/[*?[]/.test(path) ? path.replace(/[*?[\\]/g, '\\$&') : path}\0`
}

/** The modification time that marks a file as outdated. It is a time in 1970 that no build tool gives to files. */
const OUTDATED_SECONDS = 86_399.5

export async function markAllOutdated(directory: string, signal: AbortSignal): Promise<void> {
  const touch = ['touch', '--no-dereference', `--date=@${OUTDATED_SECONDS}`, '{}', '+']
  await runProgram('find', [`${directory}/`, '-type', 'f', '-exec', ...touch], { signal })
}

/** Marks files as outdated: gives them a modification time that makes rsync send them again (see changed-files.ts). */
export async function markOutdated(directory: string, paths: Uint8Array): Promise<void> {
  // latin1 keeps every byte of a name that is not UTF-8.
  const pathOf = (names: readonly string[]): Buffer =>
    Buffer.concat([Buffer.from(directory), Buffer.from(`/${names.join('/')}`, 'latin1')])
  const folders = new Map<string, boolean>([['', true]])
  // The copy may have a symlink where the volume now has a folder. Symlinks are not followed: they may lead out of the copy, or in a loop.
  const isFolder = async (names: readonly string[]): Promise<boolean> => {
    const key = names.join('/')
    const is = folders.get(key) ?? (await statsOf(names))?.isDirectory() === true
    folders.set(key, is)
    return is
  }
  const statsOf = async (names: readonly string[]): Promise<Stats | undefined> =>
    (await isFolder(names.slice(0, -1))) ? orIfAbsent(lstat(pathOf(names)), undefined) : undefined
  for (const relative of Buffer.from(paths).toString('latin1').split('\0').slice(0, -1)) {
    const names = relative.split('/')
    // Validate the path, since it comes from another node.
    const stats = names.some((name) => ['', '.', '..'].includes(name)) ? undefined : await statsOf(names)
    if (stats?.isFile()) await lutimes(pathOf(names), OUTDATED_SECONDS, OUTDATED_SECONDS)
    // The path is a file in the volume but a folder in the copy. Remove it: rsync 3.2.7 fails to replace a folder by a hard link.
    else if (stats?.isDirectory()) await rm(pathOf(names), { recursive: true })
  }
}
