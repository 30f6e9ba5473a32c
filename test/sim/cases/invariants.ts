// What must hold in every case. Each invariant reads only the scene, and returns how it is broken.

import {
  allows,
  type Container,
  has,
  hasFailed,
  latest,
  leastOf,
  type Machine,
  nameOf,
  room,
  running,
  type Scene,
  type Service,
  serves,
} from './scene.ts'

export interface Breach {
  readonly text: string
  /** the containers that it is about, the judged one first */
  readonly containers: readonly Container[]
}

export type Invariant =
  | { readonly at: 'start' | 'stop' | 'refusal'; readonly check: (one: Container, scene: Scene) => Breach | undefined }
  /** checked when the faults are over, and the cluster has had its time */
  | { readonly at: 'end'; readonly check: (service: Service, scene: Scene) => Breach | undefined }

/** The leader has heard of an event after this time. */
const NEWS_MS = 1_000
/** The leader has noticed a silence after this time. */
const DETECTION_MS = 7_000
/** A decision may be this old when a node acts on it. */
const LAG_MS = 15_000
/** A drain stops its tasks anyway when it has made no progress for this long, and a replica leaves the bind data of a silent node. */
const PATIENCE_MS = 300_000
/** A worker has noticed that it has no leader, and has restarted a slow program, after this time. */
const RESTART_MS = 20_000

