// The parameters of a simulated cluster, derived from a seed: its size, the kinds and rates of faults, and the actions of users. Whole
// kinds of faults are left out at random, so that one kind does not always hide another.

import type { SeededRandom } from '../../../src/lib/random.ts'

export interface ClusterProfile {
  /** services get hooks */
  readonly hasHooks?: true
  /** the cluster begins with the label `io.swarmctl.resume`, and power cuts leave it without a majority */
  readonly resumes?: true
  /** the storages of workers are damaged */
  readonly damagesWorkers?: true
  /** workers get a swarmd below the floor for a while, and the scenarios are those of the floor */
  readonly setsBack?: true
  /** engines tell of kills for memory and of the output of health checks */
  readonly hasCauses?: true
  /** A client checks what really serves. Programs listen late or die late, the registry fails, and nodes are drained while all is calm. */
  readonly hasClient?: true
  /** With a client, a run may begin with a scenario. These fields of a `Scenario` replace what the seed would choose for it. */
  readonly scenario?: Readonly<Record<string, unknown>>
  /** average time between the commands of a stack's pipelines; undefined means that there are none */
  readonly releaseEveryMs?: number
  /** the pipelines also move a service out of the cluster and back */
  readonly movesOut?: true
  /** average time between the commands about backups, and the faults of their store; undefined means that there are none */
  readonly backupEveryMs?: number
  /** in place of the operator, a user copies a stack with `--data-from` */
  readonly copiesStack?: true
  readonly managers: number
  readonly workers: number
  /** duration of the phases without and with faults */
  readonly calmMs: number
  readonly stormMs: number
  /** average time between such events; Infinity means never */
  readonly operationEveryMs: number
  /** requests of admins and restricted users */
  readonly rbacEveryMs: number
  readonly crashEveryMs: number
  readonly powerEveryMs: number
  readonly restartEveryMs: number
  readonly partitionEveryMs: number
  readonly disconnectEveryMs: number
  readonly engineEveryMs: number
  readonly containerEveryMs: number
  readonly transferEveryMs: number
  readonly dataPlaneEveryMs: number
  /** nearly full disks for a while, sometimes of all managers */
  readonly diskFullEveryMs: number
  /** one power cut for all machines */
  readonly blackoutEveryMs: number
  readonly shutdownEveryMs: number
  readonly stallEveryMs: number
  /** a volume outgrows its pause */
  readonly growthEveryMs: number
  /** the leader stands still once before the faults begin */
  readonly stallsLeader: boolean
  /** a worker restarts its swarmd, and then reboots, before the faults begin */
  readonly rebootsWorker: boolean
  /** the cable of the leader is cut before the faults begin, and then those of all workers */
  readonly cutsCables: boolean
  /** all machines begin as nodes of 0.9.0, and are upgraded one by one */
  readonly startsOld: boolean
  /** that upgrade pins the feature level, as `cluster upgrade` does; one by hand does not */
  readonly pinsLevel: boolean
  /** how often the cluster is restored from a backup or forced anew while faults last */
  readonly rewinds: number
  /** share of the operator's turns in which a machine that is in no cluster joins */
  readonly joinShare: number
  /** at the end all managers except one are lost, and that one starts a new cluster */
  readonly losesMajority: boolean
  /** workers that join later */
  readonly lateWorkers: number
  /** automatic rebalancing when a node joins, and the number of parallel moves */
  readonly rebalanceOnJoin: boolean
  readonly rebalanceAtOnce: number
  /** maximum duration of each fault */
  readonly downMs: number
  readonly partitionMs: number
  readonly engineDownMs: number
  /** probability that a message breaks its connection, and that a dial times out */
  readonly breakRate: number
  readonly dialTimeoutRate: number
  readonly latencyMs: number
  readonly syncMs: number
  readonly diskStallRate: number
  readonly diskStallMs: number
  /** maximum offset between the machines' clocks, and maximum difference of their speeds */
  readonly clockOffsetMs: number
  readonly clockDrift: number
  /** Wall clocks are set wrong by days or years. */
  readonly setsClocks?: boolean
  /** The tunnels have public addresses. `firewalled`: the first machine drops WireGuard's large packets until the faults begin. */
  readonly publicAddresses?: 'open' | 'firewalled'
  readonly snapshotInterval: number
  readonly keepEntries: number
  /** share of operations on nodes (drain, promote, remove …) */
  readonly nodeOperationShare: number
  /** share of the operations that concern data */
  readonly volumeOperationShare: number
  readonly maxServices: number
  readonly maxReplicas: number
  readonly taskHistory: number
  /** probability of an image that does not run, or not for long */
  readonly badImageRate: number
}

