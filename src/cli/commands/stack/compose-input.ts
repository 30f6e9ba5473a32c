// Loads the Compose files that the command line names into one model.

import { resolve } from 'node:path'
import { isImageId } from '../../../api/images/image-id.ts'
import { LIMITS } from '../../../api/limits.ts'
import { parseReference } from '../../../api/validation/image-reference.ts'
import { readStdinWithin } from '../../../lib/files/read-file.ts'
import { ValueError } from '../../../lib/go-text/strconv.ts'
import type { Context } from '../../command.ts'
import { loadCompose, projectDirectory } from '../../compose/load.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { place } from '../../compose/node.ts'
import { damageInYaml } from '../../compose/parse-yaml.ts'
import type { ComposeFile } from '../../compose/project.ts'
import { BUILD_REASON } from '../../compose/service-keys.ts'
import { CliError, orExplain } from '../../line/cli-error.ts'
import { type Flag, type Flags, textsType } from '../../line/flags.ts'
import { decodeText, readText } from '../../line/text-file.ts'
import { csvValues } from '../shared.ts'

/** Standard input can be read only once, but a command may load its files several times. */
const STDIN_BYTES = new WeakMap<Context['stdin'], Promise<Buffer>>()

export const composeFlags: readonly Flag[] = [
  { name: 'compose-file', short: 'c', type: textsType, help: 'Path to a Compose file, or "-" to read from stdin' },
  {
    name: 'env-file',
    type: textsType,
    help: 'Files of variables for the Compose file (default ".env" beside it)',
  },
  {
    name: 'profile',
    type: textsType,
    help: 'Deploy services of this profile too ("*" for all)',
  },
]

export interface ComposeInputOptions {
  readonly skipInterpolation?: boolean
  readonly isBuilding?: boolean
  readonly onWarning: (warning: string) => void
}

/** @throws {CliError} */
export async function readCompose(
  context: Context,
  flags: Flags,
  { skipInterpolation = false, isBuilding = false, onWarning }: ComposeInputOptions,
): Promise<ComposeModel> {
  const names = csvValues(flags, 'compose-file')
  if (names.length === 0) throw new CliError('specify a Compose file (with --compose-file)')
  const { model, warnings } = loadCompose(await readComposeFiles(context, names), {
    directory: projectDirectory(names),
    environment: context.environment,
    envFiles: csvValues(flags, 'env-file'),
    profiles: flags.list('profile'),
    skipInterpolation,
    isBuilding,
  })
  for (const warning of warnings) onWarning(warning)
  return model
}

/** `-` is standard input. @throws {CliError} */
export async function readComposeFiles(context: Context, names: readonly string[]): Promise<readonly ComposeFile[]> {
  if (names.length > LIMITS.stackFiles) throw new CliError(`more than ${LIMITS.stackFiles} Compose files`)
  const files: ComposeFile[] = []
  for (const name of names) {
    files.push(
      name === '-'
        ? { name: 'stdin', text: await readStdin(context) }
        : { name, text: orExplain(() => readText(name, damageInYaml)), path: resolve(name) },
    )
  }
  return files
}

/** @throws {CliError} if a service has no image or an invalid image reference */
export function checkImages(model: ComposeModel): void {
  for (const [name, { image = '', build, keyAt, at }] of model.services) {
    if (image === '' && build) {
      throw new CliError(
        `${place(keyAt.get('build') ?? at)}: service ${name} has a build and no image: ${BUILD_REASON}`,
      )
    }
    const where = `${place(at)}: invalid image reference for service ${name}`
    if (image === '') throw new CliError(`${where}: no image specified`)
    // `parseReference` rejects image ids, but a service may use an image by its id.
    if (parseReference(image) || isImageId(image)) continue
    const lower = parseReference(image.toLowerCase())
    const path = lower?.domain === 'docker.io' && !image.includes('/') ? `library/${image}` : image
    const reason = lower ? `: repository name (${path}) must be lowercase` : ''
    throw new CliError(`${where}: invalid reference format${reason}`)
  }
}

async function readStdin({ stdin }: Context): Promise<string> {
  const bytes = STDIN_BYTES.get(stdin) ?? readStdinWithin(stdin, LIMITS.textFileBytes)
  STDIN_BYTES.set(stdin, bytes)
  try {
    return decodeText(await bytes, 'stdin', damageInYaml)
  } catch (error) {
    throw error instanceof ValueError ? new CliError(error.message) : error
  }
}
