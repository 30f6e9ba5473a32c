// Restores what is readable of a damaged snapshot. restic leaves zeros where data is missing, so each such file gets another name: no program
// takes it for the original.

import { lstat, realpath, rename, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { RepositoryDamage, repositoryError } from '../../api/backups/repository-errors.ts'
import { DAMAGED_SUFFIX } from '../../api/messages/backup-commands.ts'
import { orIfAbsent } from '../../lib/files/or-if-absent.ts'
import { IGNORED_FILE } from './restic-failure.ts'
import { damageIn, type ResticCall, type ResticSession, runCheck } from './restic-session.ts'

/** Blobs and paths must fit into a command line. */
const MAX_LOST = 5_000
const MAX_NAME_BYTES = 255
/** how restic's reasons begin for a file that it has not created */
const CAUSE = /^(StreamPack$|ReadFull\(|[Ll]chown( \/|$)|UtimesNano$)/

/** @param restore the call that restores the whole snapshot into `target` */
export async function restoreReadable(
  session: ResticSession,
  restore: ResticCall,
  { snapshotId, target }: { readonly snapshotId: string; readonly target: string },
): Promise<void> {
  const ignored = new Set<string>()
  let lacksBlobs = false
  const onComplaint = (line: string): void => {
    if (IGNORED_FILE.test(line)) ignored.add(line)
    lacksBlobs ||= line.startsWith('Unknown blob')
  }
  const attempt = (excluded: readonly string[]) => {
    const excludes = excluded.map((path) => `--exclude=${path.replace(/[\\*?[]/g, '\\$&')}`)
    return session.run({ ...restore, args: [...restore.args, ...excludes], passesDamage: true, onComplaint })
  }
  let end = await attempt([])
  // restic restores no files at all if the index lacks data for any of them.
  const lost = lacksBlobs ? await filesWithoutData(session, snapshotId) : []
  if (lost.length > 0) end = await attempt(lost)
  const damage = damageIn(session, end)
  if (damage && (end.stoppedFor || !end.complaints.some((line) => /^Fatal: There were \d+ errors/.test(line))))
    throw damage instanceof RepositoryDamage && !damage.isInIndex && !end.stoppedFor ? unreadable(damage) : damage
  const root = await realpath(target)
  const paths = new Set(lost)
  for (const line of ignored) paths.add(await pathIn(root, line))
  // The files in a folder come before the folder.
  for (const path of [...paths].sort().reverse()) await markDamaged(root, path)
}

/** A repair suggests a partial restore, so this error must not suggest a plain repair in return. */
function unreadable({ finding }: RepositoryDamage): Error {
  return repositoryError(
    'REPOSITORY_DAMAGED',
    `${finding}, and nothing of this snapshot is readable: end this restore with --stop if it still waits, and choose another snapshot. "swarmctl backup repair --forget" then removes this one`,
  )
}

async function filesWithoutData(session: ResticSession, snapshotId: string): Promise<readonly string[]> {
  const blobs = new Set<string>()
  const onComplaint = (line: string): void => {
    const [, id] = / blob ([0-9a-f]{64}) not found in index$/.exec(line) ?? []
    if (id) blobs.add(id)
  }
  damageIn(session, await runCheck(session, { args: [], onComplaint }))
  const paths = new Set<string>()
  const onLine = (line: string): void => {
    for (const [, path = ''] of line.matchAll(/"path":("(?:[^"\\]|\\.)*")/g)) paths.add(JSON.parse(path) as string)
  }
  for (let from = 0; from < blobs.size; from += MAX_LOST) {
    const some = [...blobs].slice(from, from + MAX_LOST)
    const args = ['find', '--no-lock', '--json', `--snapshot=${snapshotId}`, '--blob', ...some]
    damageIn(session, await session.run({ args, onLine }))
  }
  if (paths.size <= MAX_LOST) return [...paths]
  throw repositoryError('REPOSITORY_DAMAGED', `more than ${MAX_LOST} files have lost data: choose another snapshot`)
}

/** A name may contain the ": " that ends it in restic's line, so this takes the longest one that exists. */
async function pathIn(root: string, line: string): Promise<string> {
  const parts = line.slice(line.indexOf('/')).split(': ')
  for (let count = parts.length - 1; count > 1; count--) {
    const path = parts.slice(0, count).join(': ')
    if (await lstat(join(root, path)).catch(() => undefined)) return path
  }
  const causeAt = parts.findIndex((part) => CAUSE.test(part))
  return parts.slice(0, Math.max(1, causeAt)).join(': ')
}

async function markDamaged(root: string, path: string): Promise<void> {
  const file = join(root, path)
  const folder = await orIfAbsent(realpath(dirname(file)), '')
  // A link in a forged snapshot must not lead to other files of this machine.
  if (folder !== dirname(file) || !folder.startsWith(`${root}/`)) return
  const name = [...basename(file)]
  let suffix = DAMAGED_SUFFIX
  const marked = (): string => {
    while (Buffer.byteLength(name.join('') + suffix) > MAX_NAME_BYTES) name.pop()
    return join(folder, name.join('') + suffix)
  }
  for (let copy = 2; await orIfAbsent(lstat(marked()), undefined); copy++) suffix = `.${copy}${DAMAGED_SUFFIX}`
  if (await orIfAbsent(lstat(file), undefined)) await rename(file, marked())
  else await writeFile(marked(), '', { flag: 'wx' })
}