export const INVARIANTS = {
  /** A container that answers stops only because the user has asked for something, or because another one has its place. */
  'no-needless-stop': {
    at: 'stop',
    check: (one, scene) => {
      if (!one.answers || one.reasons.size > 0 || siblings(one).some(({ answers }) => answers)) return undefined
      // Another node's silence delays the signal, so the container that had its place may have crashed since the order.
      const { place, orderedMs = scene.nowMs } = one
      const hadPlace = ({ servedMs = Infinity, stopMs, endMs = 0 }: Container): boolean =>
        servedMs <= orderedMs && stopMs === undefined && endMs >= orderedMs
      if (one.service.containers.some((other) => other.place === place && hadPlace(other))) return undefined
      return hasLaterWriter(one) || hasJustLostSpare(one, scene)
        ? undefined
        : breach('is stopped without a reason', one)
    },
  },

  /** After a silence, the original goes on and its spare stops, unless its pod has lost a joiner, or the spare may have written data or serves as the only replica. */
  'silence-keeps-original': {
    at: 'stop',
    check: (one, { services }) => {
      const { answers, wasSilent, reasons, service } = one
      // A joiner stops with its owner, which is judged.
      if (one.owner && (one.owner.withdrawnMs ?? one.owner.stopMs) !== undefined) return undefined
      const joiners = services
        .flatMap(({ containers }) => containers)
        .filter(({ owner }) => owner === (one.owner ?? one))
      if (joiners.some(({ endMs = Infinity, answers }) => !answers && endMs >= one.machine.silentMs)) return undefined
      const spares = successorsOf(one)
      const isWhole = (pod: Container): boolean =>
        services.some(({ containers }) => containers.some(({ owner, answers }) => owner === pod && answers))
      // The joiner may have crashed before the silence, which then kept its successor from starting.
      const hasLostJoiner = joiners.every(({ endMs = Infinity }) => endMs < one.machine.silentMs)
      if (hasLostJoiner && spares.some(isWhole)) return undefined
      if (!answers || !wasSilent || reasons.size > 0 || spares.length === 0 || hasLaterWriter(one)) return undefined
      const isSpare = siblings(one).some(({ id }) =>
        service.containers.some((first) => first.id === id && first.startMs < one.startMs),
      )
      return isSpare || one.isCalledOff || service.replicas === 1
        ? undefined
        : breach('gives way to its spare', one, spares)
    },
  },

  /** No kernel gives up a service's last answering container because of a silence that is over. */
  'healing-refuses-nobody': {
    at: 'refusal',
    check: (one, scene) => {
      const isSound = one.answers && one.machine.isReachable && one.wasSilent && one.reasons.size === 0
      return isSound && !hasLaterWriter(one) && !hasJustLostSpare(one, scene)
        ? breach('could answer, but a node refuses its clients', one)
        : undefined
    },
  },

  /** The cluster empties only as many places at a time as the update settings allow, for all reasons together. */
  'stops-take-turns': {
    at: 'stop',
    check: (one, scene) => {
      const { order, parallelism } = one.service.shape
      if (!emptiesItsPlace(one, scene) || mustGo(one, scene)) return undefined
      const emptied = latestStops(one.service).filter(
        (other) => other.place !== one.place && isAwaited(other, one, scene),
      )
      // Two containers of a pod cannot overlap, nor can two with one volume on different nodes.
      const movesVolume = one.reasons.has('move') || (one.reasons.has('drain') && has(one.service, 'volume'))
      const mayOverlap = order === 'start-first' && !has(one.service, 'pod') && !movesVolume
      if (emptied.length < (mayOverlap ? 0 : parallelism)) return undefined
      const text = mayOverlap ? 'stops before its successor serves' : 'stops while others are replaced:'
      return breach(text, one, [...emptied, ...emptied.flatMap(successorsOf)])
    },
  },

  /** A replica whose data is on a silent node cannot be replaced, so it uses up a turn of an update. */
  'missing-member-holds-update': {
    at: 'stop',
    check: (one, scene) => {
      // A silent node delays the signal, and nobody can know of a silence that has only just begun.
      const { service, reasons, orderedMs = scene.nowMs } = one
      const isUpdate = reasons.size === 1 && reasons.has('update') && !service.updateState.startsWith('rollback')
      if (!isUpdate || !emptiesItsPlace(one, scene) || !has(service, 'volume') || service.replicas === 'global')
        return undefined
      const missing = latest(service).filter(
        ({ machine, reasons, stopMs }) =>
          !machine.isReachable &&
          !reasons.has('scale') &&
          stopMs === undefined &&
          orderedMs - machine.silentMs > DETECTION_MS,
      )
      return missing.length < service.shape.parallelism
        ? undefined
        : breach(`stops while members are missing: ${missing.map(nameOf).join(', ')}`, one)
    },
  },

  /** No kernel sends connections to a container that gets its signal, unless a node could not be told. */
  'traffic-leaves-first': {
    at: 'stop',
    check: (one, { nowMs, faultMs }) =>
      one.answers && one.getsTraffic && nowMs - faultMs > LAG_MS
        ? breach('stops while it gets traffic', one)
        : undefined,
  },

  /** While an update is paused, its version takes no place in which the old one served. */
  'pause-keeps-version': {
    at: 'start',
    check: (one, { nowMs, machines }) => {
      const { pausedMs = nowMs, image, containers } = one.service
      // A silent node delays the signal of a stop that was decided before the pause.
      if (machines.some(({ silentMs }) => silentMs < pausedMs && pausedMs - silentMs < LAG_MS)) return undefined
      const before = containers.filter(({ place }) => place === one.place).slice(0, -1)
      const old = before.at(-1)
      const isReached = before.some((other) => other.image === image)
      if (one.image !== image || isReached || old?.servedMs === undefined || old.reasons.has('scale')) return undefined
      return (old.stopMs ?? old.endMs ?? nowMs) > pausedMs + NEWS_MS
        ? breach('replaces, in a pause,', one, [old])
        : undefined
    },
  },

  /** A replica that has to find a new node joins no other replica while a node has none. */
  'replicas-spread': {
    at: 'start',
    check: (one, { machines, nowMs }) => {
      const { service, machine } = one
      const old = predecessor(one)
      if (service.owner || old?.machine === machine || !old?.reasons.has('drain')) return undefined
      if (old.reasons.has('named node')) return undefined
      const sinceMs = old.machine.drainedMs - LAG_MS
      const wasUsed = ({ endMs = nowMs }: Container): boolean => endMs > sinceMs
      const isFree = (other: typeof machine): boolean =>
        allows(other, service) &&
        other.unsettledMs < sinceMs &&
        !service.containers.some((c) => c.machine === other && wasUsed(c))
      const beside = running(service).filter(
        (c) =>
          c.machine === machine && c.reasons.size === 0 && c.place !== one.place && c.startMs < old.machine.drainedMs,
      )
      // Each other replica that has to move may have been given a free node already.
      const moving = latest(service).filter((c) => c.place !== one.place && c.reasons.has('drain'))
      return beside.length > 0 && machines.filter(isFree).length > moving.length
        ? breach('avoids a free node, and joins', one, beside)
        : undefined
    },
  },

  /** A replica starts with all that its place has written. It leaves bind data only if it has to leave the node. */
  'data-follows': {
    at: 'start',
    check: (one) => {
      if (one.missingWrites > 0) return breach(`starts without ${one.missingWrites} writes`, one)
      // The managers may not have heard of a container that was stopped within its first second.
      const hasRun = ({ startMs, stopMs = Infinity }: Container): boolean => stopMs - startMs > NEWS_MS
      const old = one.service.containers.findLast(
        (other) => other !== one && other.place === one.place && hasRun(other),
      )
      if (predecessor(one)?.machine === one.machine) return undefined
      if (!has(one.service, 'bind') || !old || old.machine === one.machine) return undefined
      const hasToLeave =
        old.machine.unsettledMs > old.startMs - LAG_MS ||
        [old, predecessor(one)!].some(({ reasons }) => reasons.has('move')) ||
        old.reasons.has('rebalance')
      return hasToLeave ? undefined : breach('leaves the bind data of', one, [old])
    },
  },

  /**
   * Two containers have one place at a time only with start-first. Unless they share a volume, they also may if the node of one could not
   * be told, or if a scale up fills a place whose scale down still stops one: stop-first is a rule for replacements, as in Docker.
   */
  'one-at-a-time': {
    at: 'start',
    check: (one) => {
      const isAsked = one.service.shape.order === 'start-first'
      const isGivenUp = ({ wasSilent, reasons }: Container): boolean => wasSilent || reasons.has('scale')
      const others = siblings(one).filter((other) => !isGivenUp(other) || has(one.service, 'volume'))
      return isAsked || others.length === 0 ? undefined : breach('starts beside', one, others)
    },
  },

  /** Nothing starts on a node that the user has ruled out, or where its host port is taken. */
  'starts-where-allowed': {
    at: 'start',
    check: (one, { nowMs }) => {
      const { machine, service } = one
      if (!allows(machine, service) && nowMs - machine.unsettledMs > LAG_MS)
        return breach('starts where it may not', one)
      const holders = running(service).filter((other) => other !== one && other.machine === machine)
      return has(service, 'host port') && holders.length > 0 ? breach('needs the port of', one, holders) : undefined
    },
  },

  /** A replica that has served, and crashes while its node has no leader, answers again without one. */
  'crash-heals-alone': {
    at: 'end',
    check: ({ containers }) => {
      const isDue = ({ program, servedMs = Infinity, endMs = 0, reasons, owner }: Container): boolean =>
        program !== 'peers' && endMs - servedMs > NEWS_MS && reasons.size === 0 && owner?.endMs === undefined
      const late = containers.find((one) => one.downAloneMs > RESTART_MS && isDue(one))
      return late && breach('stays down without a leader', late)
    },
  },

  /** In the end, each replica that has room serves the version that was asked for, and nothing else runs. */
  'service-recovers': {
    at: 'end',
    check: (service, scene) => {
      const all = running(service)
      const strays = all.filter((one) => !allows(one.machine, service))
      if (strays.length > 0) return breach('still runs where it may not', strays[0]!, strays.slice(1))
      const [serving, least, most] = [all.filter(serves), leastOf(service, scene), room(service, scene.machines)]
      const text = `${service.name} has ${serving.length} serving of ${all.length} containers, and room for ${least}`
      if (serving.length < least || all.length > most) return { text, containers: all }
      const old = all.find(({ image }) => image !== service.image)
      return old && !isBlocked(service, scene) ? breach(`is not updated to ${service.image}`, old) : undefined
    },
  },
} as const satisfies Readonly<Record<string, Invariant>>

