// What a wanted task waits for before it runs, and the words for it. The API shows it as `Status.Wait`.

import { countText } from '../../lib/text/count-text.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { DependencyCondition } from '../stacks/depends-on.ts'
import { BINDS_LABEL } from '../volumes/labels.ts'
import { type OtherServer, otherContainerText } from './task-cause.ts'

export type TaskWait = (SchedulerWait | DerivedWait | WorkerWait) & {
  /** when the wait ends at the latest (RFC 3339); absent if it has no limit */
  readonly Until?: string
}

/** Stored with a pending task, whose `Status.Err` has the details. */
export type SchedulerWait =
  | { readonly For: 'node' }
  /**
   * The task's volume is unreachable, it is unclear which copy of the data is current, or another task writes to it. That task has no kind
   * of its own here, because the scheduler's rules and released clients know these four.
   */
  | ({ readonly For: 'volume' } & OtherWriter)
  /** The task's volume is being moved to another node. The manager that answers adds the stopping task that holds the move up. */
  | ({ readonly For: 'volume-move' } & OtherTask)
  | { readonly For: 'services'; readonly Services: readonly AwaitedService[] }

/** Never stored, because it follows from the tasks and nodes. */
type DerivedWait =
  | { readonly For: 'address' }
  | { readonly For: 'scheduler' }
  | { readonly For: 'restart-delay' }
  /** the old task of its slot runs on until the update or move may stop it */
  | { readonly For: 'turn' }
  /** an earlier task of its slot was told to stop, and has not ended. With `IsWorker`, that task has listened on no port. */
  | { readonly For: 'stop'; readonly TaskID: string; readonly IsWorker?: true }
  /** that task cannot be stopped, or a job's task may still be at work on a node that is down */
  | { readonly For: 'stop-without-engine' | 'silent-node'; readonly TaskID: string; readonly Node: string }
  /** its node has not taken the task up, or does not answer */
  | { readonly For: 'worker'; readonly Node: string }
  | ({ readonly For: 'database-server' } & Pick<OtherServer, 'Container' | 'Volume'>)

/** The kinds that a worker may report, apart from `hook`, `writer` and `disk`, which have details. */
export const PLAIN_WORKER_WAITS = [
  'leader',
  'engine',
  'secrets',
  'image',
  'networks',
  'volume-data',
  'owner',
  'container',
  'health-check',
  'listener',
] as const

/** A worker reports `For`, `Phase`, `TaskID`, `Data` and `FileSystem`. The manager that answers adds the rest. */
export type WorkerWait = {
  readonly For: (typeof PLAIN_WORKER_WAITS)[number] | 'hook' | 'writer' | 'disk'
  readonly Phase?: 'pre_start' | 'post_start'
  /** the other task, for `writer` and `owner`; absent if the caller may not see it */
  readonly TaskID?: string
  /** that task's slot, such as `web.1` */
  readonly Task?: string
  /** the waiting task has the same name */
  readonly IsOld?: true
  /** nobody has told that task to stop, and the data may have only one writer */
  readonly IsSoleWriter?: true
  /** the volume or folder that both tasks write to, or the folder whose disk is missing */
  readonly Data?: string
  /** where that folder had its data */
  readonly FileSystem?: string
  /** that folder as `NODE//PATH`, the way commands take it */
  readonly Volume?: string
  readonly Node?: string
  readonly Image?: string
  readonly Ports?: readonly number[]
}

export type OtherTask = Pick<WorkerWait, 'TaskID' | 'Task' | 'IsOld'>
export type OtherWriter = OtherTask & Pick<WorkerWait, 'Data' | 'IsSoleWriter'>

export interface AwaitedService {
  readonly Name: string
  readonly Until: DependencyCondition | 'created' | 'stopped'
  /** so the wait lasts until somebody scales the service */
  readonly HasNoReplicas?: true
  /** so the wait also ends when the service fails */
  readonly IsOptional?: true
  /** It is healthy, but listens on no port yet. This wait has a limit. */
  readonly IsSilent?: true
}

export const UNTIL_WORDS: Readonly<Record<AwaitedService['Until'], string>> = {
  created: 'to be created',
  started: 'to start',
  healthy: 'to be healthy',
  completed: 'to complete',
  stopped: 'to stop',
}

const ID_WIDTH = 12

export const SOLE_WRITER_LABEL = 'io.swarmctl.writers=1'

