// Reads what a deployment must know of a stack that is a copy, or is about to become one.

import { LEVELS } from '../../../../api/feature-levels.ts'
import type { ComposeFolder } from '../../../../api/rbac/moved-in.ts'
import type { StackCopy } from '../../../../api/rbac/stack-copy.ts'
import type { ServiceSpec } from '../../../../api/spec.ts'
import type { VolumeJson } from '../../../../api/volumes/json.ts'
import { scopedName } from '../../../compose/names.ts'
import { type ApiClient, ignoreDaemonError } from '../../../docker/client.ts'
import { featureLevel } from '../../../docker/feature-level.ts'
import { readMovedIn } from '../../../docker/moved-in.ts'
import { readCopy } from '../../../docker/stack-copy.ts'
import { CliError } from '../../../line/cli-error.ts'
import { stackServices } from '../stack-objects.ts'
import type { CopyChoice } from './copy-flags.ts'

export interface CopySite {
  readonly stack: string
  readonly choice: CopyChoice
  /** undefined if the stack is no copy yet */
  readonly copy: StackCopy | undefined
  /** whether this command gives the stack the source's data */
  readonly isFilling: boolean
  readonly source: string
  /** the source's services; empty if it has none, or the user may not see them */
  readonly specs: readonly ServiceSpec[]
  /** the folders that the source has kept from Compose */
  readonly folders: readonly ComposeFolder[]
  /** of all stacks. Those of the source tell about it after `down`. */
  readonly volumes: readonly VolumeJson[]
}

/**
 * @returns undefined if the stack is no copy, and the flags do not ask for one
 * @throws {CliError} if the flags cannot work for this stack or cluster
 */
export async function readCopySite(
  client: ApiClient,
  stack: string,
  choice: CopyChoice,
): Promise<CopySite | undefined> {
  if (choice.Source === stack)
    throw new CliError(`${stack} cannot be a copy of itself: give the copy another name. Nothing was changed.`)
  if (choice.Source !== undefined && (await featureLevel(client)) < LEVELS.stackCopies)
    throw new CliError(
      `--data-from needs a cluster of swarmd at feature level ${LEVELS.stackCopies}: select one of its managers, or upgrade them all. Nothing was changed.`,
    )
  const copy = await readCopy(client, stack)
  const source = choice.Source ?? copy?.Source
  if (source === undefined) {
    if (choice.AllowsOutside === undefined) return undefined
    throw new CliError(`--allow-outside is for a copy, and ${stack} is none. Nothing was changed.`)
  }
  const [services = [], movedIn = {}, volumes] = await Promise.all([
    stackServices(client, source).catch(ignoreDaemonError),
    readMovedIn(client, source).catch(ignoreDaemonError),
    client.json<readonly VolumeJson[]>('GET', '/swarmd/volumes'),
  ])
  const isFilling = choice.Source !== undefined && (choice.Replace === true || !copy?.Fill.HasData)
  const specs = services.map(({ Spec }) => Spec)
  return { stack, choice, copy, isFilling, source, specs, folders: movedIn.Folders ?? [], volumes }
}

/** The name in the source of one of the copy's services or volumes. */
export function nameInSource({ stack, source }: CopySite, name = ''): string {
  return scopedName(source, name.slice(stack.length + 1))
}

export function specInSource(site: CopySite, { Name }: ServiceSpec): ServiceSpec | undefined {
  return site.specs.find((spec) => spec.Name === nameInSource(site, Name))
}