export function drawClusterProfile(random: SeededRandom): ClusterProfile {
  const sometimes = (share: number, draw: () => number, otherwise: number) =>
    random.float() < share ? draw() : otherwise
  const between = (low: number, high: number) => low + random.float() * (high - low)
  const every = (share: number, low: number, high: number) => sometimes(share, () => between(low, high), Infinity)
  return {
    managers: sometimes(0.3, () => 5, 3),
    workers: 3 + Math.floor(random.float() ** 2 * 8),
    calmMs: between(10_000, 40_000),
    stormMs: between(20_000, 80_000),
    operationEveryMs: between(300, 3_000),
    crashEveryMs: every(0.6, 4_000, 30_000),
    powerEveryMs: every(0.4, 10_000, 60_000),
    restartEveryMs: every(0.4, 8_000, 40_000),
    partitionEveryMs: every(0.6, 5_000, 40_000),
    disconnectEveryMs: every(0.5, 500, 8_000),
    engineEveryMs: every(0.4, 10_000, 60_000),
    containerEveryMs: every(0.5, 1_000, 10_000),
    transferEveryMs: every(0.4, 5_000, 30_000),
    downMs: between(200, 25_000),
    partitionMs: between(500, 30_000),
    engineDownMs: between(100, 10_000),
    breakRate: sometimes(0.5, () => random.float() ** 3 * 0.02, 0),
    dialTimeoutRate: sometimes(0.4, () => random.float() * 0.3, 0),
    latencyMs: sometimes(0.5, () => between(1, 60), 0.5),
    syncMs: sometimes(0.5, () => between(1, 40), 2),
    diskStallRate: sometimes(0.4, () => random.float() * 0.03, 0),
    diskStallMs: between(100, 3_000),
    clockOffsetMs: sometimes(0.4, () => between(0, 1_500), 0),
    clockDrift: sometimes(0.3, () => between(1, 1.02), 1),
    snapshotInterval: sometimes(0.7, () => 20 + random.below(400), 10_000),
    keepEntries: random.below(60),
    nodeOperationShare: sometimes(0.7, () => 0.1 + random.float() * 0.5, 0),
    maxServices: 2 + random.below(6),
    maxReplicas: 1 + random.below(12),
    taskHistory: random.below(6),
    badImageRate: sometimes(0.7, () => random.float() * 0.5, 0),
    dataPlaneEveryMs: every(0.4, 5_000, 30_000),
    lateWorkers: sometimes(0.6, () => 1 + random.below(2), 0),
    rebalanceOnJoin: random.float() < 0.5,
    rebalanceAtOnce: 1 + random.below(4),
    diskFullEveryMs: every(0.4, 4_000, 30_000),
    losesMajority: random.float() < 0.25,
    volumeOperationShare: sometimes(0.5, () => between(0.1, 0.6), 0),
    blackoutEveryMs: every(0.15, 40_000, 100_000),
    shutdownEveryMs: every(0.3, 10_000, 60_000),
    stallEveryMs: every(0.3, 10_000, 60_000),
    growthEveryMs: every(0.2, 20_000, 60_000),
    ...beforeFaults(random.float(), 0.1),
    startsOld: false,
    pinsLevel: false,
    rewinds: 0,
    joinShare: 1,
    rbacEveryMs: Infinity,
  }
}

/** A small cluster in which all commands concern data. Its faults are fewer and longer, so that nodes count as down and copies take over. */
export function drawDataProfile(random: SeededRandom): ClusterProfile {
  const between = (low: number, high: number) => low + random.float() * (high - low)
  const every = (share: number, low: number, high: number) => (random.float() < share ? between(low, high) : Infinity)
  const managers = random.float() < 0.2 ? 3 : 1
  return {
    ...drawClusterProfile(random),
    managers,
    workers: managers === 3 ? 1 : 2 + random.below(2),
    lateWorkers: 0,
    calmMs: between(8_000, 16_000),
    stormMs: between(40_000, 100_000),
    operationEveryMs: between(1_500, 6_000),
    volumeOperationShare: 1,
    nodeOperationShare: random.float() < 0.6 ? between(0.1, 0.4) : 0,
    maxServices: 1 + random.below(2),
    crashEveryMs: every(0.3, 20_000, 60_000),
    powerEveryMs: every(0.7, 15_000, 60_000),
    restartEveryMs: every(0.2, 20_000, 60_000),
    partitionEveryMs: every(0.4, 20_000, 60_000),
    disconnectEveryMs: every(0.3, 2_000, 15_000),
    engineEveryMs: every(0.2, 20_000, 60_000),
    containerEveryMs: every(0.3, 5_000, 20_000),
    diskFullEveryMs: every(0.15, 20_000, 60_000),
    dataPlaneEveryMs: Infinity,
    blackoutEveryMs: every(0.3, 40_000, 100_000),
    shutdownEveryMs: every(0.3, 20_000, 60_000),
    stallEveryMs: every(0.3, 20_000, 60_000),
    growthEveryMs: every(0.2, 20_000, 60_000),
    downMs: between(10_000, 60_000),
    partitionMs: between(10_000, 60_000),
    ...beforeFaults(random.float(), 0.15),
    ...upgradeOf(random.float()),
    rewinds: random.float() < 0.5 ? 1 + random.below(3) : 0,
    losesMajority: false,
    joinShare: 0.3,
  }
}