export type InvariantName = keyof typeof INVARIANTS

function breach(text: string, one: Container, others: readonly Container[] = []): Breach {
  return { text: `${nameOf(one)} ${text} ${others.map(nameOf).join(', ')}`.trim(), containers: [one, ...others] }
}

/** The other containers that run in its place. */
function siblings(one: Container): readonly Container[] {
  return running(one.service).filter((other) => other !== one && other.place === one.place)
}

function successorsOf({ service, place, startMs }: Container): readonly Container[] {
  return service.containers.filter((other) => other.place === place && other.startMs > startMs)
}

/** Whether a successor with a writable mount has started while the container could not be told to stop. A joiner goes with its owner. */
function hasLaterWriter(one: Container): boolean {
  const { wasSilent, service, machine, owner } = one
  if (owner) return hasLaterWriter(owner)
  const hasRunSince = ({ endMs = Infinity }: Container): boolean => endMs > machine.silentMs
  return (
    wasSilent &&
    (has(service, 'bind') || has(service, 'volume')) &&
    successorsOf(one).some((next) => next.machine !== machine && hasRunSince(next))
  )
}

/** Whether the only replica gave way to a spare whose machine had died too recently for the leader to know. */
function hasJustLostSpare(one: Container, { nowMs }: Scene): boolean {
  const isJustLost = ({ servedMs, endMs, machine }: Container): boolean =>
    servedMs !== undefined && endMs === machine.silentMs && (one.orderedMs ?? nowMs) - endMs < DETECTION_MS
  return one.wasSilent && one.service.replicas === 1 && successorsOf(one).some(isJustLost)
}

function predecessor(one: Container): Container | undefined {
  return one.service.containers.findLast((other) => other !== one && other.place === one.place)
}

