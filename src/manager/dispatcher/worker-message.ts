// Parses and validates the messages that workers send in their sessions.

import { LIMITS } from '../../api/limits.ts'
import { DISPATCHER_PROTOCOL_VERSION, type WorkerMessage } from '../../api/messages/dispatcher.ts'
import type { Holdings } from '../../api/messages/resumption.ts'
import { MAX_STOPPING_TASKS, type WitnessReport } from '../../api/messages/witness.ts'
import {
  BIND_SOURCE_STATES,
  MAX_BIND_SOURCE_LENGTH,
  MAX_BIND_SOURCES,
  MAX_COMPARED_SOURCES,
} from '../../api/mounts/bind-sources.ts'
import { ENCRYPTION_STAGES, type EncryptionReport } from '../../api/networks/cluster-encryption.ts'
import { type DataPlaneReport, MAX_REPORTED } from '../../api/networks/data-plane.ts'
import { isPrivateRange } from '../../api/networks/private-ranges.ts'
import { MAX_REMOVED_VOLUMES } from '../../api/nodes/removed-volume.ts'
import type { NextImageReport, TaskStatus } from '../../api/objects.ts'
import { type OwnRestarts, RESTART_PHASES } from '../../api/observe/own-restarts.ts'
import type { FailedCheck, TaskCause } from '../../api/observe/task-cause.ts'
import { PLAIN_WORKER_WAITS, type WorkerWait } from '../../api/observe/task-wait.ts'
import { TASK_STATES } from '../../api/spec.ts'
import { CHECK_WAIT_MAX_MS } from '../../api/tasks/early-health.ts'
import { decode } from '../../lib/encoding/codec.ts'
import { CodedError } from '../../lib/errors.ts'
import { parseCidr } from '../../lib/ip/cidr.ts'
import type { StorableStatus } from '../store/types.ts'

const MAX_STATUS_UPDATES = 500
const MAX_TEXT = 4096
const MAX_ID = 64
const MAX_KEYS = 8
const MAX_NAMES = 100

type Fields = Readonly<Record<string, unknown>>

function malformed(what: string): CodedError {
  return new CodedError('MALFORMED', `malformed session message: ${what}`)
}

function fields(value: unknown, what: string): Fields {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw malformed(what)
  return value as Fields
}

function text(value: unknown, what: string): string {
  if (typeof value !== 'string') throw malformed(what)
  return value.length > MAX_TEXT ? value.slice(0, MAX_TEXT) : value
}

/** Checks an optional field that managers use as text. Most other fields are passed on unchecked. */
function withText(value: Fields, name: string): Fields {
  return value[name] === undefined ? value : { ...value, [name]: text(value[name], name) }
}

function description(value: unknown): Fields {
  const problems = [
    'VolumeProblem',
    'ResticProblem',
    'BackupProblem',
    'ClearKeys',
    'EngineProblem',
    'CertificateExpires',
  ]
  return ['Hostname', 'SwarmdVersion', 'ApiAddress', 'EngineSwarm', 'Firewall', ...problems].reduce(
    withText,
    withRemovedVolumes(
      ['BindContents', 'LargeFolders', 'FolderDevices', 'StoppedFolders', 'FolderCopies'].reduce(
        withDigests,
        withMissingDisks(withBindSources(withTroubles(fields(value, 'description')))),
      ),
    ),
  )
}

/** Leaves out the states that only a newer worker knows. */
function withBindSources(description: Fields): Fields {
  if (description.BindSources === undefined) return description
  const known = Object.entries(fields(description.BindSources, 'BindSources')).filter(
    ([path, state]) => path.length <= MAX_BIND_SOURCE_LENGTH && BIND_SOURCE_STATES.some((one) => one === state),
  )
  return { ...description, BindSources: Object.fromEntries(known.slice(0, MAX_BIND_SOURCES)) }
}

