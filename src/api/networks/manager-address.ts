// Where nodes reach a manager.

export interface ManagerAddress {
  readonly nodeId: string
  /** host:port on which the manager listens for other nodes */
  readonly address: string
}

export function isOnlyManager(nodeId: string, managers: readonly ManagerAddress[]): boolean {
  return managers.length > 0 && managers.every((manager) => manager.nodeId === nodeId)
}
