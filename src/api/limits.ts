// Limits for the inputs of swarmd and swarmctl. Each lies far above real use, and is checked before the work that it bounds.
// docs/reference/limits.md states them.

const KIB = 1024
const MIB = 1024 * KIB

export const LIMITS = {
  /** About three times the largest valid body: a config of 1000 KiB, which base64 makes a third larger. */
  requestBytes: 4 * MIB,
  requestValues: 500_000,
  requestCollections: 100_000,
  numberDigits: 100,
  /** Levels of JSON, of YAML, of `${A:-${B}}` and of `extends`. */
  nesting: 100,
  /**
   * A transaction has at most 1 MiB. An update writes the old and the new spec in one transaction, and a restart writes
   * two tasks with the spec. So a spec may have a little less than half of that size.
   */
  specBytes: 480 * KIB,
  labels: 10_000,
  /** Of one object other than a service, whose spec has a limit of its own. */
  labelBytes: 480 * KIB,
  /** A service that was updated holds each port four times, and must still fit into a transaction. */
  servicePorts: 3_800,
  /** What all templates of a service may read and write together. Linux starts no program with a larger environment. */
  serviceTemplateCharacters: 4 * MIB,
  /** One variable with its name, or one argument: 32 pages of 4 KiB, less the closing zero. */
  argumentBytes: 128 * KIB - 1,
  networkSubnets: 256,
  /** All objects, as JSON. A backup takes 512 MiB; the rest is for what the managers write by themselves. */
  storeBytes: 448 * MIB,
  /** All secrets and configs, as JSON. A client holds the list of configs in one string. */
  storedPayloadBytes: 256 * MIB,
  /** That one node reports. */
  failingRoutes: 100,
  /** The images that one node is told to fetch for updates. Further ones follow as updates end. */
  nextImages: 100,
  /** Of each kind: services, networks, secrets and configs. */
  stackObjects: 10_000,
  /** A release names all its services in one transaction. */
  releaseServices: 2_000,
  /** Networks, secrets and configs that one deployment may remove. The next one removes further ones. */
  cleanedObjects: 500,
  /** Digests in a worker's `hello`: one for each of its networks. It gets the sections of further ones again. */
  resumedSections: 10_000,
  /** Of one kind of hook, in one service. */
  hookSteps: 20,
  /** Of a failed health check, in its task's status. */
  checkOutputCharacters: 500,
  /** The lowest TCP ports on which a task listens, in its status. */
  listeningPorts: 32,
  releaseMessageCharacters: 500,
  /** A registry login in a release: as much as fits into the headers of a request. */
  loginCharacters: 16 * KIB,
  /** Of each kind, for one stack: networks, hosts, ports and folders. */
  stackExceptions: 200,
  /** One platform of an image of `--build`, unpacked. */
  builtImageBytes: 20 * 1024 * MIB,
  /** Engines take no more. */
  imageLayers: 127,
  /** A tag has room for this many fingerprints. */
  buildPlatforms: 4,
  scheduleCharacters: 500,
  /** Entries in the history of one job. */
  jobRuns: 20,
  jobRunsWithLogs: 3,
  /** A pattern of `--grep`, and its steps with all repetitions written out. They bound the work for each character of a log. */
  grepCharacters: 500,
  grepSteps: 200,
  /** The lines that `--grep` with `--tail` holds of one task. */
  grepTailBytes: 16 * MIB,
  textFileBytes: 4 * MIB,
  planFileBytes: 256 * MIB,
  fileValues: 200_000,
  stackFiles: 200,
  stackValues: 500_000,
  stackTextBytes: 16 * MIB,
  /** The contents of all secrets, or of all configs, of a stack. */
  stackPayloadBytes: 128 * MIB,
  /** Ports that ranges in the files of a stack, or on one command line, expand to. More would not fit into a request. */
  expandedPorts: 50_000,
  /** Files and folders of one `stack watch`. */
  watchedFiles: 100_000,
  /** Of one service. */
  watchRules: 100,
  /** Of one `ignore` or `include`. */
  watchPatternCharacters: 16 * KIB,
  /** The files of one sync, which swarmctl holds in memory. */
  syncBytes: 256 * MIB,
  users: 1_000,
  /** Of one user, or of one service with a role. */
  grantedStacks: 200,
  stackNameCharacters: 255,
  contextAddresses: 16,
  /** Different hosts in the addresses of all contexts. Each one is named in the managers' certificates. */
  contextHosts: 100,
  /** One answer of a registry to swarmctl. Registries accept no larger manifest. */
  registryAnswerBytes: 4 * MIB,
  /** All requests of swarmctl to a registry for one image. */
  registrySeconds: 20,
  /** Open requests of one user who is no admin, at one manager. A dashboard has a stream or two for each container. */
  userRequests: 2_000,
  /** Twice his requests, so that he still gets their refusal. */
  userConnections: 4_000,
  channels: 20,
  channelAddressCharacters: 2_000,
  /** Open problems of one channel. They are stored in one transaction. */
  channelAlerts: 1_000,
  muteDays: 30,
  /** Services in the history of usage of one node. Those that still run there are kept beyond it. */
  usageServices: 500,
  /** One node's answer about usage. A row with the series of a day has 13 KiB. */
  usageReportBytes: 32 * MIB,
  /** Direct connections of one node to others. Further transfers pass through the leader. */
  linksPerNode: 128,
  /** Open WebSockets of one `swarmctl ui`. A tab has a few. */
  pageStreams: 200,
  /** Actions that run at one time; also the plans that wait for their deployment. */
  pageActions: 16,
  /** Room for a Compose file of `textFileBytes`, as JSON. */
  pageMessageBytes: 9 * MIB,
} as const