function withMissingDisks(description: Fields): Fields {
  const lists = ['MissingDisks', 'BareMountPoints'].flatMap((name) => {
    const path = (one: unknown): string => text(one, name).slice(0, MAX_BIND_SOURCE_LENGTH)
    return description[name] === undefined ? [] : [[name, list(description[name], name, MAX_BIND_SOURCES, path)]]
  })
  return { ...description, ...Object.fromEntries(lists) }
}

function withDigests(description: Fields, name: string): Fields {
  if (description[name] === undefined) return description
  const digests = Object.entries(fields(description[name], name)).filter(
    ([path, digest]) => path.length <= MAX_BIND_SOURCE_LENGTH && typeof digest === 'string' && digest.length <= 64,
  )
  return {
    ...description,
    [name]: Object.fromEntries(digests.slice(0, name === 'LargeFolders' ? MAX_BIND_SOURCES : MAX_COMPARED_SOURCES)),
  }
}

function withRemovedVolumes(description: Fields): Fields {
  const given: unknown = description.RemovedVolumes
  if (given === undefined) return description
  if (!Array.isArray(given)) throw malformed('RemovedVolumes')
  const RemovedVolumes = given.slice(-MAX_REMOVED_VOLUMES).map((one: unknown) => {
    const volume = fields(one, 'RemovedVolumes')
    return Object.fromEntries(['Name', 'Stamp', 'Line'].map((key) => [key, text(volume[key], key).slice(0, 255)]))
  })
  return { ...description, RemovedVolumes }
}

function number(value: unknown, what: string): number {
  if (typeof value !== 'number' || !Number.isFinite(value)) throw malformed(what)
  return value
}

function isPort(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= 65_535
}

function parseStatus(value: unknown): StorableStatus {
  const status = fields(value, 'status')
  const state = text(status.state, 'state')
  if (!Object.hasOwn(TASK_STATES, state)) throw malformed(`state '${state}'`)
  const restartPhase = RESTART_PHASES.find((phase) => phase === status.restartPhase)
  const health = (['starting', 'healthy', 'unhealthy'] as const).find((one) => one === status.health)
  const wait = status.wait === undefined ? undefined : parseWait(status.wait)
  return {
    state: state as TaskStatus['state'],
    timestamp: text(status.timestamp, 'timestamp'),
    message: text(status.message, 'message'),
    error: text(status.error, 'error'),
    container:
      status.container === undefined
        ? undefined
        : (withText(fields(status.container, 'container'), 'ContainerID') as TaskStatus['container']),
    ...(status.nextImage !== undefined && { nextImage: parseNextImage(status.nextImage) }),
    ports: Array.isArray(status.ports) ? (status.ports as TaskStatus['ports']) : [],
    ...(Array.isArray(status.exposedPorts) && { exposedPorts: status.exposedPorts.filter(isPort).slice(0, MAX_NAMES) }),
    ...(status.cause !== undefined && { cause: parseCause(status.cause) }),
    ...(wait && { wait }),
    ...(status.isStartedAgain === true && { isStartedAgain: true }),
    ...(status.imageStartPeriodMs !== undefined && {
      imageStartPeriodMs: upTo(status.imageStartPeriodMs, Number.MAX_SAFE_INTEGER, 'imageStartPeriodMs'),
    }),
    ...(status.imageIntervalMs !== undefined && {
      imageIntervalMs: upTo(status.imageIntervalMs, Number.MAX_SAFE_INTEGER, 'imageIntervalMs'),
    }),
    ...(status.killedAfterMs !== undefined && {
      killedAfterMs: upTo(status.killedAfterMs, Number.MAX_SAFE_INTEGER, 'killedAfterMs'),
    }),
    ...(status.isNotReady === true && { isNotReady: true }),
    ...(health && { health }),
    ...(status.startedAt !== undefined && { startedAt: text(status.startedAt, 'startedAt').slice(0, MAX_ID) }),
    ...(status.isUnconfirmed === true && { isUnconfirmed: true }),
    ...(status.checkWaitMs !== undefined && {
      checkWaitMs: upTo(status.checkWaitMs, CHECK_WAIT_MAX_MS, 'checkWaitMs'),
    }),
    ...(Array.isArray(status.listeningPorts) && { listeningPorts: parsePorts(status.listeningPorts) }),
    ...(Array.isArray(status.quickPorts) && { quickPorts: parsePorts(status.quickPorts) }),
    ...(Array.isArray(status.missedPorts) && { missedPorts: parsePorts(status.missedPorts) }),
    ...(status.isOnLoopback === true && { isOnLoopback: true }),
    ...(status.databaseTarget !== undefined && { databaseTarget: text(status.databaseTarget, 'databaseTarget') }),
    ...(status.databasePath !== undefined && { databasePath: text(status.databasePath, 'databasePath') }),
    ...(status.hasWrittenFiles === true && { hasWrittenFiles: true }),
    ...(status.unkeptWrite !== undefined && { unkeptWrite: text(status.unkeptWrite, 'unkeptWrite') }),
    ...(status.seenAfter !== undefined && { seenAfter: text(status.seenAfter, 'seenAfter') }),
    ...(status.restarts !== undefined && { restarts: parseRestarts(status.restarts) }),
    ...(restartPhase && { restartPhase }),
  }
}

