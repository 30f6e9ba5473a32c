// Finds the node of a one-off command that has mounts of its own. The command must not run apart from any of its data, because it would
// succeed without doing its work.

import { bindSources, isSystemPath, overlaps } from '../../../api/mounts/bind-sources.ts'
import { dataMounts, type SlotSpec } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Volume } from '../../../api/objects.ts'
import { CodedError } from '../../../lib/errors.ts'
import { closedText } from '../../placement/closed-text.ts'
import { find } from '../../store/lookup.ts'
import type { StoreView } from '../../store/types.ts'
import { nodeSuitsTask } from '../../tasks/constraint.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import { isSlotOf } from '../../volumes/records/volume-users.ts'

/** Data that the command needs, and the nodes that have it. */
interface Need {
  readonly what: string
  readonly nodeIds: readonly string[]
}

const INSTEAD = 'mount it in the Compose file, or pass the data through standard input and output'

/**
 * @param replica the replica that the command stands for, with all mounts of the command
 * @param added the sources that the service does not mount
 * @param asked the node that has the added paths
 * @returns undefined if any node will do
 * @throws {CodedError} CONFLICT if no node has all that the command needs
 */
export function nodeOfMounts(
  view: StoreView,
  replica: SlotSpec,
  added: readonly string[],
  asked: string | undefined,
): string | undefined {
  const given = asked ? find(view, 'node', asked) : undefined
  const needs = [
    ...(given ? [{ what: 'its path', nodeIds: [given.id] }] : []),
    ...volumeNeeds(view, replica),
    ...bindNeeds(view, replica, added, given),
  ].filter(({ nodeIds }) => nodeIds.length > 0)
  const [first] = needs
  if (!first) return undefined
  const place = ({ what, nodeIds }: Need): string => `${what} is on node ${nodeName(view, nodeIds[0]!)}`
  const nodeId = first.nodeIds.find((id) => needs.every(({ nodeIds }) => nodeIds.includes(id))) ?? first.nodeIds[0]!
  const apart = needs.find(({ nodeIds }) => !nodeIds.includes(nodeId))
  if (apart) throw refused(`${place(first)}, but ${place(apart)}`, INSTEAD)
  const node = view.get('node', nodeId)
  const here = place({ ...first, nodeIds: [nodeId] })
  if (node && !nodeSuitsTask(node, replica))
    throw refused(`${here}, which the constraints of ${replica.serviceName} exclude`, INSTEAD)
  if (node && closedText(node)) throw new CodedError('CONFLICT', `--volume does not work: ${here}${closedText(node)}`)
  return nodeId
}

function refused(reason: string, advice: string): CodedError {
  return new CodedError('CONFLICT', `--volume does not work, because ${reason}: ${advice}`)
}

function volumeNeeds(view: StoreView, replica: SlotSpec): readonly Need[] {
  return dataMounts(replica).flatMap(({ name, isBind }) => {
    const all = view.volumesNamed(name).filter(({ storage }) => storage !== 'shared')
    const present = all.filter(({ presence }) => presence !== 'missing')
    return isBind ? [] : { what: `the volume ${name}`, nodeIds: claimedNodes(all, replica) ?? nodesOf(present) }
  })
}

function bindNeeds(
  view: StoreView,
  replica: SlotSpec,
  added: readonly string[],
  given: Node | undefined,
): readonly Need[] {
  const stateOn = (node: Node | undefined, path: string): string => node?.description.BindSources?.[path] ?? ''
  return bindSources(replica).flatMap(({ path }) => {
    if (isSystemPath(path) || added.includes(path) || ['network', 'special'].includes(stateOn(given, path))) return []
    const records = view.list('volume').filter(({ spec }) => isFolder(spec.Name) && overlaps(spec.Name, path))
    const having = view.list('node').filter((node) => ['local', 'network'].includes(stateOn(node, path)))
    const isUnknown = given !== undefined && stateOn(given, path) === ''
    return { what: path, nodeIds: claimedNodes(records, replica) ?? (isUnknown ? [] : having.map(({ id }) => id)) }
  })
}

/** Where the replica has the data, or else where other replicas do; undefined if none has claimed it. */
function claimedNodes(records: readonly Volume[], replica: SlotSpec): readonly string[] | undefined {
  const own = records.filter(({ slots }) => slots.some((claim) => isSlotOf(replica, claim)))
  const claimed = own.length > 0 ? own : records.filter(({ slots }) => slots.length > 0)
  return claimed.length > 0 ? nodesOf(claimed) : undefined
}

const nodesOf = (records: readonly Volume[]): readonly string[] => records.map(({ nodeId }) => nodeId).sort()
