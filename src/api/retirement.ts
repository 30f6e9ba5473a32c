// A hold is something that keeps a node from leaving its cluster. Managers report holds to `swarm leave`, `node rm` and a drain.

import type { TransferJson } from './volumes/json.ts'

/** A volume or task that still needs the node. */
export interface HoldJson {
  readonly ID: string
  /** the volume or task, such as `volume shop_data` */
  readonly Subject: string
  /** whether the hold will end by itself, because the managers resolve it without the user's help */
  readonly Passes: boolean
  /** what the managers are doing to end the hold, or why they can do nothing */
  readonly State: string
  /** what would be lost if the node left now */
  readonly Loss?: string
  /** commands that end the hold, each with its effect */
  readonly Advice?: readonly string[]
  /** when the last attempt to end the hold has failed (RFC 3339) */
  readonly FailedAt?: string
  readonly Transfer?: TransferJson
  /** set for the folder of a database server, which a drain stops, and for that server's task */
  readonly IsDatabase?: boolean
}

/** The answer of `/swarmd/nodes/{id}/drain`. The drain is complete when there are no holds. */
export interface DrainJson {
  readonly Availability: string
  readonly Holds: readonly HoldJson[]
  /** The holds of volumes that a drain does not end; they are known before it begins. Released managers leave them out. */
  readonly Obstacles?: readonly HoldJson[]
  /** The folders of removed databases and removed replicas, which stay on the node but do not hold it. Managers up to 0.7.0 leave them out. */
  readonly Folders?: readonly { readonly Path: string; readonly Replicas: readonly string[] }[]
}

/** Asks `DELETE /nodes/{id}` for a `NodeRemovalJson`. Without it, and from managers up to 0.8.0, the answer is empty like Docker's. */
export const NOTES_HEADER = 'x-swarmd-notes'

export interface NodeRemovalJson {
  /** what happens now to the services whose data the node had */
  readonly Notes: readonly string[]
}

const MAX_LISTED = 10

/**
 * The holds that a command should stop waiting for. Managers retry a failed move forever, so a command waits for only one attempt. Failures
 * from before the command began are ignored. A database's folder counts once its server has stopped, so that the command
 * does not end while that server still answers.
 * @param first the holds when the command began
 */
export function blockingHolds(holds: readonly HoldJson[], first: readonly HoldJson[]): readonly HoldJson[] {
  const earlier = new Map(first.map(({ ID, FailedAt }) => [ID, FailedAt]))
  const serverStops = holds.some(({ IsDatabase, Passes }) => IsDatabase && Passes)
  return holds
    .filter(({ IsDatabase }) => !(IsDatabase && serverStops))
    .filter(({ ID, Passes, FailedAt }) => !Passes || (FailedAt !== undefined && FailedAt !== earlier.get(ID)))
}

/** A text that changes whenever one of the holds makes progress. */
export function holdsProgress(holds: readonly HoldJson[]): string {
  return holds.map(({ Subject, State, Transfer }) => `${Subject} ${State} ${Transfer?.Bytes}`).join()
}

/** Lists the holds with their losses, then the commands that help. */
export function holdsText(holds: readonly HoldJson[]): string {
  const listed = holds.slice(0, MAX_LISTED)
  const advice = [...new Set(listed.flatMap(({ Advice = [] }) => Advice))]
  return [
    ...listed.map(({ Subject, State, Loss }) => `  ${Subject}: ${State}${Loss ? `. Without this node, ${Loss}` : ''}`),
    ...(holds.length > listed.length ? [`  and ${holds.length - listed.length} more`] : []),
    ...advice.map((line) => `${line}.`),
  ].join('\n')
}

/**
 * The error text with which `swarm leave` and `node rm` refuse a node that has holds.
 * @param node how the text names the node, such as `this node` or `node n2`
 */
export function retirementRefusal(node: string, holds: readonly HoldJson[]): string {
  return `${node} has data that would stay behind:\n${holdsText(holds)}\nUse \`--force\` to accept the loss.`
}
