// Waits until a service has converged and its tasks have stayed up for the monitor period (--update-monitor). The
// commands `service create`, `update`, `scale` and `rollback` wait unless the user gives --detach.

import { ServiceWatch, type WatchOptions } from '../../../api/convergence/service-watch.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { sleep } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import { INTERRUPTED_EXIT_CODE } from '../../line/interruption.ts'
import { PROGRAM } from '../../line/program.ts'
import { ProgressDisplay } from '../../output/progress-display.ts'
import { FailureReport } from '../failure/failure-report.ts'
import { checkWaitText, WaitNotice } from '../failure/wait-notice.ts'
import { noteKills } from '../kill-notice.ts'
import { waitForStop } from '../wait-for-stop.ts'
import { waitForMoveOut } from './wait-for-move-out.ts'

const POLL_MS = 200
/**
 * To find out whether a task's progress line already shows why the service waits, only this many characters of the reason are compared,
 * because the line may show the reason truncated.
 */
const REPEATED_LENGTH = 16

export interface WaitOptions extends WatchOptions {
  readonly quiet: boolean
  /** Set if the caller knows that the service has no replicas; otherwise the first answer of the daemon shows it. */
  readonly isScaledToZero?: boolean
}

/**
 * Returns when the service has converged or the user presses Ctrl-C.
 * @throws {CliError} if the update or rollback is paused, if tasks fail again and again, if no node fits, or if the managers have rolled
 * back the update. (docker exits with 0 after such a rollback, which hides the failure from scripts.) Also after Ctrl-C in a
 * scale to 0, because the user's next command may rely on the tasks having stopped.
 */
export async function waitForService(context: Context, serviceId: string, options: WaitOptions): Promise<void> {
  const display = options.quiet ? undefined : new ProgressDisplay(context.stdout, context.pasteable)
  const client = await context.client()
  const interrupted = context.interrupted()
  const reader = new RetryingReader(context.clock)
  const watch = new ServiceWatch(options)
  const report = new FailureReport(context)
  const notice = new WaitNotice(context, report, display)
  let outdated: readonly TaskJson[] | undefined
  let shownRollback = ''
  let isVerifying = false
  let showsWait = false
  let awaitsStop = options.isScaledToZero === true
  for (;;) {
    const reading = await reader.read(async () => {
      const service = await client.json<ServiceJson>('GET', `/services/${encodeURIComponent(serviceId)}`)
      const tasks = await client.json<TaskJson[]>('GET', '/tasks', {
        filters: { service: { [service.ID]: true }, '_up-to-date': { true: true } },
      })
      if (service.PreviousSpec) outdated ??= await otherTasks(client, service, tasks)
      const nodes = await client.json<NodeJson[]>('GET', '/nodes')
      return { service, tasks, outdated, nodes, wallMs: context.clock.wallMs() }
    })
    if (reading) {
      const { service } = reading
      awaitsStop = isScaledToZero(service)
      const { lines, stage, isRollingBack, waiting } = watch.look(reading, reader.nowMs())
      const message = service.UpdateStatus?.Message ?? ''
      if (isRollingBack && message !== '' && message !== shownRollback) {
        display?.update({ id: 'rollback', action: withoutSubject(message) })
        shownRollback = message
      }
      if (stage.kind === 'coming' || stage.kind === 'verifying') await notice.look([service], reading.nodes)
      for (const line of lines)
        display?.update(
          line,
          stage.kind === 'failed' || notice.explains(service.Spec.Name) ? line.taskState : undefined,
        )
      const isWaiting = stage.kind === 'coming' && waiting !== undefined && checkWaitText(reading.tasks) === ''
      if (isWaiting)
        display?.update(
          { id: 'new task', action: waiting },
          notice.explains(service.Spec.Name) ? 'see below' : undefined,
        )
      // A terminal keeps the line, so it must not go on naming a wait that is over.
      else if (showsWait && context.stdout.isTTY) display?.update({ id: 'new task', action: 'the wait is over' })
      showsWait = isWaiting
      if (stage.kind === 'failed' || stage.kind === 'converged') display?.footer([])
      if (stage.kind === 'failed' || stage.kind === 'converged')
        await noteKills(context, { service: { [service.ID]: true } }, outdated, display)
      if (stage.kind === 'failed') {
        const said = [stage.reason, ...(stage.next ? [`${stage.next}.`] : [])]
        // The tasks are now those of another update, and a rollback would undo that one.
        if (stage.isOvertaken) throw new CliError(said.join('\n'))
        throw await report.error(said, [{ name: service.Spec.Name ?? service.ID, reason: said.join('. ') }])
      }
      if (stage.kind === 'converged') {
        if (awaitsStop && !(await waitUntilStopped(context, service, display))) break
        for (const warning of new Set(reading.tasks.flatMap(({ Status }) => Status.Warning ?? [])))
          context.stderr.write(`Warning: ${printable(warning)}\n`)
        if (service.JobStatus) display?.message(jobOutcome(service.JobStatus))
        else display?.update({ id: 'verify', action: `Service ${serviceId} converged` })
        return
      }
      if (stage.kind === 'verifying') {
        const seconds = Math.ceil(stage.leftMs / 1000)
        const what =
          seconds > 0 ? `Waiting ${seconds} seconds` : `Waiting for the ${isRollingBack ? 'rollback' : 'update'}`
        display?.update({ id: 'verify', action: `${what} to verify that tasks are stable...` })
      } else {
        if (isVerifying && service.UpdateWaitsFor !== 'port')
          display?.update({ id: 'verify', action: 'Detected task failure' })
        const isSaid = lines.some(({ action }) => action.startsWith(stage.why.slice(0, REPEATED_LENGTH)))
        const brief = notice.explains(service.Spec.Name) ? 'see below' : undefined
        if (!isSaid && stage.wait?.For === 'node') display?.update({ id: 'placement', action: stage.why }, brief)
        else if (!isSaid && (service.UpdateWaitsFor || stage.wait?.For === 'readiness'))
          display?.update({ id: 'waiting', action: stage.why }, brief)
        const check = checkWaitText(reading.tasks)
        if (check) display?.update({ id: 'verify', action: `A new task ${check}` })
      }
      notice.draw()
      isVerifying = stage.kind === 'verifying'
    }
    await sleep(context.clock, POLL_MS, interrupted)
    if (interrupted.aborted) break
  }
  if (awaitsStop)
    throw new CliError(
      `Interrupted: tasks of ${serviceId} may still run. They stop in the background.`,
      INTERRUPTED_EXIT_CODE,
    )
  if (isVerifying) return
  display?.keepFooter()
  display?.message('Operation continuing in background.')
  display?.message(`Use \`${PROGRAM} service ps ${serviceId}\` to check progress.`)
}

