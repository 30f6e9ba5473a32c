// `swarmctl compose top` lists the processes of the project's containers in one table, as Compose does.

import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { CliError, collectErrors } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { alignColumns } from '../../output/table.ts'
import { atContainer, projectContainers } from './containers.ts'

interface TopJson {
  readonly Titles: readonly string[] | null
  readonly Processes: readonly (readonly string[])[] | null
}

const LAST_COLUMN = 'CMD'

export async function top(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const running = (await projectContainers(context, flags, names)).filter(({ isRunning }) => isRunning)
  const client = await context.client()
  const rows: ReadonlyMap<string, string>[] = []
  const errors = await collectErrors(running, async (container) => {
    const { key, path, task, node, isOneOff } = container
    const { Titles, Processes } = await atContainer(container, () =>
      client.json<TopJson>('GET', `${path}/top`, { headers: CLUSTER_VIEW }),
    )
    const replica = isOneOff ? '-' : String(task.Slot || node?.Description?.Hostname)
    for (const cells of Processes ?? [])
      rows.push(
        new Map([
          ['SERVICE', key],
          ['#', replica],
          ...(Titles ?? []).map((title, at) => [title, cells[at] ?? '-'] as const),
        ]),
      )
  })
  if (rows.length > 0) context.stdout.write(tableOf(rows))
  if (errors.length > 0) throw new CliError(errors.join('\n'))
}

/** The nodes' `ps` programs may print different columns. */
function tableOf(rows: readonly ReadonlyMap<string, string>[]): string {
  const found = new Set(rows.flatMap((row) => [...row.keys()]))
  const titles = [...found].sort((a, b) => Number(a === LAST_COLUMN) - Number(b === LAST_COLUMN))
  const lines = [titles, ...rows.map((row) => titles.map((title) => row.get(title) ?? '-'))]
  const text = lines.map((cells) => cells.map((cell) => printable(cell)).join('\t')).join('\n')
  return `${alignColumns(text, { minWidth: 4, padding: 2 })}\n`
}