/** undefined for a kind that only a newer worker knows. */
function parseWait(value: unknown): WorkerWait | undefined {
  const { For, Phase, TaskID, Data, FileSystem } = fields(value, 'wait')
  if (For === 'disk') return { For, Data: text(Data, 'data'), FileSystem: text(FileSystem, 'file system') }
  if (For === 'hook') return Phase === 'pre_start' || Phase === 'post_start' ? { For, Phase } : undefined
  if (For === 'writer')
    return {
      For,
      TaskID: text(TaskID, 'taskId').slice(0, MAX_ID),
      ...(Data !== undefined && { Data: text(Data, 'data') }),
    }
  const known = PLAIN_WORKER_WAITS.find((kind) => kind === For)
  return known && { For: known }
}

function parseRestarts(value: unknown): OwnRestarts {
  const { count, failures, times, reason } = fields(value, 'restarts')
  return {
    count: upTo(count, Number.MAX_SAFE_INTEGER, 'count'),
    failures: upTo(failures, Number.MAX_SAFE_INTEGER, 'failures'),
    times: list(times, 'times', LIMITS.restartTimes, (time) => text(time, 'time').slice(0, MAX_ID)),
    reason: text(reason, 'reason'),
  }
}

function parsePorts(values: readonly unknown[]): readonly number[] {
  return values.filter(isPort).slice(0, LIMITS.listeningPorts)
}

function parseCause(value: unknown): TaskCause {
  const { OutOfMemory: memory, HealthCheck: check, EndedByNode, OtherServer: other } = fields(value, 'cause')
  return {
    ...(memory !== undefined && { OutOfMemory: parseKill(memory) }),
    ...(check !== undefined && { HealthCheck: parseCheck(check) }),
    ...(EndedByNode === true && { EndedByNode }),
    ...(other !== undefined && { OtherServer: parseOtherServer(other) }),
  }
}

function parseOtherServer(value: unknown): NonNullable<TaskCause['OtherServer']> {
  const { Container, Volume, IsAwaited } = fields(value, 'cause')
  return {
    Container: text(Container, 'container'),
    ...(Volume !== undefined && { Volume: text(Volume, 'volume') }),
    ...(IsAwaited === true && { IsAwaited }),
  }
}

function parseKill(value: unknown): NonNullable<TaskCause['OutOfMemory']> {
  const { LimitBytes, BelowLimit } = fields(value, 'cause')
  return { LimitBytes: number(LimitBytes, 'limit'), ...(BelowLimit === true && { BelowLimit }) }
}

