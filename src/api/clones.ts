// A clone is a second machine with the identity of a node, such as a copy of a virtual machine. The first machine stays. The leader tells
// them apart (manager/dispatcher/clone-guard.ts), and a manager also looks for itself before it starts (worker/session/clone-checks.ts).

/** A clone that was refused says so this often, so that the leader knows when it is gone. */
export const CLONE_REPORT_MS = 10_000

export interface CloneRecord {
  /** its IP address */
  readonly address: string
  /** RFC 3339 */
  readonly since: string
}
