// A guarantee of the cluster that a simulated run has broken.

export type ClusterProperty =
  | 'managers are equal at an equal index'
  | 'acknowledged writes are kept'
  | 'task states only rise'
  | 'no task moves'
  | 'unique names, ports and numbers'
  | 'unique addresses'
  | 'a login is not lost'
  | 'a login changes only with an update'
  | 'a rollback takes the login that works'
  | 'a cause is true'
  | 'a failure has its cause'
  | 'a cause reveals no secret'
  | 'placement'
  | 'depends_on'
  | 'no flapping'
  | 'what is completed is so'
  | 'availability during an update'
  | 'rebalancing'
  | 'volumes'
  | 'a task starts on the newest data'
  | 'a slot keeps its claim'
  | 'diverged data waits for a choice'
  | 'one writer at a time'
  | 'the last data is never deleted'
  | 'a recovery keeps its promises'
  | 'a stall counts against nobody'
  | 'a planned stop costs no task'
  | 'a shutdown is noticed at once'
  | 'a node follows its address'
  | 'peers find a starting task'
  | 'nothing fails unseen'
  | 'nothing stops that is served'
  | 'an address is free when nobody has it'
  | 'a task that cannot start has an exit code'
  | 'a removed service holds no network'
  | 'only nodes allocate on their own networks'
  | 'a valid certificate stays'
  | 'staging replaces no trusted certificate'
  | 'orders slow down'
  | 'no proxy serves a route without its guard'
  | 'a user stays within his rights'
  | 'a change has one record'
  | 'the audit log is bounded'
  | 'an access changes only on request'
  | 'pre_start before the container'
  | 'no traffic before post_start'
  | 'pre_stop before the signal'
  | 'one release runs at a time'
  | 'a live release is what was asked for'
  | 'a release keeps its order'
  | 'a step runs once'
  | 'a completed job fails no release'
  | 'a failed release is taken back'
  | 'a rollback runs no job'
  | 'a kept release can be restored'
  | 'a node gets only images that its tasks may run'
  | 'a worker sends only images whose names prove them'
  | 'a node gets one image at a time'
  | 'only due times run'
  | 'a due time runs once'
  | 'a due time is accounted for'
  | 'a run is punctual'
  | 'a run tells its result'
  | 'a run has one spec'
  | 'runs do not overlap'
  | 'convergence'

export class ClusterViolation extends Error {
  readonly property: ClusterProperty

  constructor(property: ClusterProperty, detail: string) {
    super(`${property}: ${detail}`)
    this.name = 'ClusterViolation'
    this.property = property
  }
}

export function stackOf(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error)
}
