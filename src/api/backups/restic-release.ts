// Which restic a node needs, and how to get it. The set-up of a host and the backups say the same.

import { compareVersions } from '../../lib/text/compare-versions.ts'

/** The first version with compression, which new repositories use. */
const OLDEST_VERSION = '0.14.0'

/** @param output of `restic version` */
export function resticVersionIn(output: string): string | undefined {
  return /^restic (\d+\.\d+\.\d+)/.exec(output)?.[1]
}

/** Why backups refuse this version, if they do. Distributions remove `restic self-update`, so the advice is a download. */
export function oldResticText(version: string): string | undefined {
  if (compareVersions(version, OLDEST_VERSION) >= 0) return undefined
  return `restic ${version} is too old: install ${OLDEST_VERSION} or later from restic's releases (https://github.com/restic/restic/releases) as /usr/local/bin/restic`
}
