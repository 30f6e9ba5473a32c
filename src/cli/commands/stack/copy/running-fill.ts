// A copy that is getting its data while a command deploys it. The leader holds the stack's release until the data is whole.

import type { CopyFill } from '../../../../api/rbac/stack-copy.ts'
import type { StackCopyJson } from '../../../../api/volumes/copy-json.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import type { Context } from '../../../command.ts'
import { copyPath } from '../../../docker/stack-copy.ts'
import { CliError } from '../../../line/cli-error.ts'
import { PROGRAM } from '../../../line/program.ts'
import { followProgress, type Reading } from '../../volume/restore-progress.ts'
import type { WaitOptions } from '../wait.ts'

export class RunningFill {
  readonly #context: Context
  readonly #stack: string
  readonly #options: WaitOptions
  #isDone = false

  constructor(context: Context, stack: string, options: WaitOptions) {
    this.#context = context
    this.#stack = stack
    this.#options = options
  }

  /**
   * Shows the progress until the fill ends, or until Ctrl-C. The timeout counts only while nothing changes.
   * @throws {CliError} if the fill fails
   */
  async follow(): Promise<void> {
    if (this.#isDone) return
    const [stack, { quiet, timeoutMs }] = [this.#stack, this.#options]
    const client = await this.#context.client()
    const fill = await followProgress(this.#context, {
      title: `the fill of ${stack}`,
      advice: `The cluster keeps trying. ${removalText(stack)}`,
      isQuiet: quiet,
      ...(timeoutMs > 0 && { stallMs: timeoutMs }),
      read: async () => readingOf(stack, await client.json<StackCopyJson>('GET', copyPath(stack))),
    })
    this.#isDone = fill?.State === 'done'
    if (fill?.State !== 'failed') return
    const fate = fill.HasData
      ? 'The copy keeps its former data.'
      : `No service was started. The same command tries again. ${removalText(stack)}`
    throw new CliError(`cannot fill the copy ${stack}: ${printable(fill.Error ?? '')}\n${fate}`)
  }

  /** Runs a step that comes before the release is stored. Its refusal must not read as if nothing had changed. */
  async explaining<T>(step: () => Promise<T>): Promise<T> {
    try {
      return await step()
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      const state = `The copy ${this.#stack} exists and gets its data all the same. The same command deploys it.`
      throw new CliError(`${error.message}\n${state} ${removalText(this.#stack)}`, error.exitCode)
    }
  }
}

function removalText(stack: string): string {
  return `To remove the copy and its data, run: ${PROGRAM} down -p ${stack} --volumes`
}

function readingOf(stack: string, { Copy, Progress = [] }: StackCopyJson): Reading<CopyFill> {
  if (!Copy) throw new CliError(`the copy ${stack} was removed`)
  const { State, Pairs } = Copy.Fill
  if (State === 'running')
    return { volumes: Progress.map(({ Name, Text, Transfer }) => ({ name: Name, status: Text, transfer: Transfer })) }
  return { volumes: State === 'done' ? Pairs.map(({ To }) => ({ name: To, status: 'filled' })) : [], result: Copy.Fill }
}
