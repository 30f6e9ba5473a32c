// The times that decide whether a node, a session or a task counts as alive. `timesAt` has those that follow from the cluster's heartbeat
// period. `TIMES` has those that no period may change, because a network, an election or a restart sets them, or because they apply
// before a node knows the period. test/api/times.test.ts says which must be shorter than which, and why.

export const TIMES = {
  // Heartbeats

  defaultPeriodMs: 5_000,
  /** the longest pause between heartbeats, unless the leader sets a pace */
  longestBeatMs: 1_000,
  /** the pause that the leader sets: fixed in a small cluster, and for each thousand workers in a larger one */
  paceMs: { small: 2_000, perThousand: 2_500 },
  /** With a shorter period the leader sets no pace, because a late heartbeat would have too little margin. */
  leastPacedPeriodMs: 5_000,
  /** the time between the leader's checks for nodes whose deadline has passed: `most`, and down to `least` if a deadline is near */
  sweepMs: { least: 100, most: 500 },

  // Connections

  /** for each hop of a connection to a manager */
  dialMs: 2_000,
  /** for a connection to a busy manager, which a worker would otherwise give up before it is accepted */
  busyDialMs: 8_000,
  /** for a relay's connection to the other manager */
  relayDialMs: 1_500,
  /** A manager that knows no leader keeps a connecting worker waiting this long for the end of the election. */
  electionMs: 1_000,
  /** The leader waits this long for `hello`. */
  helloMs: 5_000,
  /** A worker waits at least this long for `welcome`. */
  welcomeMs: 3_000,
  /** the pauses between a worker's attempts to get a session, in a small cluster */
  redialMs: { first: 50, max: 3_000 },
  /** the longest pauses before a worker's attempts to get a standby connection, in a small cluster */
  standbyRedialMs: { first: 1_000, max: 30_000 },
  /** Most workers find a new leader within this time. */
  backAfterElectionMs: 3_000,
  /** When a silence heals, its nodes return within this time of each other, and report on their containers. */
  backAfterSilenceMs: 5_000,
  /** Nodes that go down within this time of each other count as lost by the same cut. */
  oneCutMs: 60_000,
  /** A job waits this long for a node that is down, before its task runs again elsewhere or its run fails. */
  silentJobMs: 60_000,
  /** A worker restarts no task itself until it has had no session for this long, so that an election changes nothing. */
  restartAloneMs: 5_000,
  /** The same for the tasks that a boot has ended. It is longer, because after a power cut the managers boot too. */
  resumeAloneMs: 15_000,

  // Planned stops (witness.ts)

  /** After a planned stop of swarmd, its node counts as up for at most this time. */
  plannedStopMs: 60_000,
  /** swarmd-net tries another manager if one has not answered for this long. */
  witnessAnswerMs: 3_000,
  /** How long swarmd-net may be silent while the engine is down too. After that, the machine was probably powered off. */
  witnessWithoutEngineMs: 2_000,
  /** If swarmd-net's connection closes within this time of a report, its machine closed it, and so is still running. */
  witnessClosedMs: 2_000,

  // Fenced tasks, which stop when their node has no contact with a leader

  /** A fenced task runs for at least this long without a leader, so that it survives a normal election. */
  leastAloneMs: 10_000,
  /** the longest pause between the heartbeats of its node, because its time counts from the last answered one */
  fencedPaceMs: 2_500,
  /** A worker that has started, or whose machine was suspended, has this long to reach a leader. */
  unsureMs: 5_000,
  /** A worker checks its contact this often, because one long timer would miss the time for which the machine was suspended. */
  contactPollMs: 1_000,
  /** The engine gets this long to kill the container after its grace period. */
  killMs: 2_000,

  // Large clusters

  /** After an election, each node that connects extends the deadline of the missing ones by this time for each node of the cluster. */
  arrivalMsPerNode: 100,
  /** The limit on nodes that go down applies to this span of time. */
  lossWindowMs: 60_000,
  /** Silent nodes beyond that limit keep their tasks for this long. */
  sparedMs: 120_000,

  // The engine

  /** An engine that is unreachable for this long is not merely restarting. */
  engineOutageMs: 15_000,
  /** A worker that starts waits this long for its engine before it connects without it. */
  engineFirstAnswerMs: 5_000,

  // Probes between nodes

  /** the time between two rounds; it equals the period of swarmd-net's other timers, so that a round causes no extra wake-up */
  probeRoundMs: 2_000,
  /** the time between two steps while probes or notices are pending; a later answer is credited to the next probe */
  probeStepMs: 500,
  /** A broken path is reported to the leader only after this time. */
  brokenPathMs: 15_000,
  /** A path is `long-silent` this long after it became `silent`, so about 20 s after its last answer. */
  longSilenceMs: 15_000,
} as const

export interface PeriodTimes {
  /** the pause between heartbeats, unless the leader sets a pace, and while they get no answer */
  readonly beatMs: number
  /** the longest pause that the leader may set */
  readonly longestPaceMs: number
  /** A worker whose heartbeat has had no answer for this long looks for another way to the leader. */
  readonly overdueMs: number
  /** After this much silence the leader counts the node as down, and the worker gives up its session. */
  readonly downMs: number
  /** After a stall of this length, the leader waits for the nodes as after an election. */
  readonly stallMs: number
  /** The leader waits this long for a node whose connection has closed, or that it has not seen since its election. */
  readonly returnMs: number
  /** The pauses between a worker's attempts grow with the cluster up to this time. */
  readonly longestRedialMs: number
  /** A worker's wait for the leader's answer grows with the cluster up to this time. */
  readonly longestAnswerMs: number
  /** The leader waits this long for two workers with one identity to answer. That delays the session of a node with a new address. */
  readonly rollCallMs: number
  /** How long swarmd-net may be silent during a planned stop. This is short, because such silence probably means a power-off. */
  readonly witnessSilenceMs: number
}

export function timesAt(periodMs: number): PeriodTimes {
  const returnMs = Math.max(10_000, periodMs)
  return {
    beatMs: Math.min(TIMES.longestBeatMs, periodMs / 5),
    longestPaceMs: periodMs / 2,
    overdueMs: Math.min(2_000, periodMs / 5),
    downMs: periodMs,
    stallMs: periodMs / 2,
    returnMs,
    longestRedialMs: 0.4 * returnMs,
    longestAnswerMs: 0.8 * returnMs,
    rollCallMs: Math.min(1_500, periodMs / 2),
    witnessSilenceMs: 0.6 * periodMs,
  }
}

/**
 * How much longer the pause `paceMs` between heartbeats is than the worker's own. Neither side counts this time as silence, so a slower
 * pace does not shorten the network outage that a node survives.
 */
export function restMs(paceMs: number): number {
  return Math.max(0, paceMs - TIMES.longestBeatMs)
}
