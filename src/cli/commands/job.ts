// `swarmctl job` shows jobs and their runs, and starts, stops and pauses them. Labels give a job its schedule.

import type { JobJson, RunJson } from '../../api/cron/json.ts'
import { formatDuration } from '../../lib/go-text/fmt.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import { humanDuration } from '../../lib/go-text/units.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { Command, Context } from '../command.ts'
import { CliError } from '../line/cli-error.ts'
import { type Flags, formatFlag, quietFlag, switchType } from '../line/flags.ts'
import { PROGRAM } from '../line/program.ts'
import { printListing, row } from '../output/listing.ts'
import { followRun, jobPath, printKeptOutput, printOutput, readJob } from './job-output.ts'
import { pauseText } from './pause-text.ts'
import { removeEach } from './shared.ts'

async function list(context: Context, flags: Flags): Promise<void> {
  const jobs = await (await context.client()).json<JobJson[]>('GET', '/swarmd/jobs')
  const nowMs = context.clock.wallMs()
  const between = (fromMs: number, toMs: number): string => humanDuration(toMs - fromMs).toLowerCase()
  const rows = jobs
    .sort((a, b) => compareNatural(a.Name, b.Name))
    .map(({ ID, Name, Schedule = '', TimeZone = '', Next, PausedBy, CopyOf, Runs: [last] }) =>
      row('*job.jobContext', {
        ID,
        Name,
        Schedule,
        Zone: TimeZone,
        Next: Next ? `in ${between(nowMs, parseTime(Next))}` : pauseText({ PausedBy, CopyOf }),
        NextAt: toSeconds(Next),
        Last: last?.Started ? `${between(parseTime(last.Started), nowMs)} ago` : '',
        State: last?.State ?? '',
      }),
    )
  const format = flags.text('format') || (flags.on('quiet') ? '{{.Name}}' : '')
  printTable(context, format, ['Name', 'Schedule', 'Zone', 'Next', 'Last', 'State'], rows, ['ID', 'NextAt'])
}

async function history(context: Context, flags: Flags, [job = '']: readonly string[]): Promise<void> {
  const rows = (await readJob(context, job)).Runs.map((run) =>
    row('*job.runContext', {
      Run: String(run.Number),
      By: run.By,
      Due: toSeconds(run.Due),
      Started: toSeconds(run.Started),
      Ended: toSeconds(run.Ended),
      Took: durationOf(run),
      State: run.Times ? `${run.State} (${run.Times} times)` : run.State,
      Reason: (run.Reason ?? '').replaceAll('\n', ' '),
    }),
  )
  printTable(context, flags.text('format'), ['Run', 'By', 'Due', 'Started', 'Took', 'State', 'Reason'], rows, ['Ended'])
}

async function run(context: Context, flags: Flags, [job = '']: readonly string[]): Promise<void> {
  const client = await context.client()
  const { Number: number } = await client.json<{ Number: number }>('POST', `${jobPath(job)}/run`)
  if (flags.on('detach')) {
    context.stdout.write(`${number}\n`)
    return
  }
  const { State, Reason, ExitCode = 1 } = await followRun(context, job, number)
  if (State === 'succeeded') return
  const exitCode = ExitCode >= 1 && ExitCode <= 255 ? ExitCode : 1
  throw new CliError(`run ${number} of ${job} ${State}${Reason ? `: ${Reason}` : ''}`, exitCode)
}

async function logs(context: Context, flags: Flags, [job = '', wanted]: readonly string[]): Promise<void> {
  const { ID, Runs } = await readJob(context, job)
  const found = Runs.find((one) => (wanted === undefined ? one.Started : String(one.Number) === wanted))
  if (!found && wanted === undefined) throw new CliError(`job ${job} has not run yet`)
  if (!found) throw new CliError(`job ${job} has no run ${wanted}: \`${PROGRAM} job history ${job}\` lists them`)
  const { Number: number, State, Started, Reason, Iteration, Logs = [] } = found
  context.endWithReader(0)
  if (State === 'running' && flags.on('follow')) await followRun(context, job, number)
  else if (Logs.length > 0 || State === 'running') await printOutput(context, Logs)
  else if (!Started) throw new CliError(`run ${number} of ${job} was ${State}: ${Reason}`)
  else if (Iteration === undefined || !(await printKeptOutput(context, ID, Iteration)))
    throw new CliError(`run ${number} of ${job} has no logs: it had no container, or later runs have replaced them`)
}

function jobAction(name: string, summary: string): Command {
  return {
    name,
    usage: 'JOB [JOB...]',
    summary,
    examples: `  ${PROGRAM} job ${name} shop_backup`,
    flags: [],
    operands: { min: 1, max: undefined },
    completeOperand: 'service',
    run: async (context, _flags, jobs) => {
      const client = await context.client()
      await removeEach(context, jobs, (job) => client.text('POST', `${jobPath(job)}/${name}`))
    },
  }
}

function printTable(
  context: Context,
  format: string,
  columns: readonly string[],
  rows: readonly ReturnType<typeof row>[],
  otherFields: readonly string[],
): void {
  const table = columns.map((name) => `{{.${name}}}`).join('\t')
  const headers = Object.fromEntries([...columns, ...otherFields].map((name) => [name, name.toUpperCase()]))
  printListing(context, { format, table, headers, rows })
}

function toSeconds(time = ''): string {
  return time.replace(/\.\d+Z$/, 'Z')
}

function durationOf({ Started, Ended }: RunJson): string {
  if (!Started || !Ended) return ''
  return formatDuration(Math.max(0, Math.round((parseTime(Ended) - parseTime(Started)) / 1e3)) * 1e9)
}

export const jobCommands: readonly Command[] = [
  {
    name: 'history',
    usage: '[OPTIONS] JOB',
    summary: 'List the last runs of a job',
    examples: `  ${PROGRAM} job history --format '{{.Run}} {{.State}}' shop_backup`,
    flags: [formatFlag],
    operands: { min: 1, max: 1 },
    completeOperand: 'service',
    run: history,
  },
  {
    name: 'logs',
    usage: '[OPTIONS] JOB [RUN]',
    summary: 'Fetch the output of the last run of a job, or of an earlier one',
    examples: `  ${PROGRAM} job logs shop_backup 12`,
    flags: [{ name: 'follow', short: 'f', type: switchType, help: 'Follow the output until the run ends' }],
    operands: { min: 1, max: 2 },
    completeOperand: 'service',
    run: logs,
  },
  {
    name: 'ls',
    aliases: ['list'],
    usage: '[OPTIONS]',
    summary: 'List jobs with their schedules',
    examples: `  ${PROGRAM} job ls --format '{{.Name}} {{.NextAt}}'`,
    flags: [formatFlag, quietFlag('Only display names')],
    operands: { min: 0, max: 0 },
    run: list,
  },
  jobAction('pause', 'Pause the schedule of one or more jobs'),
  jobAction('resume', 'Resume the schedule of one or more jobs'),
  {
    name: 'run',
    usage: '[OPTIONS] JOB',
    summary: 'Run a job now, show its output and exit with its result',
    examples: `  ${PROGRAM} job run shop_backup`,
    flags: [{ name: 'detach', short: 'd', type: switchType, help: 'Print the number of the run and exit' }],
    operands: { min: 1, max: 1 },
    completeOperand: 'service',
    run,
  },
  jobAction('stop', 'Stop the current run of one or more scheduled jobs'),
]
