// What the cluster promises in every case, by the order of harms. A check reads only the scene, and says how its promise is broken.
// limits.ts lists the cases for which the manual withdraws a promise.

import { has, isBad, MAX_ATTEMPTS } from './case.ts'
import {
  allows,
  answering,
  awaitedJobs,
  awaitsCheck,
  beside,
  type Container,
  containerTitle,
  dueReplicas,
  earlier,
  fillsNode,
  isAlone,
  isFinishing,
  isMigrating,
  isUpdating,
  places,
  running,
  type Scene,
  type Service,
  serving,
  sharesUploads,
  wantedReplicas,
} from './scene.ts'

type Breach = string | false | undefined

/** A check of a moment is silent for `marginMs` after the leader's last surprise. */
export type Check = {
  readonly marginMs: number
} /** The leader has started a container, a node has started it again, or it is about to get the cluster's stop signal. */ & (
  | { readonly at: 'start' | 'restart' | 'stop'; readonly breach: (one: Container, scene: Scene) => Breach }
  /** A command has exited with 0 or an update has completed; an update has paused or rolls back by itself. */
  | { readonly at: 'success' | 'failure'; readonly breach: (service: Service, scene: Scene) => Breach }
  /** This one fails when it has given the same text for `marginMs`, with no step of the case in between. */
  | { readonly at: 'all times'; readonly breach: (service: Service, scene: Scene) => Breach }
)

const REPORT_MS = 1_000
/** A node that has lost its session gets the leader's orders within this time. */
export const NEWS_MS = 5_000
/** A node is down after this time, and all others have heard of it. */
const DETECTION_MS = 15_000
/** Detection or the longest restart delay, and then a slow start. */
const RECOVERY_MS = 30_000
/** A move of a volume that a fault has ended begins again after 30 s, and then a slow program stops and starts. */
const RETRY_MS = 45_000
/** An update waits a minute for a program to listen, or for a silent node. So does a job. */
const LONGEST_WAIT_MS = 90_000
/** A drain stops its tasks anyway after this time. */
const DEADLINE_MS = 300_000
const RESTART_DELAY_MS = 5_000

const DATA = {
  /** A replica starts with all that it has written to its volume. */
  'volume-follows': {
    at: 'start',
    marginMs: 0,
    breach: ({ missingWrites }) => missingWrites > 0 && `starts without ${missingWrites} writes`,
  },

  /** A replica starts on the node of its bind-mounted folder. Only if that node has been away may it borrow a sibling's. */
  'folder-stays': {
    at: 'start',
    marginMs: 0,
    breach: (one) => {
      const { service, machine, place } = one
      const [first] = earlier(one)
      const isOfSibling = service.containers.some((other) => other.place !== place && other.machine === machine)
      const mayBorrow = isOfSibling && (first?.machine.wasAway || fillsNode(service))
      return (
        has(service, 'bind') &&
        first &&
        first.machine !== machine &&
        !mayBorrow &&
        `leaves the folder of ${containerTitle(first)}`
      )
    },
  },

  /** With stop-first, a container starts only when the one before it has ended, or has no volume and was cut off, scaled away or overtaken. */
  'one-writer': {
    at: 'start',
    marginMs: 0,
    breach: (one) => {
      const other = beside(one).find(
        (old) => has(one.service, 'volume') || !(old.wasCutOff || old.askedBy.has('scale') || old.isOvertaken),
      )
      return one.service.shape.order === 'stop-first' && other && `starts beside ${containerTitle(other)}`
    },
  },

  /** A service that was scaled to 0 may live on under another name, so no other one starts on its volume until it has ended. */
  'last-writer-ends-first': {
    at: 'start',
    marginMs: 0,
    breach: ({ service, wasCutOff }, { services, nowMs, stepMs }) => {
      const emptied = services.filter((other) => sharesUploads(service, other) && other.replicas === 0)
      const last = emptied.flatMap(running).find(isFinishing)
      return last && !wasCutOff && nowMs - stepMs > REPORT_MS && `starts beside ${containerTitle(last)}`
    },
  },

  /** A node without a leader does not undo `docker stop`, so that a rescue container can have the data. */
  'stop-lasts': {
    at: 'restart',
    marginMs: 0,
    breach: ({ endedBy }) => endedBy === 'operator' && 'starts again after `docker stop`',
  },

  /** As in Docker Swarm, a successor with some seconds of writes in memory gives way to no older container, unless it is cut off too. */
  'memory-stays': {
    at: 'stop',
    marginMs: 0,
    breach: (one) => {
      const older = !one.wasCutOff && earlier(one).find(({ answers }) => answers)
      return one.writtenForMs > NEWS_MS && !isAsked(one) && older && `loses its writes to ${containerTitle(older)}`
    },
  },

  /** A node's old and new connections to a single replica reach the same container. */
  'one-copy': {
    at: 'all times',
    marginMs: DETECTION_MS,
    breach: ({ replicas, clients }) => {
      const split = clients.find(
        ({ machine, held, targets }) => machine.isConnected && held && targets.some((one) => one !== held),
      )
      return replicas === 1 && split && `has clients at ${split.machine.name} that write to two copies`
    },
  },

  /** Each task of a job does its work once. */
  'job-runs-once': {
    at: 'start',
    marginMs: 0,
    breach: (one) => {
      const first = earlier(one).find(
        ({ image, endedBy }) => image === one.image && (!endedBy || endedBy === 'success'),
      )
      return one.program === 'job' && first && `repeats the work of ${containerTitle(first)}`
    },
  },
} as const satisfies Record<string, Check>

