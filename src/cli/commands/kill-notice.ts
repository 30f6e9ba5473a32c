// Tells the user, at the end of a deployment, which of the old tasks had to be killed after their grace period. The deployment's result
// does not depend on it, so a request that fails here is ignored.

import { type ForcedStop, forcedStopLines } from '../../api/observe/forced-stop.ts'
import type { TaskJson } from '../../api/responses/docker-json.ts'
import { isTerminal } from '../../api/spec.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import { printable } from '../../lib/text/escape-units.ts'
import type { Context } from '../command.ts'
import { NameResolver } from '../docker/names.ts'
import { ignoreCliError } from '../line/cli-error.ts'
import type { Filters } from '../line/flags.ts'
import type { ProgressDisplay } from '../output/progress-display.ts'

/** Runs `wait`, and then names the tasks that were killed meanwhile. */
export async function withKillNotice<T>(context: Context, filters: Filters, wait: () => Promise<T>): Promise<T> {
  const before = await readTasks(context, filters)
  const result = await wait()
  await noteKills(context, filters, before)
  return result
}

/** @param before the tasks at the start of the deployment. Those that had ended by then belong to an earlier one. */
export async function noteKills(
  context: Context,
  filters: Filters,
  before: readonly TaskJson[] = [],
  display?: ProgressDisplay,
): Promise<void> {
  const ids = new Set(before.filter(({ Status }) => !isTerminal(Status.State)).map(({ ID }) => ID))
  if (ids.size === 0 || context.interrupted().aborted) return
  const names = new NameResolver(await context.client(), true)
  const stops: ForcedStop[] = []
  for (const { ID, ServiceID = '', Slot, NodeID = '', Status } of await readTasks(context, filters)) {
    if (!ids.has(ID) || !Status.KilledAfterMs) continue
    const name = `${await names.service(ServiceID)}.${Slot || (await names.node(NodeID))}`
    stops.push({ name: printable(name), graceMs: Status.KilledAfterMs })
  }
  for (const line of forcedStopLines(stops.sort((a, b) => compareNatural(a.name, b.name)))) {
    // On a terminal, the next line of progress would overwrite the note.
    display?.keepFooter()
    context.stderr.write(`Note: ${line}.\n`)
  }
}

async function readTasks(context: Context, filters: Filters): Promise<readonly TaskJson[]> {
  const client = await context.client()
  return (await client.json<TaskJson[]>('GET', '/tasks', { filters }).catch(ignoreCliError)) ?? []
}