/** Validates the failing routes, the lack of memory and the second writers that a node reports in its description. */
function withTroubles(description: Fields): Fields {
  const { FailingRoutes: routes, MemoryShortage: memory, ComposeWriters: writers, KilledAtLimit: killed } = description
  const writer = (value: unknown): Fields => {
    const { Container, Service, Data } = fields(value, 'writer')
    return { Container: text(Container, 'container'), Service: text(Service, 'service'), Data: text(Data, 'data') }
  }
  const route = (value: unknown): Fields => {
    const { Route, Service, Status, Percent, Since } = fields(value, 'route')
    const texts = { Route: text(Route, 'route'), Service: text(Service, 'service'), Since: text(Since, 'since') }
    return { ...texts, Status: number(Status, 'status'), Percent: upTo(Percent, 100, 'percent') }
  }
  return {
    ...description,
    ...(routes !== undefined && { FailingRoutes: list(routes, 'routes', LIMITS.failingRoutes, route) }),
    ...(writers !== undefined && { ComposeWriters: list(writers, 'writers', LIMITS.composeWriters, writer) }),
    ...(description.LeftPaused !== undefined && {
      LeftPaused: list(description.LeftPaused, 'containers', LIMITS.leftPaused, (id) => text(id, 'container')),
    }),
    ...(killed !== undefined && {
      KilledAtLimit: list(killed, 'containers', LIMITS.killedAtLimit, (id) => text(id, 'container')),
    }),
    ...(memory !== undefined && { MemoryShortage: withText(fields(memory, 'memory'), 'Since') }),
  }
}

function parseNextImage(value: unknown): NextImageReport {
  const { specVersion, error } = fields(value, 'nextImage')
  return { specVersion: number(specVersion, 'specVersion'), error: text(error, 'error') }
}

function parseCheck(value: unknown): FailedCheck {
  const { ExitCode, Output, TimeoutMs, NeverPassed } = fields(value, 'check')
  return {
    ExitCode: number(ExitCode, 'exit code'),
    Output: [...text(Output, 'output')].slice(0, LIMITS.checkOutputCharacters).join(''),
    ...(TimeoutMs !== undefined && { TimeoutMs: number(TimeoutMs, 'timeout') }),
    ...(NeverPassed === true && { NeverPassed }),
  }
}

function list<T>(value: unknown, what: string, most: number, item: (value: unknown) => T): readonly T[] {
  if (!Array.isArray(value) || value.length > most) throw malformed(what)
  return value.map(item)
}

function upTo(value: unknown, most: number, what: string): number {
  const given = number(value, what)
  if (!Number.isInteger(given) || given < 0 || given > most) throw malformed(what)
  return given
}

function parseEncryption(value: unknown): EncryptionReport {
  const report = fields(value, 'encryption')
  const stage = ENCRYPTION_STAGES.find((known) => known === report.stage)
  if (!stage) throw malformed('stage')
  const ids = (given: unknown, what: string): readonly string[] =>
    list(given, what, MAX_REPORTED, (id) => text(id, 'nodeId').slice(0, MAX_ID))
  const trial = report.trial === undefined ? undefined : fields(report.trial, 'trial')
  return {
    stage,
    unreached: ids(report.unreached, 'unreached'),
    ...(trial && { trial: { silent: ids(trial.silent, 'silent'), narrow: ids(trial.narrow, 'narrow') } }),
  }
}

/** A text that is no private /16 is left out. */
function parsePrivateRanges(value: unknown): readonly string[] {
  return list(value, 'privateRanges', MAX_REPORTED, (range) => text(range, 'range')).filter(isPrivateRange)
}