const REPORTS = {
  /** After exit code 0 or `completed`, every replica that has a node has answered with the new version, or has done its job. */
  'success-is-true': {
    at: 'success',
    marginMs: NEWS_MS,
    breach: (service, scene) => {
      const [done, due] = [donePlaces(service), dueReplicas(service, scene)]
      const old = serving(service).filter(({ image }) => image !== service.image).length
      return (done < due || old > 0) && `reports success with ${done} of ${due} new replicas, and ${old} old ones`
    },
  },

  /** An update pauses or rolls back, and an undisturbed command fails, only if the version has failed. So no migration is cut short. */
  'failure-is-true': {
    at: 'failure',
    marginMs: 0,
    breach: ({ image, program, containers }) =>
      program !== 'missing' &&
      !containers.some((one) => one.image === image && one.hasFailed) &&
      `gives up ${image}, which has not failed`,
  },

  /** An update ends, unless its program migrates, an old one finishes its job, or a command says what it waits for. One whose version cannot start ends anyway. */
  'update-ends': {
    at: 'all times',
    marginMs: LONGEST_WAIT_MS,
    breach: (service, scene) => {
      const failures = service.containers.filter(
        (one) => one.image === service.image && one.hasFailed && one.startMs > scene.stepMs,
      )
      const hasReason = service.namesWait || service.containers.some(awaitsCheck)
      const mayWait =
        isMigrating(service) || awaitedJobs(service, scene).length > 0 || (hasReason && failures.length <= MAX_ATTEMPTS)
      return isUpdating(service) && !mayWait && `is still updating, with ${list(serving(service))}`
    },
  },
} as const satisfies Record<string, Check>

