// Finds out which restic is installed. A node asks every few seconds, so the program runs only when its file has changed.

import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { repositoryError } from '../../api/backups/repository-errors.ts'
import { oldResticText, resticVersionIn } from '../../api/backups/restic-release.ts'
import { runProgram } from '../../lib/process/program.ts'
import { INSTALL_RESTIC } from './restic-failure.ts'

export class ResticVersion {
  #known = { file: '', version: '' }

  /** @throws {CodedError} RESTIC_MISSING */
  async require(): Promise<string> {
    const file = await findRestic()
    if (file === undefined) throw repositoryError('RESTIC_MISSING', `restic is not installed: ${INSTALL_RESTIC}`)
    if (file !== this.#known.file) {
      const version = resticVersionIn(await runProgram('restic', ['version']).catch(() => ''))
      if (!version) throw repositoryError('RESTIC_MISSING', `"restic version" fails: ${INSTALL_RESTIC}`)
      this.#known = { file, version }
    }
    const { version } = this.#known
    const tooOld = oldResticText(version)
    if (tooOld !== undefined) throw repositoryError('RESTIC_MISSING', tooOld)
    return version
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