/** Whether its stop costs clients a replica that the user still wants. The turn of a joiner is that of its owner. */
function emptiesItsPlace(one: Container, { nowMs }: Scene): boolean {
  const { answers, servedMs = nowMs, reasons, service } = one
  const isGivenUp =
    reasons.has('scale') || (service.replicas === 'global' && (reasons.has('drain') || reasons.has('label')))
  // A silent node delays the signal, so the successor may have failed since.
  const isReplaced = successorsOf(one).some(
    (next) => nowMs - (next.endMs ?? nowMs) < LAG_MS && (next.hasAnswered || seemsReady(next, one)),
  )
  return (
    answers &&
    !siblings(one).some((other) => other.answers) &&
    nowMs - servedMs > NEWS_MS &&
    reasons.size > 0 &&
    !isGivenUp &&
    !reasons.has('pod') &&
    !isReplaced &&
    !one.isCalledOff &&
    !hasLaterWriter(one)
  )
}

/** Without a health check, only the ports of the old containers tell when a successor is ready, and a node needs time to notice them. */
function seemsReady(successor: Container, old: Container): boolean {
  const { startMs, servedMs = Infinity } = old
  const { hasCheck, service } = successor
  const models = service.containers.filter((one) => one === old || (one.servedMs ?? Infinity) <= service.changedMs)
  const isEarlyUpdate = models.some(
    ({ startMs: fromMs, servedMs: atMs = Infinity }) => Math.abs(service.changedMs - atMs) < (atMs - fromMs) / 2 + 700,
  )
  return !hasCheck && (isEarlyUpdate || successor.startMs - servedMs < 2 * (servedMs - startMs) + 2_500)
}

/** Whether it has to leave its node, and either fits nowhere else or has waited long enough. */
function mustGo({ service, machine, reasons }: Container, scene: Scene): boolean {
  if (!reasons.has('drain') && !reasons.has('label')) return false
  // Only a drain takes a volume along.
  if (reasons.has('label') && has(service, 'volume')) return true
  return lacksRoom(service, scene) || scene.nowMs - machine.unsettledMs >= PATIENCE_MS - LAG_MS
}

/** Whether a replica may have found no node lately. */
function lacksRoom(service: Service, { machines, nowMs }: Scene): boolean {
  const steady = machines.filter(({ unsettledMs }) => nowMs - unsettledMs > LAG_MS)
  return service.replicas !== 'global' && room(service, steady) < service.replicas
}

/** For each place, the last container that served there, if the cluster has stopped it. */
function latestStops(service: Service): readonly Container[] {
  const served = service.containers.filter(({ servedMs = Infinity, stopMs = Infinity }) => stopMs - servedMs > NEWS_MS)
  // An original outlives the spare that started after it.
  served.sort((a, b) => (a.stopMs ?? a.endMs ?? Number.MAX_VALUE) - (b.stopMs ?? b.endMs ?? Number.MAX_VALUE))
  const last = new Map(served.map((one) => [one.place, one]))
  return [...last.values()].filter(
    (one) => one.stopMs !== undefined && !running(service).some((c) => c.place === one.place && c.answers),
  )
}

/** Whether `next` has to wait for the place that `stopped` has left. A successor that has failed holds only the update to its version. */
function isAwaited(stopped: Container, next: Container, scene: Scene): boolean {
  const { service, reasons, machine, stopMs = 0 } = stopped
  const successors = successorsOf(stopped)
  if (reasons.has('scale') || reasons.has('pod') || [stopped, ...successors].some((one) => mustGo(one, scene)))
    return false
  // A rollback goes on without a missing member.
  if (next.isRolledBack && has(service, 'volume') && !machine.isReachable) return false
  // Its volume may have moved to a node that has lost its label since.
  const strands = (one: Machine): boolean => !allows(one, service) && !one.isDrained
  if (reasons.has('move') && successors.length === 0 && scene.machines.some(strands)) return false
  // The place of a global service goes with its node.
  if (service.replicas === 'global' && (reasons.has('drain') || reasons.has('label') || machine.unsettledMs >= stopMs))
    return false
  if (successors.some((one) => one.servedMs !== undefined || one.reasons.has('scale') || seemsReady(one, stopped)))
    return false
  const failed = successors.filter(hasFailed)
  return (
    failed.length === 0 ||
    (next.reasons.size === 1 && next.reasons.has('update') && failed.at(-1)!.image === service.image)
  )
}

/** Whether an update must wait: for a replica whose owner or volume has no usable node, or, with start-first, for a free host port. */
function isBlocked(service: Service, scene: Scene): boolean {
  const { machines } = scene
  if (service.owner && leastOf(service, scene) === 0) return true
  if (has(service, 'volume') && running(service).length < Number(service.replicas)) return true
  if (service.shape.order !== 'start-first' || !has(service, 'host port')) return false
  const hasFreeNode = machines.filter((machine) => allows(machine, service)).length > running(service).length
  return !hasFreeNode || has(service, 'volume') || has(service, 'bind')
}