/** What follows "waiting for". */
const AWAITED: { readonly [For in TaskWait['For']]: (wait: TaskWait & { readonly For: For }) => string } = {
  node: () => 'a suitable node',
  volume: (wait) => (wait.TaskID ? writerText(wait) : 'its volume'),
  'volume-move': (wait) =>
    wait.TaskID ? `${otherTask(wait)} to stop, so that its volume can move` : 'its volume to move',
  services: ({ Services }) => Services.map(serviceText).join(', '),
  address: () => 'addresses and ports',
  scheduler: () => 'the leader to choose its node',
  'restart-delay': () => 'the end of its restart delay',
  turn: () => 'its turn, while the old task runs on',
  stop: ({ TaskID }) => `the old task ${TaskID.slice(0, ID_WIDTH)} to finish and stop`,
  'stop-without-engine': ({ TaskID, Node }) =>
    `the Docker Engine of node ${Node} to return and stop the old task ${TaskID.slice(0, ID_WIDTH)}`,
  'silent-node': ({ TaskID, Node }) =>
    `the silent node ${Node}, where task ${TaskID.slice(0, ID_WIDTH)} may still be running`,
  worker: ({ Node }) => `a report from node ${Node}`,
  'database-server': otherContainerText,
  leader: ({ Node }) => `node ${Node} to hear from the leader`,
  engine: ({ Node }) => `the Docker Engine of node ${Node}`,
  secrets: ({ Node }) => `its secrets, configs and networks to reach node ${Node}`,
  image: ({ Node, Image }) => `node ${Node} to get the image ${Image} and create the container`,
  networks: ({ Node }) => `node ${Node} to set up its networks`,
  'volume-data': ({ Node }) => `node ${Node} to make its volumes ready`,
  owner: (wait) => `${otherTask(wait)}, whose network it shares, to be ready`,
  writer: writerText,
  disk: diskText,
  hook: ({ Phase }) => `its ${Phase} hook to end`,
  container: ({ Node }) => `node ${Node} to start its container`,
  'health-check': () => 'its health check to pass',
  listener: ({ Ports = [] }) =>
    `its program to listen${Ports.length > 0 ? ` on port${Ports.length > 1 ? 's' : ''} ${Ports.join(', ')}` : ''}`,
}

/** "waiting for its health check to pass", safe for terminals; '' for a kind that only a newer manager knows. */
export function waitText(wait: TaskWait): string {
  if (!Object.hasOwn(AWAITED, wait.For)) return ''
  const awaited = AWAITED[wait.For] as (wait: TaskWait) => string
  return printable(`waiting for ${awaited(wait)}`)
}

/**
 * `waitText` with the latest end, if there is one.
 * @param nowMs if given, the end is told as the time that is left. A line that is printed again whenever it changes must do without.
 */
export function waitLine(wait: TaskWait, nowMs?: number): string {
  const text = waitText(wait)
  if (text === '' || wait.Until === undefined) return text
  if (nowMs === undefined) return `${text} (until ${printable(wait.Until).replace(/\.\d+Z$/, 'Z')} at the latest)`
  const leftMs = parseTime(wait.Until) - nowMs
  return leftMs > 0 ? `${text} (${roundedUp(leftMs)} at most)` : text
}

/** The text for a task that waits for services: "waiting for service a to start, service b to be healthy". */
export function awaitedText(services: readonly AwaitedService[]): string {
  return waitText({ For: 'services', Services: services })
}

/** Whether another task writes to the data that the waiting one needs. */
export function isForWriter(wait: TaskWait | undefined): boolean {
  return wait?.For === 'writer' || (wait?.For === 'volume' && wait.TaskID !== undefined)
}

/** Whether to show the wait in place of the scheduler's error, which has no latest end, and which a table cuts before the cause. */
export function replacesError(wait: TaskWait | undefined): boolean {
  if (wait?.For === 'services') return wait.Services.some(({ HasNoReplicas }) => HasNoReplicas)
  return isForWriter(wait) || (wait?.For === 'volume-move' && wait.TaskID !== undefined)
}

/** Docker's durations round down, which would make "at most" false. */
function roundedUp(durationMs: number): string {
  const seconds = Math.ceil(durationMs / 1_000)
  if (seconds < 60) return countText(seconds, 'second')
  const minutes = Math.ceil(seconds / 60)
  return minutes < 120 ? countText(minutes, 'minute') : countText(Math.ceil(minutes / 60), 'hour')
}

function serviceText({ Name, Until, HasNoReplicas, IsSilent }: AwaitedService): string {
  if (IsSilent) return `service ${Name} to listen on a port`
  return `service ${Name} ${UNTIL_WORDS[Until]}${HasNoReplicas ? ', but it has 0 replicas' : ''}`
}

function writerText({ Data = 'its data', IsSoleWriter, ...other }: OtherWriter): string {
  return IsSoleWriter
    ? `${otherTask(other)}, which keeps running and writes to ${Data}: the label ${SOLE_WRITER_LABEL} allows no second writer`
    : `${otherTask(other)} to stop writing to ${Data}`
}

function diskText({ Data, Node, FileSystem, Volume = '' }: WorkerWait): string {
  const giveUp = shellText(['swarmctl', 'volume', 'rm', '--force', Volume])
  return `the missing disk of ${Data} on node ${Node}: mount ${FileSystem}, or start without that data by \`${giveUp}\` or the service's label ${BINDS_LABEL}=anywhere, and create the folder if it is missing`
}

function otherTask({ Task, IsOld }: OtherTask): string {
  return Task === undefined ? 'another task' : `${IsOld ? 'the old ' : ''}task ${Task}`
}