function isScaledToZero({ Spec, JobStatus }: ServiceJson): boolean {
  return Spec.Mode?.Replicated?.Replicas === 0 && !JobStatus
}

/**
 * People scale a service to 0 in order to work on its data, so the command must not end while a container still runs.
 * @returns false after Ctrl-C
 */
async function waitUntilStopped(
  context: Context,
  service: ServiceJson,
  display: ProgressDisplay | undefined,
): Promise<boolean> {
  const host = service.External
  if (host !== undefined) return await waitForMoveOut(context, service, host, display)
  const filters = { service: { [service.ID]: true } } as const
  const end = await waitForStop(context, { of: 'service', services: [service], filters }, display)
  if (end.kind !== 'stuck') return end.kind === 'stopped'
  throw new CliError(`${end.message}\n\`${PROGRAM} service ps ${service.Spec.Name ?? service.ID}\` shows their nodes.`)
}

/** The service's tasks that have an earlier spec. The caller reads them only once, because it needs only their failures. */
async function otherTasks(
  client: ApiClient,
  { ID }: ServiceJson,
  current: readonly TaskJson[],
): Promise<readonly TaskJson[]> {
  const known = new Set(current.map((task) => task.ID))
  const all = await client.json<TaskJson[]>('GET', '/tasks', { filters: { service: { [ID]: true } } })
  return all.filter((task) => !known.has(task.ID))
}

function jobOutcome({ Scheduled, Idle }: NonNullable<ServiceJson['JobStatus']>): string {
  if (Scheduled) return 'job scheduled'
  return Idle ? 'the job does not run again with this spec; a run in progress continues' : 'job complete'
}

/** Shortens "rollback completed" to "completed", because the progress line already begins with "rollback:". */
const withoutSubject = (message: string) => message.replace(/^rollback (?=\S)/, '')
