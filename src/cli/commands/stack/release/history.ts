// The commands that use a stack's kept releases: `stack history`, `stack inspect`, `stack diff` and `stack rollback`.

import { releaseDiff } from '../../../../api/releases/diff.ts'
import type { ReleaseJson } from '../../../../api/releases/json.ts'
import { CHANGES_EXIT_CODE } from '../../../../api/stacks/stack-plan.ts'
import { writeExactJson } from '../../../../lib/encoding/exact-json.ts'
import { quote } from '../../../../lib/go-text/fmt.ts'
import { humanDuration } from '../../../../lib/go-text/units.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import { parseTime } from '../../../../lib/time/clock.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { Flags } from '../../../line/flags.ts'
import { PROGRAM } from '../../../line/program.ts'
import { inspect } from '../../../output/inspect.ts'
import { printListing, row } from '../../../output/listing.ts'
import { bool, int, list, pointer, string, strings, struct, time } from '../../../output/shapes/shape.ts'
import { serviceSpecShape } from '../../../output/shapes/swarm.ts'
import { changeLines } from '../plan-text.ts'
import { serviceLine, warnOfService } from '../planned-services.ts'
import { checkStackName } from '../stack-objects.ts'
import { awaitRelease, migrationNote } from './await-release.ts'
import { releaseFlags } from './release-flags.ts'
import { ReleaseWatch } from './release-watch.ts'
import { StackReleases } from './stack-releases.ts'

const releaseShape = struct('swarmd.Release', {
  ...{ ID: string, Stack: string, Number: int, Cause: string, 'Restores?': int, User: string, Message: string },
  ...{ CreatedAt: time, 'EndedAt?': pointer(time), State: string, 'Reason?': string },
  ...{ RollbackOnFailure: bool, 'TakenBackBy?': int },
  Steps: list(
    struct('swarmd.ReleaseStep', {
      ...{ Service: string, 'ServiceID?': string, Action: string, State: string, 'Reason?': string, 'TaskID?': string },
    }),
  ),
  Services: list(
    struct('swarmd.ReleaseService', {
      ...{ Name: string, Image: string, Secrets: strings, Configs: strings, 'Spec?': pointer(serviceSpecShape) },
    }),
  ),
})

export interface History {
  readonly releases: StackReleases
  /** oldest first, never empty */
  readonly kept: readonly ReleaseJson[]
}

/** @throws {CliError} if the stack has no release */
async function readHistory(context: Context, stack: string): Promise<History> {
  checkStackName(stack)
  const releases = new StackReleases(await context.client(), context.clock, stack)
  const kept = await releases.list()
  if (kept.length === 0) throw new CliError(`no releases found in stack: ${stack}`)
  return { releases, kept }
}

