// `swarmctl export`: checks, plans, and writes the folder.

import { resolve } from 'node:path'
import { errorMessage } from '../../../lib/errors.ts'
import { withoutLinks } from '../../../lib/files/byte-names.ts'
import { isInFolder } from '../../../lib/files/local-path.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { untilInterrupted } from '../compose/cp-interruption.ts'
import { type FoundProject, findProject } from '../up/find-project.ts'
import { ownServices } from './cluster-state.ts'
import { requireFreeFolder, withDraft } from './draft.ts'
import { fillDraft } from './fill-draft.ts'
import { imageChoices } from './image-choices.ts'
import { layOut, storedOf } from './layout.ts'
import { mountOrigins } from './mount-origins.ts'
import type { ExportPlan } from './override.ts'
import { announceExport, keptHostnames, readCluster, readTasks } from './read-cluster.ts'
import { readProject } from './read-project.ts'
import { missingFiles, runningWriters, unreadableData } from './refusals.ts'
import { reportText } from './report.ts'
import { requireTar } from './tar.ts'
import { undeployedEdits } from './undeployed-edits.ts'

export async function exportProject(context: Context, flags: Flags): Promise<void> {
  if (flags.text('output') === '') throw new CliError('name the folder to write with -o FOLDER')
  const [output, isSnapshot] = [resolve(flags.text('output')), flags.on('snapshot')]
  requireTar()
  requireFreeFolder(output)
  const found = await findProject(context, flags)
  const client = await context.client()
  await announceExport(client, found.name)
  const plan = await planExport(client, found)
  const stored = storedOf(plan.layout)
  const writers = runningWriters(stored, plan.cluster)
  refuse(unreadableData(stored, plan.cluster) ?? missingFiles(plan) ?? withinData(output, plan))
  if (!isSnapshot) refuse(writers)
  const edits = await undeployedEdits(context, flags, plan)
  for (const warning of plan.project.warnings) context.stderr.write(`${warning}\n`)
  context.stderr.write(`Exporting ${found.name} to ${printable(output)}\n`)
  const losses: string[] = []
  const warn = (text: string): void => void losses.push(text)
  await untilInterrupted(context, (signal) =>
    withDraft(output, signal, async (scratch) => {
      const folder = await fillDraft({ plan, client, isSnapshot, scratch, output, signal, warn })
      // Each node watches only while it reads.
      if (!isSnapshot) refuse(runningWriters(stored, { ...plan.cluster, ...(await readTasks(client)) }))
      return folder
    }).catch((error: unknown) => {
      const reason = signal.aborted ? 'the export was interrupted' : printable(errorMessage(error))
      throw new CliError(`${reason}\nNothing was exported.`)
    }),
  )
  context.stdout.write(
    context.pasteable(reportText(plan, { output, wasWritten: writers !== undefined, edits, losses })),
  )
}

async function planExport(client: ApiClient, found: FoundProject): Promise<ExportPlan> {
  const project = readProject(found)
  const cluster = await readCluster(client, found.name)
  if (ownServices(cluster).length === 0)
    throw new CliError(
      `the project ${found.name} is not deployed, so its images are unknown: run \`${PROGRAM} up\` and \`${PROGRAM} compose stop\` first`,
    )
  const layout = layOut(project, mountOrigins(project, cluster))
  const hostnames = await keptHostnames(client, project, cluster, layout)
  return { project, cluster, layout, hostnames, images: await imageChoices(client, project, cluster) }
}

/** This machine may be the folder's node, which would then read the export while it grows. */
function withinData(output: string, { layout }: ExportPlan): string | undefined {
  const around = layout.data.find(
    ({ name }) => name.startsWith('/') && isInFolder(withoutLinks(name), withoutLinks(output)),
  )
  return around && `${printable(output)} lies in the data folder ${printable(around.name)}: name a folder outside it`
}

function refuse(reason: string | undefined): void {
  if (reason !== undefined) throw new CliError(reason)
}
