// What each feature level adds. A cluster's level is the highest that all its managers support, so a leader uses a feature only when every
// possible successor understands it too. A worker tells the leader its own level, and gets only what it understands.

import { CodedError } from '../lib/errors.ts'
import { FINISH_COMMAND, pinsLevel } from './cluster/rollout.ts'
import type { SwarmSpec } from './spec.ts'
import { managerRefusal } from './validation/refusal.ts'

/** The level of 0.9.0, the oldest version that may run beside this one. Stored data of a lower level counts as this one. */
export const OLDEST_LEVEL = 17

/** The level from which each feature exists. Released versions have the levels 4, 5 and 11 to 17, so levels 6 to 10 never occur. */
export const LEVELS = {
  /** the features that every version has */
  basics: 1,
  /** workers get the records of the data plane */
  dataPlane: 2,
  /** autolock and rotation of the root CA */
  security: 3,
  /** Addresses of published ports and static addresses. An older worker would open the port on all addresses. */
  publishAddresses: 4,
  /** a secret from a secret driver is sent to workers separately for each task */
  driverSecrets: 4,
  /** the store has records of volumes */
  volumes: 5,
  /** managers store web certificates, and workers configure the proxy */
  http: 5,
  scheduledBackups: 5,
  /** durations such as `.5h` and `+1h` */
  looseDurations: 5,
  /** managers use the lineages of volumes (volumes/lineage.ts) for their decisions */
  lineages: 6,
  /** managers send nodes the cluster's node subnet and entry address (node-ranges.ts) */
  nodeRanges: 7,
  /** An older leader would allocate subnets and a VXLAN id for a node-local network. */
  nodeLocalNetworks: 7,
  /** managers also send nodes the other address ranges of the data plane (RESERVED_RANGES in node-ranges.ts) */
  reservedRanges: 8,
  /** labels that choose the addresses of a published port by its target port (publish-addresses.ts) */
  targetAddresses: 8,
  /** proxies support conditions, headers, other servers and HTTPS back ends */
  routeSteps: 8,
  proxySettings: 8,
  /** external ACME accounts, and ACME servers for single services */
  acmeChoice: 8,
  /** Users, roles, exceptions of stacks and the audit log. An older manager would serve everybody as an admin. */
  rbac: 9,
  /** durations such as `7d` in labels */
  days: 9,
  /** An older leader would not apply a release. */
  releases: 10,
  /** An older leader or worker would start a service without its hooks. */
  hooks: 10,
  /** An older worker would mount the secret as a file instead of setting the variable. */
  secretVariables: 10,
  /** An older leader would let a deployer run the built images of other stacks, and would not copy built images to nodes. */
  builtImages: 10,
  /** An older leader would run a scheduled job when it is deployed, and never again. */
  schedules: 10,
  /** An older leader would send no notification. */
  notifications: 11,
  /** workers keep the logs of ended tasks, and search logs */
  keptLogs: 11,
  transferPort: 11,
  /** A new task is prepared while the old task runs. An older leader would run both at once, or kill a migration. */
  safeUpdates: 12,
  /**
   * An older leader would ignore the networks, secrets and configs that come with a release, and the list of objects to remove after it.
   */
  releaseObjects: 12,
  /** An older worker would mount the packs of a project's files as they are, and let a fill replace a volume's data. */
  projectFiles: 12,
  /** managers store the ports on which tasks listen */
  listeningPorts: 12,
  /** An older worker would kill a task that is not ready, and an older leader would send it traffic. */
  readiness: 12,
  /** An older leader would mark a release as live even if its tasks answer with errors. */
  errorRatio: 12,
  /** An older leader would keep an outdated clock offset, and create tasks without `createdIndex`. */
  clocks: 12,
  /** An older leader would give the session to a clone, and never remove the clone's record. */
  clones: 12,
  /** An older leader would leave the volumes that one task needs on different nodes. */
  gathering: 12,
  /** An older leader would delete the record of a directory in which a replica has left its data. */
  bindData: 12,
  /** An older leader or worker would run a task in a network of its own instead of that of another service's task. */
  pods: 12,
  /** An older leader would start a one-off command before its client is attached, and an older worker would never close its input. */
  oneOffs: 12,
  /** nodes connect to a port of a container for `swarmctl port-forward` */
  portForward: 12,
  /** An older manager would restore a backup for old clients without the objects that are nested in its manifest. */
  nestedBackups: 12,
  /** An older leader would make no backup to the repository. */
  backups: 12,
  /** An older leader would raise the level although an upgrade pins it. */
  pin: 12,
  /** An older leader would go on with an update whose new task listens on none of its published ports. */
  publicPorts: 13,
  /** An older leader would not finish a restore that deletes the volume's data to make room. */
  backupsInPlace: 13,
  /** An older leader would store no bind mount, and ignore which cluster or single volume a restore asks for. */
  bindBackups: 13,
  /** An older leader would neither repair the repository nor remove a replaced key, and an older node stores images unchecked. */
  checkedBackups: 13,
  /** An older manager would give the ports and virtual addresses of outdated tasks to any service, and never release them. */
  liveSpecs: 13,
  /** The services of a release swap ports, routes and addresses. An older manager would refuse that transaction. */
  handOver: 13,
  /** An older leader would let nodes refuse connections while a service's last task is replaced. */
  heldConnections: 13,
  /** An older manager cannot tell users that an update waits for a missing replica. */
  missingReplicas: 13,
  /** A task survives the silence of its node. An older leader would stop it when the node returns. */
  unknownTasks: 13,
  /** An older leader or worker would send the traffic between nodes in clear. */
  encryption: 13,
  /** An older leader would replace tasks for the volumes of their images, and forget what a volume was filled from. */
  projectHabits: 13,
  /** An update waits until a new task listens like its predecessor. An older manager cannot tell users of that wait. */
  firstListener: 14,
  /** An older leader would ignore the node on which Compose ran a service, and refuse a deployer's label for `expose`. */
  movedServices: 14,
  /** A new proxy gets Caddy 2.11.3. An older leader would replace that image with its own default. */
  proxyImage: 14,
  /** A task stays `starting` after its early health check. An older worker reports it as running. */
  earlyTraffic: 15,
  /** An older leader would forget that a task is a database server, and start its successor first. */
  soleServers: 15,
  /** An older leader or worker would not protect a service that its label declares to be a database. */
  databaseLabel: 16,
  /** An older leader would remove the record of a folder that `up` has left, and with it the hint. */
  leftData: 16,
  /** An older leader would refuse a deployer's label that allows empty replicas. */
  emptyReplicas: 16,
  /** An older leader would not tell workers to resume their tasks after a boot, and would allow autolock beside it. */
  resume: 16,
  /** An older leader would run a step that may start a database server beside the server that awaits it. */
  serverSteps: 17,
  /** An older leader would run a one-off command without its added mounts, and give its host name a DNS record. */
  runMounts: 17,
  /** An older leader would drop the `container_name`s from the next release, and would not find a task by such a name. */
  containerNames: 17,
  /** An older leader would give a replica's next task another host name, and drop the name from its claims. */
  keptHostNames: 17,
  /** An older leader would start the tasks of a service that `compose stop` has stopped. */
  stoppedServices: 17,
  /** An older node would not resolve the names of a service that stands for a host outside the cluster, nor route to it. */
  externalServices: 17,
  /** An older leader would kill a replaced task after its grace period, whatever time the command has given. */
  stopTimes: 18,
  /** An older leader would wait for a failed dependency with `required: false`. */
  optionalDependencies: 18,
  /** An older node would send the kept logs of all replicas and versions. */
  replicaLogs: 18,
  /** An older manager does not tell clients which slots return after `compose start`. */
  returningSlots: 18,
  /** An older leader would ignore `up --first-start`, and let a bad release keep its ten minutes. */
  firstStartTimes: 18,
  /** An older leader would forget the volumes that a stack may mount. */
  volumeExceptions: 18,
  /** An older leader would refuse a deployer the labels that mark external and hand-made secrets. */
  payloadMarks: 18,
  /** An older leader would stop a project whose node gets another host name, and refuse a deployer's label with that node's id. */
  renamedNodes: 18,
  /** An older node would ignore `volume restore --strip-components`, and restore the folder. */
  strippedFolders: 18,
} as const
export type Feature = keyof typeof LEVELS