/** The same, with a second operator who backs up, restores and recovers. */
export function drawBackupProfile(random: SeededRandom): ClusterProfile {
  return {
    ...drawDataProfile(random),
    calmMs: 25_000,
    operationEveryMs: 3_000 + random.below(9_000),
    backupEveryMs: 1_000 + random.below(2_000),
  }
}

/** The machines of `data`, with a stack that is copied. Faults are shorter and more frequent, so that they strike fills and some succeed. */
export function drawCopyProfile(random: SeededRandom): ClusterProfile {
  const between = (low: number, high: number) => low + random.float() * (high - low)
  const managers = random.float() < 0.5 ? 3 : 1
  return {
    ...drawDataProfile(random),
    ...beforeFaults(0.5, 0),
    copiesStack: true,
    managers,
    workers: managers === 3 ? 1 : 3,
    calmMs: between(10_000, 30_000),
    operationEveryMs: between(1_500, 5_000),
    crashEveryMs: random.float() < 0.6 ? between(8_000, 40_000) : Infinity,
    diskFullEveryMs: random.float() < 0.4 ? between(8_000, 30_000) : Infinity,
    downMs: between(1_000, 40_000),
    partitionMs: between(1_000, 40_000),
    startsOld: false,
    rewinds: 0,
  }
}

/** A cluster of either sort whose nodes resume their tasks. Its faults last long enough for that. */
export function drawResumeProfile(random: SeededRandom): ClusterProfile {
  const profile = random.float() < 0.5 ? drawDataProfile(random) : drawClusterProfile(random)
  const stormMs = 60_000 + random.below(60_000)
  return { ...profile, workers: Math.min(profile.workers, 4), resumes: true, stormMs, startsOld: false }
}

/** A small cluster with data and a client, whose workers are set back below the floor. */
export function drawFloorProfile(random: SeededRandom): ClusterProfile {
  const managers = random.float() < 0.5 ? 3 : 1
  return { ...drawDataProfile(random), managers, workers: 2, hasClient: true, setsBack: true }
}

/** Three managers with frequent elections, whose operator of data also upgrades, backs up and restores them, while people deploy. */
export function drawRbacProfile(random: SeededRandom): ClusterProfile {
  const between = (low: number, high: number) => low + random.float() * (high - low)
  return {
    ...drawDataProfile(random),
    managers: 3,
    workers: 1,
    maxServices: 1,
    stormMs: between(30_000, 60_000),
    operationEveryMs: between(1_000, 2_500),
    rbacEveryMs: between(80, 250),
    nodeOperationShare: 0,
    transferEveryMs: between(3_000, 15_000),
    crashEveryMs: between(5_000, 20_000),
    partitionEveryMs: between(8_000, 30_000),
    downMs: between(500, 8_000),
    partitionMs: between(2_000, 10_000),
    startsOld: random.float() < 0.4,
    stallsLeader: false,
    rebootsWorker: false,
    cutsCables: false,
    latencyMs: between(5, 60),
  }
}

/** The same machines and faults, while pipelines deploy a stack. */
export function drawReleaseProfile(random: SeededRandom): ClusterProfile {
  return {
    ...drawRbacProfile(random),
    calmMs: 30_000,
    stormMs: 40_000 + random.below(60_000),
    operationEveryMs: 8_000,
    rbacEveryMs: Infinity,
    hasClient: true,
    releaseEveryMs: 2_000 + random.below(10_000),
    startsOld: false,
  }
}

function upgradeOf(drawn: number): Pick<ClusterProfile, 'startsOld' | 'pinsLevel'> {
  return { startsOld: drawn < 0.15, pinsLevel: drawn > 0.06 }
}

function beforeFaults(
  drawn: number,
  share: number,
): Pick<ClusterProfile, 'stallsLeader' | 'rebootsWorker' | 'cutsCables'> {
  return { stallsLeader: drawn < share, rebootsWorker: drawn > 0.95, cutsCables: drawn > 0.8 && drawn <= 0.95 }
}
