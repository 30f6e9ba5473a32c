// Reads a data folder of a project as a tar stream. The machine's own tar does that, because it keeps hard links, large user ids and any
// bytes in names. It may be GNU's, that of macOS, or BusyBox's.

import { spawn, spawnSync } from 'node:child_process'
import { accessSync, constants, readdirSync, statSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { errorCode, errorMessage } from '../../../lib/errors.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'

const COMPLAINT_CHARACTERS = 400
const FORMAT = ['--format=pax', '--numeric-owner']

/** False only if nothing is there for certain. A path in a folder that the user cannot enter may hold data. */
export function mayExist(path: string): boolean {
  try {
    statSync(path)
    return true
  } catch (error) {
    return errorCode(error) !== 'ENOENT'
  }
}

/** Checks every file and folder, so that the refusal comes before the first change. @throws {CliError} */
export function requireReadable(path: string): void {
  try {
    if (statSync(path).isDirectory()) checkFolder(Buffer.from(path))
    else accessSync(path, constants.R_OK)
  } catch (error) {
    throw new CliError(
      `cannot read the data in ${printable(path)}: ${printable(errorMessage(error))}\nRun the first \`${PROGRAM} up\` as root, for example with \`sudo -E\`, which keeps the files' owners. To start with an empty volume, move the folder away.`,
    )
  }
}

function checkFolder(folder: Buffer): void {
  for (const entry of readdirSync(folder, { encoding: 'buffer', withFileTypes: true })) {
    const path = Buffer.concat([folder, Buffer.from('/'), entry.name])
    if (entry.isDirectory()) checkFolder(path)
    else if (entry.isFile()) accessSync(path, constants.R_OK)
  }
}

/**
 * Ends `output` only if tar has read everything: tar completes its archive even after an error, and the node would accept it.
 * @throws {CliError}
 */
export function writeDataArchive(path: string, output: Writable, signal: AbortSignal): Promise<void> {
  const what = statSync(path).isDirectory() ? ['-C', path, '.'] : ['-h', '-C', dirname(path), `./${basename(path)}`]
  // Without COPYFILE_DISABLE, the tar of macOS adds files of its own.
  const env = { PATH: process.env.PATH, COPYFILE_DISABLE: '1' }
  // BusyBox has one format, and no flag for it.
  const format = spawnSync('tar', [...FORMAT, '--version'], { env, stdio: 'ignore' }).status === 0 ? FORMAT : []
  const child = spawn('tar', ['-c', '-f', '-', ...format, ...what], { stdio: ['ignore', 'pipe', 'pipe'], env, signal })
  let complaint = ''
  child.stderr.on('data', (chunk: Buffer) => {
    complaint = (complaint + chunk.toString()).slice(0, COMPLAINT_CHARACTERS)
  })
  child.stdout.pipe(output, { end: false })
  return new Promise((resolve, reject) => {
    const fail = (why: string): void =>
      reject(new CliError(`cannot read the data in ${printable(path)}, so its volume was not created: ${why}`))
    child.once('error', (error) => fail(errorCode(error) === 'ENOENT' ? 'install tar' : errorMessage(error)))
    child.once('close', (code) => {
      if (code !== 0)
        return fail(`${printable(complaint.split('\n', 1)[0]!)}\nStop the programs that write to it, and try again.`)
      output.end()
      resolve()
    })
  })
}

/** Like `writeDataArchive`, for the archive of a volume that an engine sends. @throws {CliError} */
export async function passArchive(archive: Readable, volume: string, output: Writable): Promise<void> {
  try {
    await pipeline(archive, output, { end: false })
  } catch (error) {
    throw new CliError(`cannot read all of the volume ${volume}, so nothing was filled from it: ${errorMessage(error)}`)
  }
  output.end()
}
