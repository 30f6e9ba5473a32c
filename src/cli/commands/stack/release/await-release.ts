// Waits for a stored release and prints its result. The command succeeds only if this release becomes live, not if a later one does.

import { preStartSteps } from '../../../../api/hooks/pre-start.ts'
import type { ReleaseAnswer, ReleaseJson } from '../../../../api/releases/json.ts'
import type { TaskJson } from '../../../../api/responses/docker-json.ts'
import { SCHEDULE } from '../../../../api/settings/schedules.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import { shortMessage } from '../../../../lib/text/short-message.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import { INTERRUPTED_EXIT_CODE } from '../../../line/interruption.ts'
import { PROGRAM } from '../../../line/program.ts'
import { columnsOf } from '../../../output/progress-display.ts'
import { blockLines } from '../../failure/failure-block.ts'
import { type FailedService, FailureReport, isOnTerminal } from '../../failure/failure-report.ts'
import { withKillNotice } from '../../kill-notice.ts'
import { plannedFilters, stackServices } from '../stack-objects.ts'
import { backgroundText, lateLines, timeoutText, waitForServices, warnOfOptional } from '../wait.ts'
import type { ReleaseFlags } from './release-flags.ts'
import type { ReleaseWatch, Watched } from './release-watch.ts'
import { isLive, type StackReleases, titleOf } from './stack-releases.ts'

export interface Awaiting extends ReleaseFlags {
  readonly releases: StackReleases
  readonly watch: ReleaseWatch
}

/**
 * Waits for the release in the leader's answer, and prints the result.
 * @param asked returns true for the services that the command is about
 * @returns false if the user has pressed Ctrl-C on a terminal, or only optional dependencies have failed
 * @throws {CliError} unless the release is live or, with `detach`, in progress
 */
export async function awaitRelease(
  context: Context,
  { Outcome, Release: release }: ReleaseAnswer,
  asked: (service: string) => boolean,
  options: Awaiting,
): Promise<boolean> {
  if (Outcome === 'new') return await awaitStored(context, release, options)
  context.stdout.write(`Stack ${release.Stack} is unchanged since release ${release.Number}\n`)
  const isUnderWay = release.State === 'running' && ['deploy', 'rollback', 'take-back'].includes(release.Cause)
  return await (isUnderWay ? awaitStored(context, release, options) : awaitUnchanged(context, release, asked, options))
}

async function awaitStored(context: Context, stored: ReleaseJson, options: Awaiting): Promise<boolean> {
  const { watch, detach } = options
  const watched = detach
    ? { release: await watch.untilApplied(stored), open: [] }
    : await withKillNotice(context, plannedFilters(stored.Stack), () => watch.follow(stored))
  const { release } = watched
  if (isLive(release)) {
    for (const { Service, Reason } of release.Steps)
      if (Reason) context.stderr.write(`Warning: ${Service}: ${printable(Reason)}\n`)
    context.stdout.write(`${titleOf(release)} is live\n`)
    return true
  }
  if (lacksOnlyOptional(release, options)) {
    warnOfOptional(context, failureOf(watched, 0).services)
    return false
  }
  if (release.State === 'running' && detach) {
    const waiting = release.Steps.filter(({ State }) => State === 'waiting')
    const lines = waiting.map(({ Service, Reason = '' }) => `${Service}: ${printable(Reason)}\n`)
    context.stdout.write(context.pasteable(`${lines.join('')}${titleOf(release)} is under way\n`))
    return true
  }
  if (release.State === 'running' && context.interrupted().aborted) {
    if (!options.quiet) context.stdout.write(context.pasteable(`${backgroundText(release.Stack)}\n`))
    failUnlessInteractive(context, `${titleOf(release)} is not live yet`)
    return false
  }
  const explain = isOnTerminal(context) ? closingBlock : pipedLines
  throw new CliError(await explain(context, failureOf(watched, options.timeoutMs), options))
}

function lacksOnlyOptional({ State, Steps, TakenBackBy }: ReleaseJson, { optional = [] }: Awaiting): boolean {
  const undone = Steps.filter((step) => step.State !== 'done')
  const isOptional = undone.every((step) => step.State === 'failed' && optional.includes(step.Service))
  return State === 'failed' && TakenBackBy === undefined && undone.length > 0 && isOptional
}