interface Leveled {
  readonly featureLevel: number
}

/** Whether `holder`, which is the cluster or a node, supports the feature. Returns false for undefined, which means no cluster yet. */
export function hasFeature(holder: Leveled | undefined, feature: Feature): boolean {
  return holder !== undefined && holder.featureLevel >= LEVELS[feature]
}

/**
 * Throws if the cluster's feature level is below `level`. Some manager is then too old for the feature: if it became the leader, it would
 * ignore the feature, or refuse other commands because of it.
 * @param what the feature's name in the message, in the singular: "autolock"
 * @param code the error's code. With FEATURE_LEVEL (status 501), clients treat the whole API route as missing.
 * @throws {CodedError} with the code `code`
 */
export function requireLevel(
  cluster: (Leveled & { readonly spec?: SwarmSpec }) | undefined,
  level: number,
  what: string,
  code: 'FAILED_PRECONDITION' | 'FEATURE_LEVEL' = 'FAILED_PRECONDITION',
): void {
  const current = cluster?.featureLevel ?? 0
  if (current >= level) return
  const advice = pinsLevel(cluster?.spec)
    ? `an upgrade pins it there until "${FINISH_COMMAND}"`
    : 'upgrade swarmd on every manager first, and start any manager that is down'
  const message = `${what} needs feature level ${level} and the cluster is at ${current}: ${advice}`
  throw code === 'FEATURE_LEVEL' ? new CodedError(code, message) : managerRefusal(code, message)
}
