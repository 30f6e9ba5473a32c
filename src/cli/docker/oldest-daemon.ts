// Refuses a swarmd or a cluster from before OLDEST_VERSION. It would ignore in silence what it does not know, such as a hook.

import { OLDEST_VERSION } from '../../api/cluster/oldest-version.ts'
import { FINISH_COMMAND } from '../../api/cluster/rollout.ts'
import { OLDEST_LEVEL } from '../../api/feature-levels.ts'
import { compareVersions } from '../../lib/text/compare-versions.ts'
import { CliError } from '../line/cli-error.ts'
import { PROGRAM } from '../line/program.ts'

/** Does not match unbundled code, which calls itself 0.0.0-dev. */
const RELEASED_SERVER = /^swarmd\/([\d.]+)[+ ]/

/** What users read to see the versions and to save the cluster before they upgrade it. Every release answers these alike. */
const OPEN_PATH = /^\/(?:_ping|version|info|nodes(?:\/[^/]+)?|swarm(?:\/unlockkey)?|swarmd\/backup)$/

/** Whether the request may go to a swarmd of any release. */
export function suitsEveryRelease(method: string, path: string): boolean {
  return method === 'GET' && OPEN_PATH.test(path)
}

/** @param server the daemon's header `Server` @throws {CliError} */
export function requireSupportedDaemon(host: string, server: string): void {
  const version = RELEASED_SERVER.exec(server)?.[1]
  if (version === undefined || compareVersions(version, OLDEST_VERSION) >= 0) return
  throw new CliError(
    `the daemon at ${host} is swarmd ${version}, and this ${PROGRAM} needs ${OLDEST_VERSION} or later. Nothing was changed.
Use the ${PROGRAM} of that version, or upgrade the cluster: \`${PROGRAM} cluster upgrade\` says how.`,
  )
}

/**
 * A swarmd of OLDEST_VERSION has a lower level until its upgrade is finished.
 * @param level undefined if the leader is too old to tell
 * @throws {CliError}
 */
export function requireSupportedLevel(level: number | undefined): void {
  if ((level ?? 0) >= OLDEST_LEVEL) return
  throw new CliError(
    `the cluster's upgrade to ${OLDEST_VERSION} is not finished, and this ${PROGRAM} needs that. Nothing was changed.
Use ${PROGRAM} ${OLDEST_VERSION}, or upgrade every manager and run \`${FINISH_COMMAND}\`.`,
  )
}
