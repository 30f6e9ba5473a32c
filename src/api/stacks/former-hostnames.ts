// The text in which `up` tells the cluster the host names of Compose's containers.

import { formatTime, parseTime } from '../../lib/time/clock.ts'

export interface DatedHostname {
  readonly name: string
  /** RFC 3339 */
  readonly at: string
}

export const MAX_FORMER_HOSTNAMES = 100
/** The engine names a container after the first digits of its id. */
export const HOSTNAME_DIGITS = 12

const ENTRY = new RegExp(`^([0-9a-f]{${HOSTNAME_DIGITS}})@([0-9TZ:.-]{20,30})$`)

/** @returns the names in the order of the replicas, with the times at which their containers ended; undefined if the text is invalid */
export function parseFormerHostnames(text: string): readonly DatedHostname[] | undefined {
  const entries = text.split(',').map(entryOf)
  if (entries.length > MAX_FORMER_HOSTNAMES || !entries.every((entry) => entry !== undefined)) return undefined
  return new Set(entries.map(({ name }) => name)).size === entries.length ? entries : undefined
}

/** Empty if the engine has not chosen these names, because the Compose file had `hostname` or the host's network at that time. */
export function formerHostnamesText(
  containers: readonly { readonly hostname: string; readonly endedMs: number }[],
): string {
  const text = containers
    .slice(0, MAX_FORMER_HOSTNAMES)
    // A container that has never ended has the year 1.
    .map(({ hostname, endedMs }) => `${hostname}@${formatTime(Math.max(endedMs, 0))}`)
    .join()
  return parseFormerHostnames(text) ? text : ''
}

function entryOf(text: string): DatedHostname | undefined {
  const [, name, at = ''] = ENTRY.exec(text) ?? []
  return name !== undefined && Number.isFinite(parseTime(at)) ? { name, at } : undefined
}
