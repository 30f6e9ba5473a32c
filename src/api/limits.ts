// Limits for the inputs of swarmd and swarmctl. Each limit is far above real use, and is checked before the work that it bounds.
// docs/reference/limits.md lists them.

const KIB = 1024
const MIB = 1024 * KIB

export const LIMITS = {
  /**
   * The body of an API request. This is about three times the largest valid one: a config of 1000 KiB, which base64 makes a third larger.
   */
  requestBytes: 4 * MIB,
  requestValues: 500_000,
  requestCollections: 100_000,
  numberDigits: 100,
  /** Nesting depth of JSON, of YAML, of `${A:-${B}}` and of `extends`. */
  nesting: 100,
  /**
   * A service's spec. A transaction has at most 1 MiB. An update writes the old and the new spec in one transaction, and a restart writes
   * two tasks with the spec. So a spec may have a little less than half of that size.
   */
  specBytes: 480 * KIB,
  labels: 10_000,
  /** All labels of one object. Services are limited by `specBytes` instead. */
  labelBytes: 480 * KIB,
  /** Published ports per service. An updated service stores each port four times, and must still fit into one transaction. */
  servicePorts: 3_800,
  /** Characters that all templates of a service may read and write in total. Linux refuses a larger environment anyway. */
  serviceTemplateCharacters: 4 * MIB,
  /** One environment variable with its name, or one argument: 32 pages of 4 KiB, minus the terminating zero. */
  argumentBytes: 128 * KIB - 1,
  networkSubnets: 256,
  /** All objects, as JSON. A backup holds up to 512 MiB; the difference is reserved for the managers' own writes. */
  storeBytes: 448 * MIB,
  /** All secrets and configs, as JSON. A client holds the list of configs in one string. */
  storedPayloadBytes: 256 * MIB,
  /** Failing HTTP routes in the report of one node. */
  failingRoutes: 100,
  /** the containers of Compose that a node reports as second writers */
  composeWriters: 100,
  /** the containers that a node reports for repeated kills at their memory limit */
  killedAtLimit: 100,
  /** the paused containers that a node reports */
  leftPaused: 100,
  /** Images that one node prefetches for updates at a time. Further images follow as updates end. */
  nextImages: 100,
  /** Objects of each kind in one stack: services, networks, secrets and configs. */
  stackObjects: 10_000,
  /** Services per release. The limit exists because a release lists all its services in one transaction. */
  releaseServices: 2_000,
  /** Networks, secrets and configs that one deployment may remove. The next deployment continues with the rest. */
  cleanedObjects: 500,
  /** Digests in a worker's `hello` (resumption.ts), one per network. For networks beyond this limit, the leader sends the records again. */
  resumedSections: 10_000,
  /** Steps per kind of hook in one service. */
  hookSteps: 20,
  /** Output of a failed health check, as stored in the task's status. */
  checkOutputCharacters: 500,
  /** Listening TCP ports in a task's status. The lowest ports are kept. */
  listeningPorts: 32,
  /** Times of a worker's own restarts in a task's status. The latest are kept. */
  restartTimes: 32,
  releaseMessageCharacters: 500,
  /** A registry login in a release. It must fit into the headers of an HTTP request. */
  loginCharacters: 16 * KIB,
  /** RBAC exceptions of each kind for one stack: networks, hosts, ports and folders. */
  stackExceptions: 200,
  /** The paths of one project whose data Compose had on a node. */
  composeFolders: 500,
  /** The ranges of ports that Compose had published for one project. */
  composePorts: 1_000,
  /** The removed services of one project whose label `io.swarmctl.publish-on` is remembered. */
  rememberedPublishOn: 100,
  /** The secrets and configs that the routes of one project's removed services have passed over. */
  rememberedPassedOver: 100,
  /** What the guard against Compose remembers of one project: its networks, and its mounts on all nodes. */
  guardedNetworks: 100,
  guardedMounts: 2_000,
  /** The unpacked size of an image from `--build`, per platform. */
  builtImageBytes: 20 * 1024 * MIB,
  /** Layers per image. The Docker Engine accepts no more. */
  imageLayers: 127,
  /** Platforms per built image. The image's tag contains a fingerprint for each platform, and has no room for more. */
  buildPlatforms: 4,
  scheduleCharacters: 500,
  /** Entries in the history of one job. */
  jobRuns: 20,
  jobRunsWithLogs: 3,
  /**
   * The length of a `--grep` pattern, and the size of its compiled program, with all repetitions expanded. Both limits bound the work per
   * character of a log.
   */
  grepCharacters: 500,
  grepSteps: 200,
  /** The lines of one task that `--grep` with `--tail` holds in memory. */
  grepTailBytes: 16 * MIB,
  textFileBytes: 4 * MIB,
  planFileBytes: 256 * MIB,
  fileValues: 200_000,
  stackFiles: 200,
  stackValues: 500_000,
  stackTextBytes: 16 * MIB,
  /** The total contents of a stack's secrets; the same limit applies to its configs. */
  stackPayloadBytes: 128 * MIB,
  /** One mounted file or folder of a project, with the names of its files. Each task has a copy in its node's memory. */
  projectMountBytes: 16 * MIB,
  projectMountFiles: 10_000,
  /** All mounted files of one project. The store also holds those of the kept releases. */
  projectFileBytes: 32 * MIB,
  /** One changed project file that outlives its task. Where changes end with the task, it has at least this room for all of them. */
  projectWriteBytes: 64 * MIB,
  /** The changed project files of a stack on one node that `up` checks for conflicts. */
  listedWrittenFiles: 20_000,
  /** Volumes that one deployment fills from data folders. */
  filledVolumes: 200,
  /** Volumes and folders that `--data-from` copies. All are read in one pause. */
  copiedVolumes: 32,
  /** Files of a data folder that `up` compares with its volume, and sends one by one. */
  editedFiles: 10_000,
  /** Ports that ranges in the files of a stack, or on one command line, expand to. More would not fit into a request. */
  expandedPorts: 50_000,
  /** Files and folders of one `stack watch`. */
  watchedFiles: 100_000,
  /** Rules of `stack watch` per service. */
  watchRules: 100,
  /** Characters in the patterns of one `ignore` or `include` of a watch rule. */
  watchPatternCharacters: 16 * KIB,
  /** The files of one sync, which swarmctl holds in memory. */
  syncBytes: 256 * MIB,
  users: 1_000,
  /** Stacks that can be granted to one user, or to one service with a role. */
  grantedStacks: 200,
  stackNameCharacters: 255,
  containerNameCharacters: 255,
  contextAddresses: 16,
  /** Distinct hosts in the addresses of all contexts. The managers' certificates list each host. */
  contextHosts: 100,
  /** One answer of a registry to swarmctl. Registries accept no larger manifest. */
  registryAnswerBytes: 4 * MIB,
  /** Total time for all requests of swarmctl to a registry for one image. */
  registrySeconds: 20,
  /** Open requests of one non-admin user at one manager. A dashboard opens a stream or two for each container. */
  userRequests: 2_000,
  /**
   * Connections of one non-admin user. This is twice `userRequests`, so that a user over that limit can still connect and get the refusal.
   */
  userConnections: 4_000,
  channels: 20,
  channelAddressCharacters: 2_000,
  /** Open problems per notification channel. They are stored in one transaction. */
  channelAlerts: 1_000,
  muteDays: 30,
  /** Services in one node's usage history. Services that still run on the node are kept even beyond this limit. */
  usageServices: 500,
  /** One node's usage report. A row with one day's time series has 13 KiB. */
  usageReportBytes: 32 * MIB,
  /** Direct connections of one node to others. Further transfers pass through the leader. */
  linksPerNode: 128,
  /** Open connections of one `swarmctl port-forward`. Each takes one of the 128 streams that a node serves. */
  forwardedConnections: 64,
  /** Open WebSockets of one `swarmctl ui` process. Each browser tab opens a few. */
  pageStreams: 200,
  /** Concurrent actions of `swarmctl ui`; also the limit for plans that wait to be deployed, and for failures that wait to be dismissed. */
  pageActions: 16,
  /** One message from the web UI's page. It must have room for a Compose file of `textFileBytes`, encoded as JSON. */
  pageMessageBytes: 9 * MIB,
} as const
