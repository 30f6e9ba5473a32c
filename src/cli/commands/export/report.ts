// What `export` prints when the folder is whole. Pure.

import { parseBuiltImage } from '../../../api/images/built-image.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { PROGRAM } from '../../line/program.ts'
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
  /** as `undeployedEdits` returns them */
  readonly edits: readonly string[] | undefined
  /** what tar has left out */
  readonly losses: readonly string[]
}

export function reportText(plan: ExportPlan, { output, wasWritten, edits, losses }: Outcome): string {
  const { project, cluster, layout, images } = plan
  const nodes = [...new Set(storedOf(layout).map(({ nodeId }) => hostnameOf(cluster, nodeId)))].sort()
  const data = [
    ...layout.data.map(({ nodeId, name, place }) => `./${place} from ${hostnameOf(cluster, nodeId)}/${name}`),
    ...layout.changes.map(
      ({ nodeId, name, place }) => `./${place} with its changes from ${hostnameOf(cluster, nodeId)}/${name}`,
    ),
    ...layout.copies.map(({ path, place }) => `./${place} from ${path}`),
  ]
  const commands = [shellText(['cd', output]), 'docker compose up -d']
  return [
    section('Data:', data),
    section(
      'Images:',
      [...images].map(([key, choice]) => `${key}: ${imageText(choice)}`),
    ),
    section('Compose cannot take along:', leftBehind(plan)),
    project.whyMerged &&
      `Compose reads ${addedName('merged', project)} in place of the project's files, because ${printable(project.whyMerged)}.\n`,
    edits
      ? section("WARNING: Compose follows this folder's files and variables, which differ from what has run:", edits)
      : `WARNING: these files could not be compared with what has run. \`${PROGRAM} up --dry-run\` says why.\n`,
    section('WARNING: some files have lost attributes on this file system. For example:', losses),
    wasWritten &&
      nodes.length > 1 &&
      `WARNING: the data of each node is of one moment, but that of ${nodes.join(' and ')} is not of the same. Stop the project if all must fit together.\n`,
    section(`Exported ${project.stack}. To run it as the project ${exportedName(project.stack)}:`, commands),
  ]
    .filter(Boolean)
    .join('')
}

function imageText(choice: ImageChoice): string {
  if (choice.kind === 'pinned') return `pinned to ${choice.image}`
  const name = parseBuiltImage(choice.image) ? 'its build' : choice.image
  if (choice.kind === 'saved') return `${name} is in the folder, for ${choice.platform}`
  return `WARNING: no node has ${name}, so Compose builds or pulls what the files say`
}

function section(heading: string, lines: readonly string[]): string {
  return lines.length === 0 ? '' : `${heading}\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`
}
