// `swarmctl context import` stores an exported docker context, for machines without the docker CLI.

import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import { nameProblem } from '../../api/remote-access.ts'
import { readTar } from '../../lib/encoding/read-tar.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { makeFolderDurably, writeFileDurably } from '../../lib/files/durable-file.ts'
import { readFileWithin, readStdinWithin } from '../../lib/files/read-file.ts'
import type { Command, Context } from '../command.ts'
import { contextFile, contextTlsFolder } from '../docker/context-store.ts'
import { CliError } from '../line/cli-error.ts'
import type { Flags } from '../line/flags.ts'

const TLS_FILES = /^tls\/docker\/(ca|cert|key)\.pem$/

async function importContext(context: Context, _flags: Flags, operands: readonly string[]): Promise<void> {
  const [name = '', source = ''] = operands
  const problem = nameProblem('context', name)
  if (problem !== undefined) throw new CliError(problem)
  const { directory } = context.config
  const metaFile = contextFile(directory, name)
  if (existsSync(metaFile)) throw new CliError(`context ${JSON.stringify(name)} already exists`)
  const files = await unpack(await read(context, source))
  const meta = files.get('meta.json')
  if (!meta) throw new CliError('invalid context: no metadata found')
  const description = JSON.stringify({ ...parseMeta(meta), Name: name })
  for (const [path, data] of files) {
    const [, part] = TLS_FILES.exec(path) ?? []
    if (part) await write(join(contextTlsFolder(directory, name), `${part}.pem`), data, 0o700, 0o600)
  }
  // meta.json is written last, because docker and swarmctl use the context as soon as this file exists.
  await write(metaFile, Buffer.from(description), 0o755, 0o644)
  context.stdout.write(`${name}\n`)
  context.stderr.write(`Successfully imported context ${JSON.stringify(name)}\n`)
}

async function read(context: Context, source: string): Promise<Buffer> {
  try {
    if (source === '-') return await readStdinWithin(context.stdin, LIMITS.textFileBytes)
    return readFileWithin(source, LIMITS.textFileBytes)
  } catch (error) {
    throw new CliError(
      errorCode(error) === 'ENOENT' ? `open ${source}: no such file or directory` : errorMessage(error),
    )
  }
}

async function unpack(archive: Uint8Array): Promise<ReadonlyMap<string, Buffer>> {
  try {
    const files = (await readTar(archive)).filter(({ isFile }) => isFile)
    return new Map(files.map(({ name, data }) => [name, data]))
  } catch (error) {
    throw new CliError(`invalid context: ${errorMessage(error)}`)
  }
}

function parseMeta(data: Buffer): object {
  try {
    const meta: unknown = JSON.parse(data.toString('utf8'))
    if (typeof meta === 'object' && meta !== null) return meta
  } catch {
    // invalid JSON gets the error below
  }
  throw new CliError('invalid context: meta.json is not a JSON object')
}

async function write(path: string, data: Uint8Array, folderMode: number, fileMode: number): Promise<void> {
  await makeFolderDurably(dirname(path), folderMode)
  await writeFileDurably(path, data, fileMode)
}

export const contextImportCommand: Command = {
  name: 'import',
  usage: 'CONTEXT FILE|-',
  summary: 'Import a context from a tar file, as docker does',
  examples: `  swarmctl context import prod alice.dockercontext
  swarmctl --context prod node ls`,
  flags: [],
  operands: { min: 2, max: 2 },
  run: importContext,
}
