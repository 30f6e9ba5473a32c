// `swarmctl volume use NODE//PATH`: the operator has copied a folder by hand, and the replicas that have their data in it go to that copy.
// No file changes.

import { EMPTY_FOLDER } from '../../../api/mounts/bind-sources.ts'
import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Volume } from '../../../api/objects.ts'
import type { VolumeUseJson } from '../../../api/volumes/json.ts'
import { poll } from '../../../lib/async/poll.ts'
import { CodedError } from '../../../lib/errors.ts'
import { find } from '../../store/lookup.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { folderMark } from '../../tasks/bind-data.ts'
import { isOfDatabase } from '../../tasks/folder-ties.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { isDown, mayRun } from '../../tasks/slots.ts'
import { usesFolder } from '../../tasks/stored-folders.ts'
import { removed, updated } from '../../volumes/claims/binding.ts'
import { nodeName, nodeReference, volumeReference } from '../../volumes/records/volume-texts.ts'
import { isInService } from '../../volumes/records/volume-users.ts'
import { awaitsChoiceOn } from '../../volumes/restores/found-files.ts'
import type { ControlContext } from '../context.ts'
import { beingRestored } from './volumes.ts'

/** A node looks at its bind sources every 10 s, so its report may be older than the copy. */
const REPORT = { everyMs: 250, withinMs: 12_000 }

/** @returns undefined if `input`, which is as for `findVolume`, names no folder */
export async function useFolder(
  context: ControlContext & { readonly signal: AbortSignal },
  input: string,
): Promise<VolumeUseJson | undefined> {
  const { view, clock, signal } = context
  const place = placeOf(view, input)
  if (!place) return undefined
  const { nodeId, path } = place
  const target = (): Node => find(view, 'node', nodeId)
  if (choice(view, target(), path)) await poll(clock, { ...REPORT, signal }, () => !copyObstacle(target(), path))
  await proposeCurrent(context, (current) => {
    const node = find(current, 'node', nodeId)
    const [changes, obstacle] = [choice(current, node, path), copyObstacle(node, path)]
    if (changes && obstacle) throw refused(current, node, path, obstacle)
    return changes
  })
  return { Used: [`${nodeReference(view, nodeId)}/${path}`], Replaced: [] }
}

/** The copy has no record yet, so `findVolume` does not know it. */
function placeOf(view: StoreView, input: string): { readonly nodeId: string; readonly path: string } | undefined {
  const [, node, path] = /^([^/]+)\/(\/.*)$/s.exec(input) ?? []
  if (node && path) return { nodeId: find(view, 'node', node).id, path: pathOfFolder(path) }
  if (isFolder(input)) throw new CodedError('INVALID_ARGUMENT', `name the node with the copy, as in NODE/${input}`)
  const record = view.get('volume', input)
  return record && isFolder(record.spec.Name)
    ? { nodeId: record.nodeId, path: pathOfFolder(record.spec.Name) }
    : undefined
}

/** Gives the claims to the copy; undefined if it has them already. @throws {CodedError} CONFLICT */
function choice(view: StoreView, node: Node, path: string): Transaction | undefined {
  const refuse = (reason: string): CodedError => refused(view, node, path, reason)
  const claimed = view
    .list('volume')
    .filter(({ spec, slots }) => isFolder(spec.Name) && pathOfFolder(spec.Name) === path && slots.length > 0)
  const others = claimed.filter(({ nodeId }) => nodeId !== node.id)
  const isChosen = others.length < claimed.length
  const offered = others.find((one) => awaitsChoiceOn(one, node.id))
  const [old, second] = offered ? [offered] : mostLikely(view, others, isChosen)
  if (!old && isChosen) return undefined
  if (!old) throw refuse('no replica has its data at that path')
  if (second) {
    const references = others.map((one) => volumeReference(view, one)).sort()
    throw refuse(`it may be a copy of ${references.join(' or ')}: drain the node that it comes from, and no other`)
  }
  const here = view.volumeAt(node.id, old.spec.Name)
  const busy = [old, here]
    .filter((one) => one !== offered)
    .find((one) => one?.move || one?.restore || one?.leftBehind.length)
  if (busy)
    throw refuse(busy.restore ? beingRestored(busy) : 'it is being moved: `swarmctl volume move --stop` ends that')
  const [writer] = writersOf(view, old)
  if (writer)
    throw refuse(
      `${writer} still runs on ${volumeReference(view, old)}, so the copy may lack its last writes: scale it to 0, and copy again`,
    )
  const rival = here?.slots.find((claim) => {
    const service = view.byName('service', claim.service)
    return service && isInService(view, claim) && isOfDatabase(view, slotOf(service, claim.slot), here)
  })
  if (rival) throw refuse(`the database ${rival.service}.${rival.slot} has its own data there`)
  const fresh = {
    hadContents: true,
    lastMark: undefined,
    retiredNode: undefined,
    problem: undefined,
    restore: undefined,
  }
  const slots = old.slots.map(({ constraints: _ofOldNode, ...claim }) => claim)
  if (!here) return [updated(old, { ...fresh, nodeId: node.id, slots, leftBy: undefined, awaits: undefined })]
  const leftBy = here.leftBy?.filter((left) => !slots.some((one) => one.service === left.service))
  return [removed(old), updated(here, { ...fresh, slots: [...here.slots, ...slots], leftBy })]
}

/**
 * Of several folders at one path, the copy stands for one whose replica cannot run.
 * @param isChosen whether replicas have the copy already. A repeated command must not send those of other nodes there too.
 */
function mostLikely(view: StoreView, folders: readonly Volume[], isChosen: boolean): readonly Volume[] {
  const needed = folders.filter(({ slots }) => slots.some(({ service }) => view.byName('service', service)))
  const idle = needed.filter((folder) => writersOf(view, folder).length === 0)
  const closed = idle.filter(({ nodeId }) => {
    const node = view.get('node', nodeId)
    return isDown(node) || node?.spec.Availability === 'drain'
  })
  return (isChosen ? [closed] : [closed, idle, needed, folders]).find(({ length }) => length > 0) ?? []
}

/** The services that claim the folder, and have a task on it. */
function writersOf(view: StoreView, { nodeId, spec, slots }: Volume): readonly string[] {
  if (isDown(view.get('node', nodeId))) return []
  return view
    .tasksOfNode(nodeId)
    .filter((task) => mayRun(task) && usesFolder(task, spec.Name))
    .map(({ serviceName }) => serviceName)
    .filter((name) => slots.some(({ service }) => service === name))
}

/** Why the node has no copy at the path; empty if it may have one. */
function copyObstacle(node: Node, path: string): string {
  if (node.status.state !== 'ready') return 'that node does not answer'
  const { BindSources, MissingDisks } = node.description
  if (MissingDisks?.includes(path)) return 'its disk is missing'
  if (BindSources?.[path] === 'missing') return 'it does not exist: copy the data there first'
  return folderMark(node, path) === EMPTY_FOLDER ? 'it is empty: copy the data there first' : ''
}

function refused(view: StoreView, { id }: Node, path: string, reason: string): CodedError {
  return new CodedError('CONFLICT', `cannot use ${nodeName(view, id)}/${path}: ${reason}`)
}
