// `swarmctl volume backup` and `swarmctl volume restore`.

import { access, constants, open, rename, rm, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { PassThrough, type Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGunzip } from 'node:zlib'
import { LEVELS } from '../../../api/feature-levels.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { plainTar, sparseTar } from '../../../lib/encoding/plain-tar.ts'
import { errorCode, errorMessage } from '../../../lib/errors.ts'
import { appendWithHoles } from '../../../lib/files/append-with-holes.ts'
import { syncFolder, syncOutput } from '../../../lib/files/durable-file.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { featureLevel } from '../../docker/feature-level.ts'
import { BROKEN_PIPE, CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { volumePath } from './transfers.ts'

const NODE_CUT = "the connection to the volume's node has ended; its log may say why"
const GZIP_FIRST_BYTE = 0x1f
/** The programs whose output a restore cannot unpack, and the first bytes of that output in hexadecimal. */
const OTHER_COMPRESSORS: Readonly<Record<string, RegExp>> = {
  xz: /^fd377a585a00/,
  zstd: /^28b52ffd/,
  bzip2: /^425a683[1-9]314159265359/,
}
const MAGIC_BYTES = 10
const FOLDER_FAULTS: Readonly<Record<string, string>> = {
  ENOENT: 'does not exist',
  ENOTDIR: 'does not exist',
  EACCES: 'is not writable',
  EROFS: 'is read-only',
}

export async function backUp(context: Context, flags: Flags, [volume = '']: readonly string[]): Promise<void> {
  const path = flags.text('output') || '-'
  if (path === '-' && context.stdout.isTTY)
    throw new CliError('cowardly refusing to write an archive to a terminal: use -o FILE, or redirect')
  if (path !== '-') await checkFolder(path)
  const client = await context.client()
  const archive = await client.stream('GET', `${volumePath(volume)}/archive`, { lasts: 'long' })
  // The node always sends sparse entries, so that no hole travels.
  const chunks = flags.on('sparse') ? archive : plainTar(archive)
  if (path === '-') context.endWithReader(BROKEN_PIPE)
  try {
    if (path !== '-') return await save(chunks, path)
    await pipeline(chunks, context.stdout, { end: false })
    syncOutput(context.stdout)
  } catch (error) {
    archive.destroy()
    const reason = errorCode(error) === 'ECONNRESET' ? NODE_CUT : errorMessage(error)
    throw new CliError(`the backup is not complete: ${reason}`)
  }
}

async function checkFolder(path: string): Promise<void> {
  const folder = dirname(path)
  try {
    // With the slash, a file in the folder's place is refused too.
    await access(`${folder}/`, constants.W_OK)
  } catch (error) {
    const fault = FOLDER_FAULTS[errorCode(error) ?? '']
    throw new CliError(`cannot write ${path}: ${fault ? `the folder ${folder} ${fault}` : errorMessage(error)}`)
  }
}

/** Writes the archive to a temporary file and then renames it, so that an earlier backup at `path` stays until the new one is complete. */
async function save(archive: AsyncIterable<Buffer>, path: string): Promise<void> {
  const existing = await stat(path).catch(() => undefined)
  if (existing && !existing.isFile()) throw new Error(`${path} is not a regular file`)
  const partial = `${path}.partial`
  try {
    // An existing file is removed first: it would keep its permissions, and a symbolic link would redirect the data.
    await rm(partial, { force: true })
    const file = await open(partial, 'ax', 0o600)
    try {
      await appendWithHoles(file, archive)
      await file.sync()
    } finally {
      await file.close()
    }
    await rename(partial, path)
    await syncFolder(dirname(path))
  } finally {
    await rm(partial, { force: true })
  }
}

export async function restore(context: Context, flags: Flags, [volume = '']: readonly string[]): Promise<void> {
  const path = flags.text('input') || '-'
  if (path === '-' && context.stdin.isTTY)
    throw new CliError('requested restore from stdin, but stdin is a terminal: use -i FILE, or redirect')
  const client = await context.client()
  const query = await folderQuery(client, flags)
  const body = new PassThrough()
  const over = new AbortController()
  const reading = feed(path, context.stdin, body).catch((error: unknown) => {
    throw new CliError(`cannot read the archive: ${errorMessage(error)}`)
  })
  try {
    const sending = client.json<{ KeptAs: string; SharesNoName?: boolean }>('PUT', `${volumePath(volume)}/archive`, {
      query,
      body,
      signal: over.signal,
      lasts: 'long',
    })
    const [{ KeptAs, SharesNoName }] = await Promise.all([sending, reading])
    // `refresh` makes the managers learn of the restored volume before the user starts a service on it.
    const name = volume.slice(volume.indexOf('/') + 1)
    const all = await client.json<readonly VolumeJson[]>('GET', '/swarmd/volumes', {
      query: { refresh: true },
      filters: { name: { [name]: true } },
    })
    context.stdout.write(`${volume} is restored.${KeptAs && ` Its previous data is kept as ${KeptAs}.`}\n`)
    if (SharesNoName)
      context.stderr.write(
        `WARNING: ${volume} now has none of the names that it had at its root. If this was the wrong archive, the data is in ${KeptAs}.\n`,
      )
    const sameName = all.filter(({ Name }) => Name === name)
    context.stderr.write(unusedNote(volume, sameName))
  } finally {
    over.abort()
    body.destroy()
  }
}

/** What the node does with a folder around the data. */
async function folderQuery(client: ApiClient, flags: Flags): Promise<Readonly<Record<string, string | boolean>>> {
  const strip = flags.uint('strip-components')
  const check = { 'check-folder': !flags.on('keep-folder') && strip !== 0 }
  if (!strip) return check
  // A manager of 0.9.0 would ignore the number.
  if ((await featureLevel(client)) >= LEVELS.strippedFolders) return { ...check, strip: String(strip) }
  throw new CliError(
    `--strip-components needs feature level ${LEVELS.strippedFolders}: upgrade swarmd on every manager. Nothing was changed.`,
  )
}

type Place = Pick<VolumeJson, 'Node' | 'NodeID' | 'Name' | 'Slots' | 'State'>

/** Returns a note if no slot uses the restored volume: restoring to another node does not move a slot there. */
export function unusedNote(reference: string, sameName: readonly Place[]): string {
  const restored = sameName.find(({ Node, NodeID, Name }) =>
    [Node, NodeID].some((node) => `${node}/${Name}` === reference),
  )
  const [used, ...others] = sameName.filter(
    ({ Slots, State }) => Slots.length > 0 && State !== 'missing' && State !== 'unreachable',
  )
  if (!used || restored?.Slots.length !== 0) return ''
  if (others.length > 0)
    return `no replica uses ${reference}, because each has its own volume: restore to the one that \`${PROGRAM} volume ls\` shows for the replica\n`
  return `${used.Slots[0]} stays on ${used.Node}/${used.Name}: \`${PROGRAM} volume use ${shellText([reference])}\` gives it the restored data\n`
}

async function feed(path: string, stdin: Readable, body: PassThrough): Promise<void> {
  const input = path === '-' ? stdin : (await open(path)).createReadStream()
  const chunks = input[Symbol.asyncIterator]() as AsyncIterableIterator<Buffer>
  const first = await chunks.next()
  if (first.done) throw new Error('it is empty')
  const magic = first.value.toString('hex', 0, MAGIC_BYTES)
  const [program] = Object.entries(OTHER_COMPRESSORS).find(([, start]) => start.test(magic)) ?? []
  if (program) {
    await chunks.return?.()
    throw new Error(
      `it is compressed with ${program}, and only gzip is unpacked: use \`${program} -dc FILE | ${PROGRAM} volume restore VOLUME\``,
    )
  }
  async function* all(): AsyncIterable<Buffer> {
    yield first.value as Buffer
    yield* chunks
  }
  await pipeline(all, first.value[0] === GZIP_FIRST_BYTE ? createGunzip() : new PassThrough(), sparseTar, body)
}
