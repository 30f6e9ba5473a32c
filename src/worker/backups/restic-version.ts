// Finds out which restic is installed. A node asks every few seconds, so the program runs only when its file has changed.

import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { repositoryError } from '../../api/backups/repository-errors.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import { runProgram } from '../volumes/program.ts'
import { INSTALL_RESTIC } from './restic-failure.ts'

/** The first version with compression, which new repositories use. */
const OLDEST_VERSION = '0.14.0'

export class ResticVersion {
  #known = { file: '', version: '' }

  /** @throws {CodedError} RESTIC_MISSING */
  async require(): Promise<string> {
    const file = await findRestic()
    if (file === undefined) throw repositoryError('RESTIC_MISSING', `restic is not installed: ${INSTALL_RESTIC}`)
    if (file !== this.#known.file) {
      const [, version] = /^restic (\d+\.\d+\.\d+)/.exec(await runProgram('restic', ['version']).catch(() => '')) ?? []
      if (!version) throw repositoryError('RESTIC_MISSING', `"restic version" fails: ${INSTALL_RESTIC}`)
      this.#known = { file, version }
    }
    const { version } = this.#known
    if (compareNatural(version, OLDEST_VERSION) >= 0) return version
    throw repositoryError(
      'RESTIC_MISSING',
      `restic ${version} is too old: install ${OLDEST_VERSION} or later from restic's releases`,
    )
  }
}

/** A fingerprint of the program's file. */
async function findRestic(): Promise<string | undefined> {
  for (const folder of (process.env.PATH ?? '').split(':')) {
    const found = await stat(join(folder, 'restic')).catch(() => undefined)
    if (found?.isFile()) return `${folder} ${found.ino} ${found.ctimeMs}`
  }
  return undefined
}
