// The table of tasks for `service ps`, `node ps` and `stack ps`.

import { isWanted, slotTask } from '../../api/convergence/slot-task.ts'
import { unsaidWait } from '../../api/convergence/waiting-text.ts'
import { publishedTexts } from '../../api/networks/publish-addresses.ts'
import { withForcedStop } from '../../api/observe/forced-stop.ts'
import { causeLine, withCause } from '../../api/observe/task-cause.ts'
import { waitLine } from '../../api/observe/task-wait.ts'
import type { TaskJson } from '../../api/responses/docker-json.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { displayImage } from '../../api/validation/image-reference.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import { humanDuration } from '../../lib/go-text/units.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { NameResolver } from '../docker/names.ts'
import type { Flags } from '../line/flags.ts'
import { printListing, row } from '../output/listing.ts'
import { capitalize, ellipsis } from '../output/table.ts'
import { type FailedTask, lastFailed, lastLines } from './failure/last-lines.ts'

const MAX_ERROR_WIDTH = 30
/** Wide enough for "out of memory (limit 512MiB); task: non-zero exit (137)". */
const MAX_CAUSE_WIDTH = 60
/** The log of a task that failed within this time is shown even if its slot runs again, because in a crash loop each task runs briefly. */
const RECENT_MS = 5 * 60_000
const ID_WIDTH = 12

interface TaskListOptions {
  readonly truncate?: boolean
  /** Moves one task that runs to the first line, for scripts that take that line to find a container. */
  readonly runningFirst?: boolean
}

/** Prints the tasks grouped by slot: the latest task of each slot, and its earlier tasks indented below. */
export async function printTasks(
  context: Context,
  client: ApiClient,
  tasks: readonly TaskJson[],
  flags: Flags,
  { truncate = !flags.on('no-trunc'), runningFirst = false }: TaskListOptions = {},
): Promise<void> {
  const names = new NameResolver(client, !flags.on('no-resolve'))
  const quiet = flags.on('quiet')
  const named = await Promise.all(
    tasks.map(async (task) => {
      const service = await names.service(task.ServiceID ?? '')
      return { task, name: `${service}.${task.Slot ? task.Slot : (task.NodeID ?? '')}` }
    }),
  )
  named.sort(
    (a, b) => compareNatural(a.name, b.name) || parseTime(b.task.CreatedAt ?? '') - parseTime(a.task.CreatedAt ?? ''),
  )
  if (runningFirst) named.unshift(...named.splice(indexOfRunning(named.map(({ task }) => task)), 1))
  const format = flags.text('format') || (quiet ? '' : (context.config.tasksFormat ?? ''))
  const indent = format === '' || format.startsWith('table') ? ' \\_ ' : ''
  const forPeople = format === '' ? context.pasteable : (text: string): string => text
  const rows = []
  for (const [i, { task, name }] of named.entries()) {
    const shown = named[i - 1]?.name === name ? indent + name : name
    const spec = task.Status.PortStatus?.Ports ? await names.serviceSpec(task.ServiceID ?? '') : undefined
    const node = await names.node(task.NodeID ?? '')
    rows.push(taskRow(task, { name: shown, node, spec }, context.clock.wallMs(), truncate, forPeople))
  }
  printListing(context, {
    format,
    quiet,
    table: '{{.ID}}\t{{.Name}}\t{{.Image}}\t{{.Node}}\t{{.DesiredState}}\t{{.CurrentState}}\t{{.Reason}}\t{{.Ports}}',
    raw: 'id: {{.ID}}\\nname: {{.Name}}\\nimage: {{.Image}}\\nnode: {{.Node}}\\ndesired_state: {{.DesiredState}}\\ncurrent_state: {{.CurrentState}}\\nerror: {{.Error}}\\nports: {{.Ports}}\\n',
    quietRaw: 'id: {{.ID}}',
    headers: {
      ID: 'ID',
      Name: 'NAME',
      Image: 'IMAGE',
      Node: 'NODE',
      DesiredState: 'DESIRED STATE',
      CurrentState: 'CURRENT STATE',
      Error: 'ERROR',
      Cause: 'CAUSE',
      Reason: 'ERROR',
      Ports: 'PORTS',
    },
    rows,
  })
  // Log lines of failed tasks are only for human readers. They go to stderr, so that stdout contains only the table.
  if (format !== '' || quiet || (truncate && !context.stdout.isTTY)) return
  const said = truncate ? '' : tasks.map(({ Status }) => causeLine(Status.Cause, 'with-output')).join('\n')
  const lines = await lastLines(context, inTrouble(named, context.clock.wallMs()), said)
  if (lines.length > 0) context.stderr.write(`\n${lines.join('\n')}\n`)
}

