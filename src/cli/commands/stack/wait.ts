// Waits until all services of a deployment have converged and their tasks have stayed up for the monitor period
// (--update-monitor). The display has one line for each service, and the final error names the services that failed.

import { failedDependency } from '../../../api/convergence/service-watch.ts'
import { ANY_STACK } from '../../../api/stack-plan.ts'
import { poll } from '../../../lib/async/poll.ts'
import { formatDuration } from '../../../lib/go-text/fmt.ts'
import type { Context } from '../../command.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { PROGRAM } from '../../line/program.ts'
import { ProgressDisplay } from '../../output/progress-display.ts'
import { explainedFailure } from '../wait-failure.ts'
import { type Deployed, readStack, ServiceWait } from './service-wait.ts'

export const POLL_MS = 200

export interface WaitOptions {
  readonly quiet: boolean
  /** 0: no timeout; the wait fails only if the services make no progress. */
  readonly timeoutMs: number
}

/**
 * Returns when all services have converged or the user presses Ctrl-C.
 * @param stack a stack's name, or ANY_STACK
 * @throws {CliError} with the name of each service that failed, was paused, rolled back or removed, or has not
 * converged within the timeout
 */
export async function waitForServices(
  context: Context,
  stack: string,
  deployed: readonly Deployed[],
  { quiet, timeoutMs }: WaitOptions,
): Promise<void> {
  const display = quiet ? undefined : new ProgressDisplay(context.stdout)
  const client = await context.client()
  const interrupted = context.interrupted()
  const startMs = context.clock.nowMs()
  const reader = new RetryingReader(context.clock)
  const waits = deployed.map((service) => new ServiceWait(service, timeoutMs > 0))
  const hasEnded = await poll(context.clock, { everyMs: POLL_MS, signal: interrupted }, async () => {
    const reading = await reader.read(() => readStack(client, stack))
    if (reading) {
      const { services, tasks, nodes } = reading
      const wallMs = context.clock.wallMs()
      const isAwaited = new Map(waits.map(({ name, isOpen }) => [name, isOpen]))
      for (const wait of waits.filter(({ isOpen }) => isOpen)) {
        wait.read(services.get(wait.id), { tasks: tasks.get(wait.id) ?? [], nodes, isAwaited, wallMs }, reader.nowMs())
        display?.update({ id: wait.name, action: wait.line })
      }
      giveUpDependents(waits)
    }
    const open = waits.filter(({ isOpen }) => isOpen)
    if (open.length === 0) return true
    if (timeoutMs > 0 && context.clock.nowMs() - startMs >= timeoutMs) {
      const unconverged = waits.filter(({ stage }) => stage.kind !== 'converged')
      throw await explainedFailure(context, [...failures(waits), ...lateLines(timeoutMs, open)], unconverged)
    }
    return false
  })
  if (!hasEnded) return display?.message(backgroundText(stack))
  const failed = waits.filter(({ stage }) => stage.kind === 'failed')
  if (failed.length > 0) throw await explainedFailure(context, failures(failed), failed)
}

/** Names the services that have not converged within the timeout. */
export function lateLines(
  timeoutMs: number,
  open: readonly { readonly name: string; readonly line: string }[],
): readonly string[] {
  return [
    `not converged after ${formatDuration(timeoutMs * 1e6)}:`,
    ...open.map(({ name, line }) => `  ${name}: ${line}`),
  ]
}

/** Docker's message after Ctrl-C. */
export function backgroundText(stack: string): string {
  const look = stack === ANY_STACK ? 'service ls' : `stack ps ${stack}`
  return `Operation continuing in background.\nUse \`${PROGRAM} ${look}\` to check progress.`
}

const failures = (waits: readonly ServiceWait[]) =>
  waits.flatMap(({ name, stage }) =>
    stage.kind === 'failed' ? [`${name}: ${[stage.reason, ...(stage.next ? [stage.next] : [])].join('. ')}`] : [],
  )

/** Ends the wait for services that depend on a failed service (depends_on), because they will not start. */
function giveUpDependents(waits: readonly ServiceWait[]): void {
  const failed = new Set(waits.filter(({ stage }) => stage.kind === 'failed').map(({ name }) => name))
  for (const wait of waits) {
    const reason = failedDependency(wait.stage, failed)
    if (reason) wait.giveUp(reason)
  }
}
