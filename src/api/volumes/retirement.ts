// A blocker is something that keeps a node from leaving its cluster. Managers report blockers to `swarm leave`, `node rm` and a drain.

import type { TransferJson } from './json.ts'

/** A volume or task that still needs the node. */
export interface BlockerJson {
  readonly ID: string
  /** the volume or task, such as `volume shop_data` */
  readonly Subject: string
  /** whether the blocker will end by itself, because the managers resolve it without the user's help */
  readonly Passes: boolean
  /** what the managers are doing to end the blocker, or why they can do nothing */
  readonly State: string
  /** what would be lost if the node left now */
  readonly Loss?: string
  /** commands that end the blocker, each with its effect */
  readonly Advice?: readonly string[]
  /** when the last attempt to end the blocker has failed (RFC 3339) */
  readonly FailedAt?: string
  readonly Transfer?: TransferJson
  /** Set for a folder, which a drain does not move, and for the tasks that it stops for that. The field keeps an older word. */
  readonly IsDatabase?: boolean
}

/** The answer of `/swarmd/nodes/{id}/drain`. The drain is complete when there are no blockers. */
export interface DrainJson {
  readonly Availability: string
  /** The blockers. The field keeps an older word. */
  readonly Holds: readonly BlockerJson[]
  /** The blockers of volumes that a drain does not end; they are known before it begins. */
  readonly Obstacles: readonly BlockerJson[]
  /** The folders of removed services and removed replicas, which stay on the node but do not block it. */
  readonly Folders: readonly { readonly Path: string; readonly Replicas: readonly string[] }[]
}

/** Asks `DELETE /nodes/{id}` for a `NodeRemovalJson`. Without it, the answer is empty like Docker's. */
export const NOTES_HEADER = 'x-swarmd-notes'

export interface NodeRemovalJson {
  /** what happens now to the services whose data the node had */
  readonly Notes: readonly string[]
}

const MAX_LISTED = 10

/**
 * The blockers that a command should stop waiting for. Managers retry a failed move forever, so a command waits for only one attempt. Failures
 * from before the command began are ignored. A folder counts once all else has left, because the user may then accept that it stays, and
 * reboot the machine.
 * @param first the blockers when the command began
 */
export function lastingBlockers(
  blockers: readonly BlockerJson[],
  first: readonly BlockerJson[],
): readonly BlockerJson[] {
  const earlier = new Map(first.map(({ ID, FailedAt }) => [ID, FailedAt]))
  const isLeaving = blockers.some(({ Passes }) => Passes)
  return blockers
    .filter(({ IsDatabase }) => !(IsDatabase && isLeaving))
    .filter(({ ID, Passes, FailedAt }) => !Passes || (FailedAt !== undefined && FailedAt !== earlier.get(ID)))
}

/** A text that changes whenever one of the blockers makes progress. */
export function blockersProgress(blockers: readonly BlockerJson[]): string {
  return blockers.map(({ Subject, State, Transfer }) => `${Subject} ${State} ${Transfer?.Bytes}`).join()
}

/** Lists the blockers with their losses, then the commands that help. */
export function blockersText(blockers: readonly BlockerJson[]): string {
  const listed = blockers.slice(0, MAX_LISTED)
  const advice = [...new Set(listed.flatMap(({ Advice = [] }) => Advice))]
  return [
    ...listed.map(({ Subject, State, Loss }) => `  ${Subject}: ${State}${Loss ? `. Without this node, ${Loss}` : ''}`),
    ...(blockers.length > listed.length ? [`  and ${blockers.length - listed.length} more`] : []),
    ...advice.map((line) => `${line}.`),
  ].join('\n')
}

/**
 * The error text with which `swarm leave` and `node rm` refuse a node that has blockers.
 * @param node how the text names the node, such as `this node` or `node n2`
 */
export function retirementRefusal(node: string, blockers: readonly BlockerJson[]): string {
  return `${node} has data that would stay behind:\n${blockersText(blockers)}\nUse \`--force\` to accept the loss.`
}