/** Parses a data plane's report. An IP route that cannot be parsed is left out; every other invalid field is an error. */
function parseDataPath(value: unknown): DataPlaneReport {
  const report = fields(value, 'report')
  return {
    port: upTo(report.port, 65_535, 'port'),
    mtu: upTo(report.mtu, 65_535, 'mtu'),
    encryptionKeys: list(report.encryptionKeys, 'encryptionKeys', MAX_KEYS, (key) => text(key, 'key')),
    encryptionProblem: text(report.encryptionProblem, 'encryptionProblem'),
    routes: list(report.routes, 'routes', MAX_REPORTED, (route) => text(route, 'route')).filter(
      (route) => parseCidr(route) !== undefined,
    ),
    ...(report.privateRanges !== undefined && { privateRanges: parsePrivateRanges(report.privateRanges) }),
    ...(report.encryption !== undefined && { encryption: parseEncryption(report.encryption) }),
    ...(report.nodeSubnet !== undefined && { nodeSubnet: text(report.nodeSubnet, 'nodeSubnet') }),
    ...(report.ipv6Prefix !== undefined && { ipv6Prefix: text(report.ipv6Prefix, 'ipv6Prefix') }),
    ...(report.takesSparsePeers === true && { takesSparsePeers: true }),
    ...(report.answersProbes === true && { answersProbes: true }),
    ...(report.brokenPaths !== undefined && {
      brokenPaths: list(report.brokenPaths, 'brokenPaths', MAX_REPORTED, (each) => {
        const { nodeId, encrypted, mtu } = fields(each, 'path')
        return {
          nodeId: text(nodeId, 'nodeId').slice(0, MAX_ID),
          encrypted: encrypted === true,
          mtu: upTo(mtu, 65_535, 'mtu'),
        }
      }),
    }),
    ...(report.spares !== undefined && {
      spares: list(report.spares, 'spares', MAX_REPORTED, (each) => {
        const { serviceId, hasClients } = fields(each, 'spare')
        return { serviceId: text(serviceId, 'serviceId').slice(0, MAX_ID), hasClients: hasClients !== false }
      }),
    }),
    ...((report.ipv6 === 'address' || report.ipv6 === 'disabled') && { ipv6: report.ipv6 }),
    problems: list(report.problems, 'problems', MAX_REPORTED, (each) => {
      const problem = fields(each, 'problem')
      return {
        code: text(problem.code, 'code'),
        message: text(problem.message, 'message'),
        subject: text(problem.subject, 'subject'),
      }
    }),
  }
}

function parseHoldings(value: unknown): Holdings {
  const { digests, statuses } = fields(value, 'holdings')
  return {
    digests: list(digests, 'digests', LIMITS.resumedSections, (pair) => {
      const [section, digest] = list(pair, 'digest', 2, (one) => one)
      return [text(section, 'section'), number(digest, 'digest')] as const
    }),
    statuses: number(statuses, 'statuses'),
  }
}

function parseWitnessReport(value: unknown): WitnessReport {
  const { state, graceMs, silenceMs, stoppingTaskIds } = fields(value, 'testimony')
  if (state === 'running')
    return { state, graceMs: Math.max(0, number(graceMs, 'graceMs')), silenceMs: number(silenceMs, 'silenceMs') }
  if (state !== 'shut-down') throw malformed('testimony')
  return {
    state,
    stoppingTaskIds: list(stoppingTaskIds, 'stoppingTaskIds', MAX_STOPPING_TASKS, (id) =>
      text(id, 'taskId').slice(0, MAX_ID),
    ),
  }
}

