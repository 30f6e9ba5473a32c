// Keeps `cluster upgrade` from putting this version beside one before OLDEST_VERSION. packaging/units.sh does the same for a package that
// is installed by hand. Pure.

import { OLDEST_VERSION } from '../../../../api/cluster/oldest-version.ts'
import { FINISH_COMMAND, pinsLevel, ROLLOUT_COMMANDS } from '../../../../api/cluster/rollout.ts'
import { OLDEST_LEVEL } from '../../../../api/feature-levels.ts'
import type { NodeJson } from '../../../../api/responses/docker-json.ts'
import type { SwarmSpec } from '../../../../api/spec.ts'
import { compareVersions } from '../../../../lib/text/compare-versions.ts'
import { VERSION } from '../../../../lib/version.ts'
import { CliError } from '../../../line/cli-error.ts'
import { nodeName } from '../hosts/node-logins.ts'
import { isReady } from '../node-state.ts'

/** What a rollback would install on the node: '' if nothing, and undefined if the host does not answer. */
export interface KeptVersion {
  readonly node: NodeJson
  readonly version: string | undefined
}

const ALL_AT_ONCE = `- Run "systemctl stop swarmd" on all nodes at once; containers keep running. Install this version's package on each node with
  SWARMCTL_FORCE=1 in the environment. Then run "systemctl start swarmd" on the workers, and on all managers at once. See the guide to
  upgrades first.`

/**
 * A worker that is down may be left out by force: the managers refuse it when it returns. A manager that is down keeps the level low.
 * @throws {CliError}
 */
export function refuseOldNodes(nodes: readonly NodeJson[], isForced: boolean): void {
  const mayBeLeftOut = (node: NodeJson): boolean => !isReady(node) && !node.ManagerStatus
  const old = nodes.filter((node) => runsOldVersion(node) && !(isForced && mayBeLeftOut(node)))
  if (old.length === 0) return
  const named = old.map((node) => `${nodeName(node)} (${versionOf(node)}${isReady(node) ? '' : ', down'})`)
  const force = old.every(mayBeLeftOut) ? ' With --force, it is left out, and refused when it returns.' : ''
  throw refusal(
    `these nodes are older: ${named.join(', ')}`,
    `With swarmctl ${OLDEST_VERSION}, run "${ROLLOUT_COMMANDS.upgrade}" and "${FINISH_COMMAND}".`,
    old.every(isReady)
      ? ''
      : `\nStart a node that is down first, or remove it if it is gone for good.${force} If the managers have this version already, only install it on that node, with SWARMCTL_FORCE=1.`,
  )
}

/** The only node of a cluster runs beside no other, but this command cannot ask its old swarmd what it needs to know. @throws {CliError} */
export function refuseOnlyOldNode([only, another]: readonly NodeJson[]): void {
  if (!only || another || !runsOldVersion(only)) return
  throw new CliError(
    `node ${nodeName(only)} runs ${versionOf(only)}, and this command needs ${OLDEST_VERSION} or later. Nothing was changed.
It is the only node, so install this version's package there by hand, as with "apt install ./swarmctl_VERSION_amd64.deb".`,
  )
}

/** @throws {CliError} */
export function refuseOldLevel(level: number, spec: SwarmSpec): void {
  if (level >= OLDEST_LEVEL) return
  throw refusal(
    `the upgrade to ${OLDEST_VERSION} is not finished: the feature level is ${level}, not ${OLDEST_LEVEL}`,
    pinsLevel(spec) ? `Run "${FINISH_COMMAND}".` : 'Start the managers that are down, so that the level rises.',
  )
}

/** A pin from an earlier upgrade outlasts an upgrade of all nodes at once, and so do its kept packages. @throws {CliError} */
export function refuseOldRollback(kept: readonly KeptVersion[]): void {
  const old = kept.find(({ version }) => version && isTooOld(version))
  if (!old) return
  throw new CliError(
    `node ${nodeName(old.node)} would return to a version before ${OLDEST_VERSION}, which this swarmctl does not work with. Nothing was changed.
If no manager has run a version after ${OLDEST_VERSION}, roll back with swarmctl ${OLDEST_VERSION}. Otherwise run "${FINISH_COMMAND}".`,
  )
}

function refusal(fact: string, firstWay: string, note = ''): CliError {
  return new CliError(
    `this version works only beside ${OLDEST_VERSION} or later, and ${fact}. Nothing was changed. There are two ways:
- ${firstWay} Then run this command again.
${ALL_AT_ONCE}${note}`,
  )
}

/** A node that has never connected has no description yet. */
function runsOldVersion(node: NodeJson): boolean {
  return Boolean(node.Description?.Hostname) && isTooOld(versionOf(node))
}

/** Only the first release reports no version. */
function versionOf({ Description }: NodeJson): string {
  return Description?.SwarmdVersion ?? '0.1.0'
}

/** Unbundled code calls itself 0.0.0. */
function isTooOld(version: string): boolean {
  return version !== VERSION && compareVersions(version, OLDEST_VERSION) < 0
}
