// Where nodes reach a manager.

export interface ManagerAddress {
  readonly nodeId: string
  /** host:port on which the manager listens for other nodes */
  readonly address: string
}
