// `swarmctl volume use NODE//PATH`: the operator has copied a folder by hand, and the replicas that have their data in it go to that copy.
// No file changes.

import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Volume } from '../../../api/objects.ts'
import type { VolumeUseJson } from '../../../api/volumes/json.ts'
import { poll } from '../../../lib/async/poll.ts'
import { CodedError } from '../../../lib/errors.ts'
import { find } from '../../store/lookup.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { lacksContents } from '../../tasks/bind-data.ts'
import { isOfDatabase } from '../../tasks/folder-ties.ts'
import { askToLeave } from '../../tasks/leaving.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { isDown, mayRun } from '../../tasks/slots.ts'
import { usesFolder } from '../../tasks/stored-folders.ts'
import { removed, updated } from '../../volumes/claims/binding.ts'
import { chosenFolders, copyObstacle, tasksLeftBehind } from '../../volumes/moves/chosen-folders.ts'
import { nodeName, nodeReference, volumeReference } from '../../volumes/records/volume-texts.ts'
import { isInService, type VolumeGroup } from '../../volumes/records/volume-users.ts'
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
  const planned = choice(view, find(view, 'node', nodeId), path)
  if (planned) await poll(clock, { ...REPORT, signal }, () => !copyObstacle(view, planned, find(view, 'node', nodeId)))
  const reference = (one: string): string => `${nodeReference(view, nodeId)}/${one}`
  let answer: VolumeUseJson = { Used: [reference(path)], Replaced: [] }
  await proposeCurrent(context, (current) => {
    const node = find(current, 'node', nodeId)
    const folders = choice(current, node, path)
    if (!folders) return undefined
    const obstacle = copyObstacle(current, folders, node)
    if (obstacle) throw refused(current, node, path, obstacle)
    const { following, staying } = tasksLeftBehind(current, folders, node)
    const Used = [...new Set(folders.map(({ spec }) => reference(pathOfFolder(spec.Name))))]
    const Staying = [...new Set(staying.map(({ serviceName }) => serviceName))].sort()
    answer = { Used, Replaced: [], ...(Staying.length > 0 && { Staying }) }
    const reason = { kind: 'volume', detail: `the folder ${path} is on another node` } as const
    return [
      ...folders.flatMap((old) => handOver(current, old, nodeId)),
      ...following.map((task) => askToLeave(task, reason, clock.wallMs())),
    ]
  })
  return answer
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

/** The folders that the copy replaces; undefined if it has their claims already. @throws {CodedError} CONFLICT */
function choice(view: StoreView, node: Node, path: string): VolumeGroup | undefined {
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
  const folders = chosenFolders(view, old, node.id)
  const obstacle = folders.map((folder) => recordObstacle(view, folder, node.id)).find(Boolean)
  if (obstacle) throw refuse(obstacle)
  return folders
}

/** Why the folder's claims cannot go to the node now; empty if they can. */
function recordObstacle(view: StoreView, old: Volume, nodeId: string): string {
  const here = view.volumeAt(nodeId, old.spec.Name)
  const busy = (awaitsChoiceOn(old, nodeId) ? [here] : [old, here]).find(
    (one) => one?.move || one?.restore || one?.leftBehind.length,
  )
  if (busy) return busy.restore ? beingRestored(busy) : 'it is being moved: `swarmctl volume move --stop` ends that'
  const [writer] = writersOf(view, old)
  if (writer)
    return `${writer} still runs on ${volumeReference(view, old)}, so the copy may lack its last writes: scale it to 0, and copy again`
  const rival = here?.slots.find((claim) => {
    const service = view.byName('service', claim.service)
    return service && isInService(view, claim) && isOfDatabase(view, slotOf(service, claim.slot), here)
  })
  return rival ? `the database ${rival.service}.${rival.slot} has its own data there` : ''
}

/** Gives the folder's claims to its copy on the node. */
function handOver(view: StoreView, old: Volume, nodeId: string): Transaction {
  const here = view.volumeAt(nodeId, old.spec.Name)
  const fresh = {
    hadContents: !lacksContents(find(view, 'node', nodeId), pathOfFolder(old.spec.Name)),
    lastMark: undefined,
    retiredNode: undefined,
    problem: undefined,
    restore: undefined,
  }
  const slots = old.slots.map(({ constraints: _ofOldNode, ...claim }) => ({ ...claim, isChosen: true }) as const)
  if (!here) return [updated(old, { ...fresh, nodeId, slots, leftBy: undefined, awaits: undefined })]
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

function refused(view: StoreView, { id }: Node, path: string, reason: string): CodedError {
  return new CodedError('CONFLICT', `cannot use ${nodeName(view, id)}/${path}: ${reason}`)
}
