// The advice that a manager with damaged Raft state gives. It lists only commands that work in its situation, the safest first.

export interface ManagerDamage {
  /** Describes the damage, in a sentence without a full stop. */
  readonly reason: string
  /** the swarm directory under the data root */
  readonly directory: string
  /**
   * Whether other managers can repair this one. `none`: there are no others. `awaited`: this manager waits for them to send a new copy of
   * the state. `exhausted`: it has already needed a new copy too often.
   */
  readonly others: 'none' | 'awaited' | 'exhausted'
  /** whether `--force-new-cluster` finds a state to start from */
  readonly canSalvage: boolean
}

const FORCE = '`swarmctl swarm init --force-new-cluster`'
const RESTORE = '`swarmctl swarm init --from-backup FILE`'

export function damageAdvice({ reason, directory, others, canSalvage }: ManagerDamage): string {
  const what = `The Raft state of this manager is damaged: ${reason}. Nothing was deleted, and containers keep running.`
  if (others === 'exhausted')
    return `${what} This has happened several times: check the disk and the memory of this machine, then restart swarmd.`
  const cure = canSalvage
    ? `Then ${FORCE} sets the damaged files aside and continues with the readable part; changes after it are lost, and their containers stop. Or restore a backup with ${RESTORE}.`
    : `Then restore a backup with ${RESTORE}, which sets the damaged files aside. Without a backup, \`swarmctl swarm leave --force\` deletes the state and this node's task containers, and \`swarmctl swarm init\` starts an empty swarm.`
  if (others === 'none') return `${what} First copy ${directory} to another disk. ${cure}`
  return `${what} This manager gets a new copy by itself when the other managers have a leader: start those that are down. If they cannot form a majority, run ${FORCE} on one whose state is whole. If there is none, first copy ${directory} to another disk. ${cure}`
}