/**
 * The index of the first task that runs, or 0. A task that was told to stop is the last choice, even after one whose container is still
 * starting: on a node that is down, it keeps the state `running`.
 */
function indexOfRunning(tasks: readonly TaskJson[]): number {
  const choices = [
    tasks.findIndex((task) => task.Status.State === 'running' && isWanted(slotTask(task))),
    tasks.findIndex((task) => task.Status.State === 'starting' && isWanted(slotTask(task))),
    tasks.findIndex((task) => task.Status.State === 'running'),
  ]
  return choices.find((index) => index >= 0) ?? 0
}

/** Returns the last failed task of each service. A failure is skipped if it is old and its slot has a running task again. */
function inTrouble(named: readonly { readonly task: TaskJson; readonly name: string }[], nowMs: number): FailedTask[] {
  const running = new Set(named.filter(({ task }) => task.Status.State === 'running').map(({ name }) => name))
  const current = named.filter(
    ({ task, name }) => !running.has(name) || nowMs - parseTime(task.Status.Timestamp ?? '') < RECENT_MS,
  )
  return [...groupBy(current, ({ task }) => task.ServiceID ?? '').values()].flatMap((ofService) => {
    const last = lastFailed(ofService.map(({ task }) => task))
    return ofService.filter(({ task }) => task === last).map(({ task, name }) => ({ id: task.ID, name }))
  })
}

interface TaskNames {
  readonly name: string
  readonly node: string
  /** The service's spec, whose labels may limit the addresses of published ports. */
  readonly spec: ServiceSpec | undefined
}

function taskRow(
  task: TaskJson,
  { name, node, spec = {} }: TaskNames,
  nowMs: number,
  truncate: boolean,
  forPeople: (text: string) => string,
) {
  const error = task.Status.Err ?? ''
  const image = task.Spec?.ContainerSpec?.Image ?? ''
  const age = humanDuration(nowMs - parseTime(task.Status.Timestamp ?? '')).toLowerCase()
  const { Cause: cause, KilledAfterMs: killedAfterMs } = task.Status
  const wait = unsaidWait(task)
  const quoted = (text: string, width: number) =>
    text === '' ? '' : `"${truncate ? ellipsis(forPeople(text), width) : forPeople(text)}"`
  return row(
    '*task.taskContext',
    {
      ID: truncate ? task.ID.slice(0, ID_WIDTH) : task.ID,
      Name: name,
      Image: truncate ? displayImage(image) : image,
      Node: node,
      DesiredState: capitalize(task.DesiredState),
      CurrentState: `${capitalize(task.Status.State)} ${age} ago`,
      Error: quoted(error, MAX_ERROR_WIDTH),
      Ports: (task.Status.PortStatus?.Ports ?? []).flatMap((port) => publishedTexts(port, spec)).join(','),
    },
    {
      // Extra fields that only templates can use, so that the field `Error` and the JSON of a row stay the same as in Docker.
      Cause: withForcedStop(causeLine(cause, 'with-output'), killedAfterMs),
      Reason: wait
        ? quoted(waitLine(wait, nowMs), Infinity)
        : quoted(
            withForcedStop(withCause(error, cause, 'with-output'), killedAfterMs),
            cause || killedAfterMs ? MAX_CAUSE_WIDTH : MAX_ERROR_WIDTH,
          ),
    },
  )
}
