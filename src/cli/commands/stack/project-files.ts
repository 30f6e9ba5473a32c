// Turns the mounted files and folders of a project into secrets of its stack (api/stacks/project-files.ts).

import { createHash } from 'node:crypto'
import { basename, relative } from 'node:path'
import { LIMITS } from '../../../api/limits.ts'
import type { SecretReference, SecretSpec } from '../../../api/spec.ts'
import { PART_BYTES, PROJECT_PATH_LABEL, packedTargetText } from '../../../api/stacks/project-files.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { slashed } from '../../../lib/files/local-path.ts'
import { bytesSize } from '../../../lib/go-text/units.ts'
import { CliError } from '../../line/cli-error.ts'
import type { DesiredStack } from './desired-stack.ts'
import { packFiles, SMALLER_MOUNTS } from './pack-files.ts'

export interface ProjectMount {
  /** with the stack's prefix */
  readonly service: string
  /** an absolute path on this machine */
  readonly source: string
  readonly target: string
  readonly isReadOnly: boolean
}

/** A secret's name has 64 characters at most, and the rest is for the hash, the part and the version. */
const READABLE_CHARACTERS = 44

/**
 * Adds the secrets that hold the mounts' files, and the services' references to them. Mounts of services that `desired` lacks are skipped.
 * @param root the project's folder
 * @throws {CliError} if a file cannot be read, a link leaves the project, or the files pass a limit
 */
export function withProjectFiles(
  desired: DesiredStack,
  { stack, root }: { readonly stack: string; readonly root: string },
  mounts: readonly ProjectMount[],
): DesiredStack {
  const bySource = new Map<string, readonly SecretSpec[]>()
  let totalBytes = 0
  const secretsOf = (source: string): readonly SecretSpec[] => {
    const known = bySource.get(source)
    if (known) return known
    const pack = packFiles(root, source)
    totalBytes += pack.length
    if (totalBytes > LIMITS.projectFileBytes)
      throw new CliError(
        `the mounted files of the project have more than ${bytesSize(LIMITS.projectFileBytes)} together: ${SMALLER_MOUNTS}`,
      )
    const secrets = split(stack, slashed(relative(root, source)) || '.', pack)
    bySource.set(source, secrets)
    return secrets
  }
  const referencesOf = ({ source, target, isReadOnly }: ProjectMount): readonly SecretReference[] =>
    secretsOf(source).map(({ Name: SecretName = '' }, at, { length: parts }) => {
      const Name = packedTargetText({ part: at + 1, parts, isReadOnly, path: target })
      return { SecretName, File: { Name, UID: '0', GID: '0', Mode: 0o444 } }
    })
  const services = desired.services.map((wanted) => {
    const own = mounts.filter(({ service }) => service === wanted.Spec.Name)
    return { ...wanted, Secrets: [...wanted.Secrets, ...own.flatMap(referencesOf)] }
  })
  return { ...desired, services, secrets: [...desired.secrets, ...[...bySource.values()].flat()] }
}

/** The mounted path whose files a wanted secret holds; undefined for any other secret. */
export function packedPath({ secrets }: DesiredStack, secret: string | undefined): string | undefined {
  const path = secrets.find(({ Name }) => Name === secret)?.Labels?.[PROJECT_PATH_LABEL]
  return path === undefined || /^\.\.?(\/|$)/.test(path) ? path : `./${path}`
}

/** The names depend only on the path in the project, so that changed contents become a new version of the same secret. */
function split(stack: string, path: string, pack: Buffer): readonly SecretSpec[] {
  const hash = createHash('sha256').update(`${stack}/${path}`).digest('hex').slice(0, 8)
  const readable = `${stack}_${basename(path).replace(/[^a-zA-Z0-9]+/g, '-')}`
  const name = `${readable.slice(0, Math.max(READABLE_CHARACTERS, stack.length + 1))}-${hash}`
  return Array.from({ length: Math.ceil(pack.length / PART_BYTES) }, (_, at) => ({
    Name: at === 0 ? name : `${name}-${at + 1}`,
    Labels: { [STACK_LABEL]: stack, [PROJECT_PATH_LABEL]: path },
    Data: pack.subarray(at * PART_BYTES, (at + 1) * PART_BYTES).toString('base64'),
  }))
}