async function closingBlock(context: Context, failure: ReleaseFailure, options: Awaiting): Promise<string> {
  const { services, timeout, held, verdict, takenBackBy } = failure
  const report = new FailureReport(context, options.releases)
  const findings = await report.findings(services)
  const notes = [[...timeout, `${verdict}.`, ...held].join(' ')]
  if (takenBackBy === undefined) return await report.block(findings, notes, services)
  const footer = ['', ...blockLines({ findings, notes: [], states: [], next: undefined }, columnsOf(context.stdout))]
  const back = await followAutomaticRollback(context, takenBackBy, options, footer)
  const further = back.failure?.services ?? []
  const all = [...services.filter(({ name }) => !further.some((one) => one.name === name)), ...further]
  return await report.block([...findings, ...(await report.findings(further))], [...notes, ...back.lines], all)
}

async function pipedLines(context: Context, failure: ReleaseFailure, options: Awaiting): Promise<string> {
  const { services, reasons, held, verdict, takenBackBy } = failure
  const report = new FailureReport(context, options.releases)
  const lines = [...reasons, ...(await report.lastLines(services, reasons)), ...held]
  // The verdict stays the last line, where scripts look for it.
  if (takenBackBy === undefined) return [...lines, ...(await report.outcome(services)), verdict].join('\n')
  context.stderr.write(`${shortMessage([...lines, verdict].join('\n'))}\n`)
  const back = await followAutomaticRollback(context, takenBackBy, options, [])
  return [...(back.failure ? [await pipedLines(context, back.failure, options)] : []), ...back.lines].join('\n')
}

/** Waits for the services even if the deployment changes nothing, because they may have failed since their release. */
async function awaitUnchanged(
  context: Context,
  release: ReleaseJson,
  isAwaited: (service: string) => boolean,
  choice: Awaiting,
): Promise<boolean> {
  if (choice.detach) return true
  const services = await stackServices(await context.client(), release.Stack)
  const deployed = services
    .map(({ ID, Spec, UpdateStatus }) => ({
      id: ID,
      name: Spec.Name ?? '',
      before: Spec,
      rollbackWanted: UpdateStatus?.State?.startsWith('rollback') === true,
    }))
    .filter(({ name }) => isAwaited(name))
    .sort((a, b) => compareText(a.name, b.name))
  await waitForServices(context, release.Stack, deployed, choice, new FailureReport(context, choice.releases))
  if (!context.interrupted().aborted) return true
  failUnlessInteractive(context, `The services of stack ${release.Stack} have not converged yet`)
  return false
}

/**
 * Makes Ctrl-C an error unless a person is at a terminal. A cancelled CI job must not exit with 0, which would mean that the release is
 * live.
 */
function failUnlessInteractive(context: Context, message: string): void {
  if (!context.stdout.isTTY || context.environment.CI) throw new CliError(message, INTERRUPTED_EXIT_CODE)
}

async function followAutomaticRollback(
  context: Context,
  number: number,
  options: Awaiting,
  footer: readonly string[],
): Promise<{ readonly lines: readonly string[]; readonly failure?: ReleaseFailure }> {
  const { releases, watch, detach } = options
  const stored = await watch.find(number)
  if (!stored) return { lines: [`Release ${number}, which rolls it back, no longer exists.`] }
  const target = `release ${stored.Restores ?? 0}`
  context.stdout.write(`Rolling back: release ${number} restores ${target}\n`)
  const note = await migrationNote(releases, stored)
  const watched = detach ? { release: stored, open: [] } : await watch.follow(stored, footer)
  const { release } = watched
  if (isLive(release))
    return {
      lines: [
        `Stack ${release.Stack} has returned to ${target}${release.Message && `, and ${printable(release.Message)}`}.`,
        ...note,
        ...(await runningJobs(context, release)),
      ],
    }
  const notes = [...(release.Message ? [`The rollback ${printable(release.Message)}.`] : []), ...note]
  if (release.State === 'running')
    return { lines: [`The rollback to ${target} continues in the background.`, ...notes] }
  const end = `The rollback to ${target} has ${release.State === 'failed' ? 'failed too' : 'not ended'}: \`${PROGRAM} stack ps ${release.Stack}\` shows what runs.`
  return { lines: [end, ...notes], failure: failureOf(watched, 0) }
}