const AVAILABILITY = {
  /** A lost replica that can run answers again, also during a fault, in a paused update, and while another container finishes its job. */
  'replica-returns': {
    at: 'all times',
    marginMs: RECOVERY_MS,
    breach: (service, scene) => {
      const due = ableReplicas(service, scene) - heldReplicas(service, scene)
      return (
        serving(service).length + service.containers.filter(awaitsCheck).length < due &&
        `could have ${due} replicas, but has ${list(serving(service))}`
      )
    },
  },

  /** A node without a leader starts a crashed replica again, if its restart policy has no limit. */
  'node-restarts-alone': {
    at: 'all times',
    marginMs: RECOVERY_MS,
    breach: (service) => {
      const down = service.containers.find(({ isDownAlone }) => isDownAlone)
      return down && !has(service, 'restart limit') && `leaves ${containerTitle(down)} down`
    },
  },

  /** A job completes each task that has a node. */
  'job-completes': {
    at: 'all times',
    marginMs: LONGEST_WAIT_MS,
    breach: (service, scene) =>
      service.program === 'job' &&
      donePlaces(service) < dueReplicas(service, scene) &&
      `has done only ${donePlaces(service)} tasks`,
  },

  /** While a replica answers, no node keeps sending new connections to nowhere or to a dead container. */
  'clients-are-served': {
    at: 'all times',
    marginMs: DETECTION_MS,
    breach: (service) => {
      const refused = service.clients.find(
        ({ machine, targets }) =>
          machine.isConnected && (targets.length === 0 || targets.some((one) => !one.answers && !awaitsCheck(one))),
      )
      return (
        serving(service).length > 0 && refused && `sends clients at ${refused.machine.name} to ${list(refused.targets)}`
      )
    },
  },

  /** A program gets no traffic before it listens, while another replica has answered all along. */
  'traffic-waits': {
    at: 'all times',
    marginMs: REPORT_MS,
    breach: (service) => {
      const models = serving(service).filter(({ wasCutOff }) => !wasCutOff)
      const isEarly = (one: Container): boolean =>
        !one.hasAnswered &&
        !one.wasCutOff &&
        models.some(({ startMs, answersSinceMs = 0 }) =>
          awaitsCheck(one) ? answersSinceMs + REPORT_MS < one.startMs : startMs + DETECTION_MS < one.startMs,
        )
      const early = service.clients.flatMap(({ targets }) => targets).find(isEarly)
      return early && `sends clients to ${containerTitle(early)}, which does not listen yet`
    },
  },

  /** Clients that would reach no replica do not wait for the engine's health check. */
  'early-check-brings-traffic': {
    at: 'all times',
    marginMs: DETECTION_MS,
    breach: ({ containers, clients }) => {
      const passed = containers.find((one) => awaitsCheck(one) && !one.wasCutOff)
      const isRefused = clients.some(({ machine, targets }) => machine.isConnected && targets.length === 0)
      return passed && isRefused && `sends no clients to ${containerTitle(passed)}`
    },
  },

  /** No node sends new connections to a container that gets its stop signal. */
  'traffic-leaves-first': {
    at: 'stop',
    marginMs: NEWS_MS,
    breach: (one) =>
      one.service.clients.some(({ machine, targets }) => machine.isConnected && targets.includes(one)) &&
      'stops while it gets traffic',
  },

  /** A bad version takes no more working replicas than the update's parallelism. */
  'bad-version-takes-few': {
    at: 'start',
    marginMs: 0,
    breach: ({ service, image, program }) => {
      const hasWorked = (last: Container | undefined): boolean => last?.hasAnswered === true && !last.hasFailed
      const taken = service.containers.filter(
        (one) => one.image === image && !isAsked(one) && hasWorked(earlier(one).at(-1)) && isAlone(one),
      )
      return isBad(program) && placeCount(taken) > service.shape.parallelism && `is one too many of ${list(taken)}`
    },
  },

  /**
   * Until a drain's deadline, updates, drains and moves together empty as many places at a time as the parallelism allows. With start-first
   * they empty none, unless the replica is a pod or moves with its data.
   */
  'stops-take-turns': {
    at: 'stop',
    marginMs: NEWS_MS,
    breach: (one, scene) => {
      const { service, askedMs = scene.nowMs } = one
      if (!emptiesPlace(one) || scene.nowMs - askedMs >= DEADLINE_MS) return false
      const emptied = 1 + places(service).filter(isBeingReplaced).length
      const missed = Math.min(emptied, dueReplicas(service, scene) - (serving(service).length - 1))
      const overlaps =
        service.shape.order === 'start-first' &&
        !has(service, 'pod') &&
        (isOnlyUpdated(one) || !has(service, 'volume', 'bind'))
      return missed > (overlaps ? 0 : service.shape.parallelism) && `stops, so that ${missed} replicas are missing`
    },
  },

  /** An update stops no replica while as many as its parallelism have their volumes on silent nodes. It may be needed for a quorum. */
  'member-holds-update': {
    at: 'stop',
    marginMs: NEWS_MS,
    breach: (one) => {
      const { homes, replicas, shape, updateState } = one.service
      const away = [...homes.values()].filter((nodes) => nodes.every(({ isConnected }) => !isConnected)).length
      const isUpdated = updateState === 'updating' && isOnlyUpdated(one)
      return (
        isUpdated &&
        emptiesPlace(one) &&
        has(one.service, 'volume') &&
        homes.size === replicas &&
        away >= shape.parallelism &&
        `stops while ${away} members are away`
      )
    },
  },

  /** Updates, drains and scales take effect without a pause, while the version works and all replicas have nodes and room. */
  'commands-take-effect': {
    at: 'all times',
    marginMs: RETRY_MS,
    breach: (service, scene) => {
      if (awaitedJobs(service, scene).length > 0) return false
      const all = running(service).filter((one) => !isFinishing(one))
      const isDone =
        all.length <= wantedReplicas(service, scene) &&
        all.every(({ image, machine }) => image === service.image && allows(machine, service))
      const hasNodes =
        scene.machines.every(({ isConnected }) => isConnected) &&
        dueReplicas(service, scene) >= (service.owner ? 1 : service.homes.size)
      const hasRoom = service.shape.order === 'stop-first' || !fillsNode(service)
      const works =
        !isInDoubt(service) && !all.some(awaitsCheck) && ableReplicas(service, scene) === dueReplicas(service, scene)
      return !isDone && works && hasNodes && hasRoom && `stands still with ${list(all)}`
    },
  },

  /** A replica leaves a node that the user has ruled out, even if it can run nowhere else. */
  'drain-ends': {
    at: 'all times',
    marginMs: DEADLINE_MS + LONGEST_WAIT_MS,
    breach: (service) =>
      serving(service).some(({ machine }) => !allows(machine, service)) && `still runs ${list(serving(service))}`,
  },

  /** No two replicas share a node while another node, which was always there, has never had one. A scale, a move or a borrowed folder may choose otherwise. */
  'replicas-spread': {
    at: 'all times',
    marginMs: RECOVERY_MS,
    breach: (service, { machines, steps }) => {
      const all = serving(service)
      const mayBorrow = has(service, 'bind') && machines.some(({ wasAway }) => wasAway)
      const isChosen = service.owner || mayBorrow || steps.has('scale') || steps.has('move')
      const free = machines.find((one) => !one.wasAway && !service.containers.some(({ machine }) => machine === one))
      const isShared = all.length === service.replicas && new Set(all.map(({ machine }) => machine)).size < all.length
      return isShared && !isChosen && free && `leaves ${free.name} free, with ${list(all)}`
    },
  },

  /** A container starts only in its pod or on a node that the user allows, and where no other replica answers with its host port or reservation. */
  'starts-where-it-fits': {
    at: 'start',
    marginMs: NEWS_MS,
    breach: (one, { nowMs, stepMs }) => {
      const { service, machine } = one
      const isFull =
        has(service, 'host port', 'reservation') && answering(service).some((other) => other.machine === machine)
      return (isFull || (!service.owner && !allows(machine, service) && nowMs - stepMs > NEWS_MS)) && 'does not fit'
    },
  },
} as const satisfies Record<string, Check>

