// A clone is a second machine with a node's identity, such as a copy of a virtual machine. The first machine remains the node. The leader
// detects clones (manager/dispatcher/clone-guard.ts); a starting manager also checks if it is one (worker/session/clone-checks.ts).

/** A refused clone reports to the leader at this interval, so that the leader notices when the clone is gone. */
export const CLONE_REPORT_MS = 10_000

export interface CloneRecord {
  /** the IP address of the clone */
  readonly address: string
  /** when the leader detected the clone (RFC 3339) */
  readonly since: string
}
