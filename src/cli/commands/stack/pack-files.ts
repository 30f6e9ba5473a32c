// Reads a mounted file or folder of a project into a pack (api/stacks/file-pack.ts).

import { lstatSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { LIMITS } from '../../../api/limits.ts'
import { encodePack, MODE_BITS, type PackEntry } from '../../../api/stacks/file-pack.ts'
import { errorCode, errorMessage } from '../../../lib/errors.ts'
import { fsPath, readLink, readNames, realPath } from '../../../lib/files/byte-names.ts'
import { containerMode, isInFolder, slashed } from '../../../lib/files/local-path.ts'
import { bytesSize } from '../../../lib/go-text/units.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { CliError } from '../../line/cli-error.ts'

export const SMALLER_MOUNTS = 'mount only what the service reads, build the files into its image, or mount them as data'

/**
 * If `source` is a link, packs what it leads to, as a bind mount would. Links below it stay links, and must not leave the project
 * or, if `source` itself lies outside the project, that folder.
 * @param root the project's folder
 * @throws {CliError}
 */
export function packFiles(root: string, source: string): Buffer {
  const refusal = (path: string, why: string): CliError =>
    new CliError(
      `${printable(`./${slashed(relative(root, join(source, path)))}`)} cannot travel with the release: ${why}`,
    )
  const tooLarge = (limit: string): CliError => refusal('', `it has more than ${limit}; ${SMALLER_MOUNTS}`)
  const entries: PackEntry[] = []
  let contentBytes = 0

  function requireInside(top: string, path: string, target: string): void {
    const bounds = isInFolder(root, source) ? realPath(root) : top
    if (!isInFolder(bounds, resolve(dirname(join(top, path)), target)))
      throw refusal(path, `it is a link to ${printable(target)}, outside the project; copy that into the project`)
  }

  function add(top: string, path: string): void {
    if (entries.length === LIMITS.projectMountFiles) throw tooLarge(`${LIMITS.projectMountFiles} files and folders`)
    const file = join(top, path)
    const stats = lstatSync(fsPath(file))
    const place = { path, mode: containerMode(stats.mode & MODE_BITS), uid: stats.uid, gid: stats.gid }
    if (stats.isSymbolicLink()) {
      const target = slashed(readLink(file))
      requireInside(top, path, target)
      // Linux ignores the mode of a link, and macOS gives it another one.
      entries.push({ kind: 'link', ...place, mode: 0o777, target })
    } else if (stats.isFile()) {
      contentBytes += stats.size
      if (contentBytes > LIMITS.projectMountBytes) throw tooLarge(bytesSize(LIMITS.projectMountBytes))
      entries.push({ kind: 'file', ...place, content: readFileSync(fsPath(file)) })
    } else if (stats.isDirectory()) {
      entries.push({ kind: 'folder', ...place })
      for (const name of readNames(file).sort(compareText)) add(top, path === '' ? name : `${path}/${name}`)
    } else throw refusal(path, 'it is a socket, pipe or device; remove it, or share it through a volume')
  }

  try {
    const top = realPath(source)
    requireInside(top, '', top)
    add(top, '')
  } catch (error) {
    if (error instanceof CliError || errorCode(error) === undefined) throw error
    throw refusal('', `${printable(errorMessage(error))}; make it readable for your user`)
  }
  const pack = encodePack(entries)
  if (pack.length > LIMITS.projectMountBytes) throw tooLarge(bytesSize(LIMITS.projectMountBytes))
  return pack
}
