// A manager's Raft id is `<node id>-<anything>`, and differs each time the node becomes a manager.

export function nodeOfRaftId(raftId: string): string {
  return raftId.slice(0, raftId.indexOf('-'))
}
