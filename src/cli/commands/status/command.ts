// `swarmctl status` shows what is wrong now and what to do about it. It exits with 1 if anything is wrong.

import type { StatusJson } from '../../../api/observe/problems.ts'
import type { Command, Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flags, formatFlag, switchType } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { formatAnswer } from '../../output/format-answer.ts'
import { readStatus } from './read-status.ts'
import { statusText } from './status-text.ts'

async function run(context: Context, flags: Flags, stacks: readonly string[]): Promise<void> {
  const status = await readStatus(context, stacks)
  context.stdout.write(output(status, flags, context.clock.wallMs()))
  if (status.Problems.length > 0) throw new CliError('')
}

function output(status: StatusJson, flags: Flags, nowMs: number): string {
  if (flags.text('format') !== '') return formatAnswer('swarmctl.status', status, flags.text('format'))
  if (flags.on('quiet')) return status.Problems.map(({ Key }) => `${Key}\n`).join('')
  return statusText(status, nowMs, flags.on('all') ? 'all' : 'folded')
}

export const statusCommand: Command = {
  name: 'status',
  usage: '[OPTIONS] [STACK...]',
  summary: 'Show what is wrong now, and what to do',
  examples: `  # The whole cluster; the exit code is 1 if anything is wrong
  ${PROGRAM} status

  # One stack, at the end of a pipeline
  ${PROGRAM} status shop

  # For a program
  ${PROGRAM} status --format '{{range .Problems}}{{println .Summary}}{{end}}'`,
  flags: [
    { name: 'all', short: 'a', type: switchType, help: 'Show every problem in full' },
    { ...formatFlag, help: "Format output as JSON ('json') or using a Go template" },
    { name: 'quiet', short: 'q', type: switchType, help: 'Only display the keys of the problems' },
  ],
  operands: { min: 0, max: undefined },
  completeOperand: 'stack',
  run,
}