/** Reads "12", "v12" or "#12". @throws {CliError} unless the history has this release */
function keptNumber({ releases: { stack }, kept }: History, text: string): number {
  const digits = /^[v#]?(\d{1,15})$/.exec(text.trim())?.[1]
  if (digits === undefined)
    throw new CliError(`invalid release ${quote(text)}: must be a number that "stack history" lists`)
  const numbers = kept.map((release) => release.Number)
  if (numbers.includes(Number(digits))) return Number(digits)
  throw new CliError(`stack ${stack} has no release ${Number(digits)}: it keeps ${numbers.join(', ')}`)
}

export async function listHistory(context: Context, flags: Flags, [stack = '']: readonly string[]): Promise<void> {
  const { kept } = await readHistory(context, stack)
  const rows = kept.map((release) =>
    row('*stack.releaseContext', {
      Number: String(release.Number),
      State: release.State,
      Cause: release.Restores === undefined ? release.Cause : `${release.Cause} to ${release.Restores}`,
      CreatedAt: release.CreatedAt,
      CreatedSince: `${humanDuration(context.clock.wallMs() - parseTime(release.CreatedAt))} ago`,
      User: printable(release.User),
      Message: printable(release.Message),
      Reason: printable(reasonOf(release)),
    }),
  )
  const format = flags.text('format') || 'table'
  printListing(context, {
    format: format === 'table' && flags.on('quiet') ? '{{.Number}}' : format,
    table: '{{.Number}}\t{{.State}}\t{{.Cause}}\t{{.CreatedSince}}\t{{.User}}\t{{.Message}}',
    headers: {
      ...{ Number: 'RELEASE', State: 'STATE', Cause: 'CAUSE', CreatedAt: 'CREATED AT', CreatedSince: 'CREATED' },
      ...{ User: 'USER', Message: 'MESSAGE', Reason: 'REASON' },
    },
    rows,
  })
}

function reasonOf({ Reason = '', Steps }: ReleaseJson): string {
  const failed = Steps.find(({ State }) => State === 'failed')
  return failed ? `${failed.Service}: ${failed.Reason ?? ''}` : Reason
}

export async function inspectRelease(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const [stack = '', ...given] = operands
  const history = await readHistory(context, stack)
  await inspect(context, {
    refs: given.length > 0 ? given : [String(history.kept.at(-1)?.Number)],
    format: flags.text('format'),
    shape: releaseShape,
    layout: 'daemon',
    fetch: async (ref) => writeExactJson(await whole(history, keptNumber(history, ref), flags.on('specs'))),
  })
}

export async function diffReleases(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const [stack = '', ...rest] = operands
  const given = rest.flatMap((text) => text.split(/\.{2,3}/))
  if (/^\d+$/.test(stack) && given.length === 1 && !(await hasHistory(context, stack)))
    throw new CliError(`name the stack first: ${context.commandPath} STACK ${operands.join(' ')}`)
  if (given.length > 2) throw new CliError('name two releases at most')
  const history = await readHistory(context, stack)
  const numbers = history.kept.map((release) => release.Number)
  const [from = numbers.at(-2), to = numbers.at(-1)] = given.map((text) => keptNumber(history, text))
  if (from === undefined || to === undefined) throw new CliError(`stack ${stack} has only one release`)
  const lines = differences(await whole(history, from, true), await whole(history, to, true))
  const head = `Stack ${stack}, from release ${from} to release ${to}`
  if (!flags.on('quiet'))
    context.stdout.write(lines.length === 0 ? `${head}: no difference.\n` : `${head}\n\n${lines.join('\n')}\n`)
  if (lines.length > 0) throw new CliError('', CHANGES_EXIT_CODE)
}

async function hasHistory(context: Context, stack: string): Promise<boolean> {
  return (await new StackReleases(await context.client(), context.clock, stack).list()).length > 0
}

async function whole({ releases }: History, number: number, withSpecs: boolean): Promise<ReleaseJson> {
  const release = await releases.get(number, { withSpecs })
  if (!release) throw new CliError(`stack ${releases.stack} has no release ${number}`)
  return release
}

function differences(from: ReleaseJson, to: ReleaseJson): readonly string[] {
  return releaseDiff(from, to).flatMap(({ name, change, fields }) => {
    if (change === 'hidden') return [`~ service ${name}: in values that are hidden from you, or empty`]
    return [`${{ added: '+', removed: '-', changed: '~' }[change]} service ${name}`, ...changeLines(fields)]
  })
}

/** `stack rollback` makes a new release with the specs of an earlier one. */
export async function rollBackStack(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const [stack = '', target] = operands
  const choice = releaseFlags(flags)
  const history = await readHistory(context, stack)
  const { releases } = history
  const asked = { ...(target !== undefined && { Number: keptNumber(history, target) }), Message: choice.message }
  const { State } = history.kept.find((one) => one.Number === asked.Number) ?? {}
  if (State === 'failed' || State === 'overtaken')
    context.stderr.write(
      `Release ${asked.Number} was never live. Its jobs and pre_start steps may not have run, and a rollback runs none.\n`,
    )
  const watch = new ReleaseWatch(context, releases, choice)
  const answer = await watch.whenFree(() =>
    releases.rollBack({ ...asked, Detach: choice.detach, TimeoutMs: watch.timeoutMs }),
  )
  const { Outcome, Release: release, Warnings } = answer
  if (Outcome === 'new') {
    context.stdout.write(`Rolling back: release ${release.Number} restores release ${release.Restores ?? 0}\n`)
    if (release.UndoesOnlyScale)
      context.stdout.write(context.pasteable(`${scaleNote(history, release.UndoesOnlyScale.EarlierVersion)}\n`))
    for (const { Service, ServiceID, Action } of release.Steps) {
      if (Action === 'remove') context.stdout.write(`Removing service ${Service}\n`)
      else if (Action !== 'keep')
        context.stdout.write(serviceLine(Service, Action === 'create' ? undefined : ServiceID))
    }
  }
  for (const [name, texts] of Object.entries(Warnings)) warnOfService(context, name, texts, { warnings: new Map() })
  if (Outcome === 'new') for (const line of await migrationNote(releases, release)) context.stderr.write(`${line}\n`)
  await awaitRelease(context, answer, () => true, { ...choice, releases, watch })
}

function scaleNote({ releases: { stack }, kept }: History, earlier: number | undefined): string {
  if (earlier === undefined) return 'This only undoes a scale. The history has no earlier version that was live.'
  const warning = kept.find((release) => release.Number === earlier)?.RollbackWarning
  return `This only undoes a scale. The earlier version is release ${earlier}: another \`${PROGRAM} stack rollback ${stack}\` returns to it.${warning ? ` ${printable(warning)}` : ''}`
}