const RESTARTS = {
  /** A container stops only if a command asks for that, if a cut has left two in its place, or if it borrows a folder while its own is back. Of several plain replicas, the first stays. */
  'no-needless-stop': {
    at: 'stop',
    marginMs: 0,
    breach: (one) => {
      const isPlain = one.service.replicas !== 1 && !has(one.service, 'volume', 'bind', 'pod')
      const mayGiveWay =
        one.hasRival && !(isPlain && !earlier(one).some(({ hasRival }) => hasRival) && one.hasServed && !one.hasFailed)
      const home = earlier(one)[0]?.machine
      const mayReturn = has(one.service, 'bind') && home !== undefined && home !== one.machine && home.isConnected
      return one.answers && !isAsked(one) && !mayGiveWay && !mayReturn && 'is stopped without a reason'
    },
  },

  /** The leader restarts a crashed program only after the restart delay, and only as often as its limit allows. */
  'restart-policy-holds': {
    at: 'start',
    marginMs: NEWS_MS,
    breach: (one, { nowMs, stepMs }) => {
      const crashed = earlier(one).filter(
        (old) =>
          old.image === one.image && old.endedBy === 'crash' && old.startMs > stepMs && !old.wasCutOff && !isAsked(old),
      )
      if (has(one.service, 'restart limit') && crashed.length > MAX_ATTEMPTS) return 'exceeds its restart limit'
      return (
        nowMs - (crashed.at(-1)?.endMs ?? -Infinity) < RESTART_DELAY_MS && 'starts before the restart delay is over'
      )
    },
  },
} as const satisfies Record<string, Check>

