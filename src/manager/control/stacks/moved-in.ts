// Stores what an admin's `up` has found of a project under Docker Compose.

import { LEVELS, requireLevel } from '../../../api/feature-levels.ts'
import { LIMITS } from '../../../api/limits.ts'
import type { ComposeFolder, ComposeGuard, ComposePorts, MovedIn } from '../../../api/rbac/moved-in.ts'
import { stacksProblem } from '../../../api/rbac/user-json.ts'
import { invalidArgument, refusal } from '../../../api/validation/refusal.ts'
import { checkCount } from '../../../api/validation/sizes.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { foldersOfStack } from '../../tasks/compose-folders.ts'
import { storingMovedIn } from '../../volumes/records/compose-folder-edits.ts'
import type { ControlContext } from '../context.ts'

const MAX_PATH_LENGTH = 1_024
const MAX_NAME_LENGTH = 253

/** @throws {CodedError} INVALID_PARAMETER, INVALID_ARGUMENT, FAILED_PRECONDITION */
export async function noteMovedIn(context: ControlContext, stack: string, given: MovedIn): Promise<void> {
  checkStackName(stack)
  requireLevel(context.view.cluster(), LEVELS.movedIn, 'a record of what Compose has had')
  checkFolders(given.Folders ?? [])
  checkPorts(given.Ports ?? [])
  checkGuards(given.Guards ?? [])
  await proposeCurrent(context, (view) => {
    const Folders = given.Folders?.map((one) => withCarry(one, foldersOfStack(view, stack)))
    const fields = { ...given, ...(Folders && { Folders }) }
    const changes = storingMovedIn(view, stack, fields, context.objectId, context.clock.wallMs())
    return changes.length > 0 ? changes : undefined
  })
}

function checkPorts(ranges: readonly ComposePorts[]): void {
  checkCount('ranges of ports from Compose in a project', LIMITS.composePorts, ranges.length)
  for (const { Protocol, First, Last, Service, Hostname, NodeID } of ranges) {
    if (!['tcp', 'udp', 'sctp'].includes(Protocol) || First < 1 || First > Last || Last > 65_535)
      throw invalidArgument('a range of ports needs the Protocol tcp, udp or sctp, and 1 <= First <= Last <= 65535')
    if (!Hostname || !NodeID || [Service, Hostname, NodeID].some((text) => text.length > MAX_NAME_LENGTH))
      throw invalidArgument(`a range of ports needs a Hostname and a NodeID of at most ${MAX_NAME_LENGTH} characters`)
  }
}

function checkGuards(guards: readonly ComposeGuard[]): void {
  const texts = guards.flatMap(({ NodeID, Mounts }) => [NodeID, ...Mounts])
  checkCount('nodes and mounts from Compose in a project', LIMITS.guardedMounts, texts.length)
  for (const { Networks } of guards) checkCount('networks of a project', LIMITS.guardedNetworks, Networks.length)
  if ([...texts, ...guards.flatMap(({ Networks }) => Networks)].some((text) => !text || text.length > MAX_PATH_LENGTH))
    throw invalidArgument(`the NodeID, Networks and Mounts of a guard need 1 to ${MAX_PATH_LENGTH} characters each`)
}

/** A client that has read the record before a carry must not undo it. But it may give up a folder for an empty volume. */
function withCarry(given: ComposeFolder, folders: readonly ComposeFolder[]): ComposeFolder {
  const stored = folders.find(({ Name, Path }) => Name === given.Name && Path === given.Path)
  if (stored?.Volume === undefined || (given.IsInVolume && !stored.IsInVolume)) return given
  return {
    ...stored,
    ...given,
    FolderID: stored.FolderID || given.FolderID,
    IsFile: stored.IsFile,
    IsInVolume: stored.IsInVolume,
  }
}

export function checkStackName(stack: string): void {
  const problem = stacksProblem([stack])
  if (problem) throw refusal(problem)
}

export function checkFolders(folders: readonly ComposeFolder[]): void {
  checkCount('folders from Compose in a project', LIMITS.composeFolders, folders.length)
  for (const { Name, Path, RealPath, NodeID, FolderID, LastLink = '' } of folders) {
    if (
      [Name, Path, RealPath, NodeID].some((text) => text === '' || text.length > MAX_PATH_LENGTH) ||
      [FolderID, LastLink].some((text) => text.length > MAX_PATH_LENGTH) ||
      !Path.startsWith('/')
    )
      throw invalidArgument(
        `a folder needs a Name, an absolute Path, a RealPath and a NodeID of at most ${MAX_PATH_LENGTH} characters`,
      )
  }
}