/** @throws {CodedError} MALFORMED; PROTOCOL_UNKNOWN for another version of the protocol */
export function parseWorkerMessage(bytes: Uint8Array): WorkerMessage {
  const frame = decode(bytes)
  if (!Array.isArray(frame)) throw malformed('frame')
  if (frame[0] !== DISPATCHER_PROTOCOL_VERSION) {
    throw new CodedError('PROTOCOL_UNKNOWN', `session protocol ${String(frame[0])} is not known to this manager`)
  }
  const message = fields(frame[1], 'message')
  switch (message.kind) {
    case 'hello':
      return {
        kind: 'hello',
        description: description(message.description),
        address: text(message.address, 'address'),
        dataPathAddress: text(message.dataPathAddress, 'dataPathAddress'),
        ...(message.privateRanges !== undefined && { privateRanges: parsePrivateRanges(message.privateRanges) }),
        previousSessionId: text(message.previousSessionId, 'previousSessionId'),
        featureLevel: number(message.featureLevel, 'featureLevel'),
        ...(message.dataPath !== undefined && { dataPath: parseDataPath(message.dataPath) }),
        holdings: parseHoldings(message.holdings),
        ...(message.mayWait === true && { mayWait: true }),
        runId: text(message.runId, 'runId').slice(0, MAX_ID),
      }
    case 'present':
      return { kind: 'present', call: number(message.call, 'call'), runsMs: number(message.runsMs, 'runsMs') }
    case 'clone':
      return { kind: 'clone', address: text(message.address, 'address').slice(0, MAX_ID) }
    case 'managers':
      return { kind: 'managers' }
    case 'data-path':
      return { kind: 'data-path', report: parseDataPath(message.report) }
    case 'heartbeat':
      return {
        kind: 'heartbeat',
        sequence: number(message.sequence, 'sequence'),
        quiet: message.quiet === true,
        wallMs: number(message.wallMs, 'wallMs'),
      }
    case 'status': {
      if (!Array.isArray(message.updates) || message.updates.length > MAX_STATUS_UPDATES) throw malformed('updates')
      const updates = message.updates.map((value) => {
        const update = fields(value, 'update')
        return { taskId: text(update.taskId, 'taskId'), status: parseStatus(update.status) }
      })
      return { kind: 'status', sequence: number(message.sequence, 'sequence'), updates }
    }
    case 'describe':
      return { kind: 'describe', description: description(message.description) }
    case 'goodbye':
      return {
        kind: 'goodbye',
        graceMs: number(message.graceMs, 'graceMs'),
        ...(message.hasWitness === true && { hasWitness: true }),
      }
    case 'leaving':
      return { kind: 'leaving' }
    case 'witness':
      return {
        kind: 'witness',
        sequence: number(message.sequence, 'sequence'),
        testimony: parseWitnessReport(message.testimony),
      }
    case 'applied':
      return { kind: 'applied', sequence: number(message.sequence, 'sequence') }
    case 'attach': {
      const request = fields(message.request, 'request')
      const texts = (value: unknown, what: string): readonly string[] =>
        list(value, what, MAX_NAMES, (one) => text(one, what))
      return {
        kind: 'attach',
        requestId: text(message.requestId, 'requestId'),
        request: {
          network: text(request.network, 'network'),
          containerName: text(request.containerName, 'containerName'),
          aliases: texts(request.aliases, 'aliases'),
          addresses: texts(request.addresses, 'addresses'),
          ...(request.renames !== undefined && { renames: text(request.renames, 'renames') }),
          ...(request.isStopped === true && { isStopped: true }),
        },
      }
    }
    case 'detach':
      return {
        kind: 'detach',
        requestId: text(message.requestId, 'requestId'),
        attachmentId: text(message.attachmentId, 'attachmentId'),
      }
    case 'image-request':
      return {
        kind: 'image-request',
        taskId: text(message.taskId, 'taskId').slice(0, MAX_ID),
        ...(message.isRegistryDown === true && { isRegistryDown: true }),
        ...(message.isDeleted === true && { isDeleted: true }),
        ...(message.isNext === true && { isNext: true }),
      }
    case 'programmed':
      return { kind: 'programmed', sequence: number(message.sequence, 'sequence') }
    case 'resync':
      return { kind: 'resync' }
    default:
      throw malformed(`kind '${String(message.kind)}'`)
  }
}