export const CHECKS = { ...DATA, ...REPORTS, ...AVAILABILITY, ...RESTARTS } as const
export type CheckName = keyof typeof CHECKS

function isInDoubt(service: Service): boolean {
  return isBad(service.program) || isMigrating(service) || service.updateState.endsWith('paused')
}

/** How many replicas have a node that no successor fills, a version that works, their database, and restart attempts left. */
function ableReplicas(service: Service, scene: Scene): number {
  if (service.program === 'job' || (has(service, 'database') && serving(scene.services[0]!).length === 0)) return 0
  const isDoubtful = isInDoubt(service)
  const works = (all: readonly Container[]): boolean =>
    all.some((one) => serving(service).includes(one)) ||
    (all.at(-1)!.hasAnswered && !service.failedPulls.has(all[0]!.place))
  const isSpent = (all: readonly Container[]): boolean =>
    has(service, 'restart limit') && all.filter(({ hasFailed }) => hasFailed).length > MAX_ATTEMPTS
  const all = places(service)
  const untried = Math.max(0, wantedReplicas(service, scene) - all.length)
  const unable = all.filter((one) => isSpent(one) || (isDoubtful && !works(one))).length + (isDoubtful ? untried : 0)
  const heard = fillsNode(service) ? running(service).filter(({ machine }) => machine.isConnected) : []
  return dueReplicas(service, scene) - unable - (heard.length - placeCount(heard))
}

/** How many replicas may wait for the end of a job. On a shared volume, one job may hold them all. */
function heldReplicas(service: Service, scene: Scene): number {
  const jobs = awaitedJobs(service, scene)
  return jobs.length > 0 && has(service, 'uploads', 'pod') ? Infinity : jobs.length
}

function donePlaces({ containers, image }: Service): number {
  return placeCount(containers.filter((one) => one.image === image && (one.hasAnswered || one.endedBy === 'success')))
}

/** A joiner's turn is that of its pod. */
function emptiesPlace(one: Container): boolean {
  return one.hasServed && one.answers && !one.askedBy.has('pod') && isAlone(one)
}

/** Whether the cluster has stopped the place's last working container, and the successor has neither answered nor failed. */
function isBeingReplaced(all: readonly Container[]): boolean {
  const last = all.findLast(({ hasAnswered, hasFailed }) => hasAnswered || hasFailed)
  const isOver = all.some(({ answers, service, place }) => answers || service.failedPulls.has(place))
  return last?.endedBy === 'cluster' && last.hasServed && !isOver
}

function isAsked({ askedBy }: Container): boolean {
  return askedBy.size > 0
}

function isOnlyUpdated({ askedBy }: Container): boolean {
  return askedBy.size === 1 && askedBy.has('update')
}

function placeCount(containers: readonly Container[]): number {
  return new Set(containers.map(({ place }) => place)).size
}

function list(containers: readonly Container[]): string {
  return containers.map(containerTitle).join(', ') || 'none'
}