/** Describes the stack's jobs that are still running, because an automatic rollback lets a migration finish. */
async function runningJobs(context: Context, { Stack }: ReleaseJson): Promise<readonly string[]> {
  const client = await context.client()
  const filters = plannedFilters(Stack)
  try {
    const tasks = await client.json<TaskJson[]>('GET', '/tasks', { filters })
    const running = new Set(tasks.filter(({ Status }) => Status.State === 'running').map(({ ServiceID }) => ServiceID))
    return (await stackServices(client, Stack))
      .filter(({ ID, JobStatus }) => JobStatus && !JobStatus.Scheduled && running.has(ID))
      .map(
        ({ Spec: { Name } }) =>
          `The job ${Name} still runs, and may finish: \`${PROGRAM} service logs ${Name}\` shows its output.`,
      )
  } catch (error) {
    if (error instanceof CliError) return []
    throw error
  }
}

interface ReleaseFailure {
  readonly services: readonly FailedService[]
  /** the lines about them for a pipe */
  readonly reasons: readonly string[]
  /** These two have one line or none. */
  readonly timeout: readonly string[]
  readonly held: readonly string[]
  readonly verdict: string
  readonly takenBackBy: number | undefined
}

function failureOf({ release, open }: Watched, timeoutMs: number): ReleaseFailure {
  const { State, Steps } = release
  const reason = release.Reason ? `: ${printable(release.Reason)}` : ''
  const failed = Steps.filter((step) => step.State === 'failed')
  const hasTimedOut = timeoutMs > 0 && (State === 'running' || failed.some((step) => step.TimedOut)) && open.length > 0
  const held = Steps.filter((step) => step.State === 'waiting').map(({ Service }) => Service)
  const goesOn = hasTimedOut && failed.every((step) => step.TimedOut) && !release.RollbackOnFailure
  const end = State === 'overtaken' ? 'is not live' : State === 'running' || goesOn ? 'is not live yet' : 'has failed'
  const reasons = [
    ...failed
      .filter((step) => !(hasTimedOut && step.TimedOut))
      .map(({ Service, Reason = 'failed' }) => `${Service}: ${printable(Reason)}`),
    ...(hasTimedOut ? lateLines(timeoutMs, open) : []),
  ]
  const services = Steps.flatMap((step): readonly FailedService[] => {
    const { Service: name, Reason = 'failed', TaskID: taskId } = step
    const late = hasTimedOut ? open.find((one) => one.name === name) : undefined
    return late || failed.includes(step) ? [{ name, reason: late?.line ?? Reason, taskId }] : []
  })
  return {
    services,
    reasons,
    timeout: hasTimedOut ? [timeoutText(timeoutMs)] : [],
    held: held.length > 0 && State === 'failed' ? [`Held back, and unchanged: ${held.join(', ')}`] : [],
    verdict: `${titleOf(release)} ${end}${reason}`,
    takenBackBy: release.TakenBackBy,
  }
}

const NOTE = 'A migration is not undone'

/**
 * Returns a warning that the manual or automatic rollback `back` restores specs but not data. There is no warning if no job and no hook,
 * which might have migrated a database, has run since the restored release.
 */
export async function migrationNote(releases: StackReleases, back: ReleaseJson): Promise<readonly string[]> {
  const names = new Set<string>()
  try {
    for (const { Number: number, Cause } of await releases.list()) {
      const isLeft = number > (back.Restores ?? 0) && number < back.Number
      if (!isLeft || (Cause !== 'deploy' && Cause !== 'change')) continue
      const release = await releases.get(number, { withSpecs: true })
      for (const name of release ? migrators(release) : []) names.add(name)
    }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    return [`${NOTE}: changes made by jobs and hooks remain.`]
  }
  return names.size === 0 ? [] : [`${NOTE}: changes made by the jobs and hooks of ${[...names].join(', ')} remain.`]
}

/**
 * The services of a release that may have run a migration, as a job or in a `pre_start` hook. A service with hooks counts even if its step
 * is still `waiting`, because hooks run in that state.
 */
function migrators({ Steps, Services = [] }: ReleaseJson): readonly string[] {
  const specs = new Map(Services.map(({ Name, Spec }) => [Name, Spec]))
  return Steps.filter(({ Service, Action, State }) => {
    const { Mode = {}, Labels } = specs.get(Service) ?? {}
    const isJob = Mode.ReplicatedJob !== undefined || Mode.GlobalJob !== undefined
    const isRun = isJob && State !== 'waiting' && Labels?.[SCHEDULE.expression.label] === undefined
    return Action !== 'keep' && (isRun || preStartSteps(Labels).length > 0)
  }).map(({ Service }) => Service)
}
