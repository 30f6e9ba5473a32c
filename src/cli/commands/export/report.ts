// What `export` prints when the folder is whole. Pure.

import { printable } from '../../../lib/text/escape-units.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { hostnameOf } from './cluster-state.ts'
import { addedName } from './compose-files.ts'
import type { ImageChoice } from './image-choices.ts'
import { storedOf } from './layout.ts'
import { leftBehind } from './left-behind.ts'
import { type ExportPlan, exportedName } from './override.ts'

export interface Outcome {
  readonly output: string
  /** whether a service could write during the export */
  readonly wasWritten: boolean
  /** what tar has left out */
  readonly losses: readonly string[]
  /** as in `Filled` */
  readonly saved: ReadonlyMap<string, string>
}

export function reportText(plan: ExportPlan, { output, wasWritten, saved, losses }: Outcome): string {
  const { project, cluster, layout, images } = plan
  const nodes = [...new Set(storedOf(layout).map(({ nodeId }) => hostnameOf(cluster, nodeId)))].sort()
  const data = [
    ...layout.data.map(({ nodeId, name, place }) => `./${place} from ${hostnameOf(cluster, nodeId)}/${name}`),
    ...layout.changes.map(
      ({ nodeId, name, place }) => `./${place} with its changes from ${hostnameOf(cluster, nodeId)}/${name}`,
    ),
    ...layout.copies.map(({ path, place }) => `./${place} from ${path}`),
  ]
  const commands = [
    shellText(['cd', output]),
    ...[...saved.values()].map((place) => `docker load -i ${place}`),
    'docker compose up -d',
  ]
  return [
    section('Data:', data),
    section(
      'Images:',
      [...images].map(([key, choice]) => `${key}: ${imageText(choice, saved)}`),
    ),
    section('Compose cannot take along:', leftBehind(plan)),
    project.whyMerged &&
      `Compose reads ${addedName('merged', project)} in place of the project's files, because ${printable(project.whyMerged)}.\n`,
    section('WARNING: some files have lost attributes on this file system. For example:', losses),
    wasWritten &&
      nodes.length > 1 &&
      `WARNING: the data of each node is of one moment, but that of ${nodes.join(' and ')} is not of the same. Stop the project if all must fit together.\n`,
    section(`Exported ${project.stack}. To run it as the project ${exportedName(project.stack)}:`, commands),
  ]
    .filter(Boolean)
    .join('')
}

function imageText(choice: ImageChoice, saved: Outcome['saved']): string {
  if (choice.kind === 'built') return 'Compose builds it from the exported files'
  if (choice.kind === 'pinned') return `pinned to ${choice.image}`
  const where = saved.has(choice.image) ? 'so it is in the folder' : 'and no node has it, so Compose must pull it'
  return `${choice.image} has no digest of a registry, ${where}`
}

function section(heading: string, lines: readonly string[]): string {
  return lines.length === 0 ? '' : `${heading}\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`
}
