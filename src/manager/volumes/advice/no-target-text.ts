// Says why no node can take a group of volumes, node by node. The text stays short in a large cluster.

import { groupBy } from '../../../lib/collections/group-by.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { countText } from '../../../lib/text/count-text.ts'
import type { StoreView } from '../../store/types.ts'
import { moveRefusal, refusalText } from '../moves/targets.ts'
import { nodeName } from '../records/volume-texts.ts'
import type { VolumeGroup } from '../records/volume-users.ts'

const MAX_NAMES = 3
const MAX_TEXTS = 8

export function noTargetText(view: StoreView, group: VolumeGroup): string {
  return `no other node can take it with its tasks${refusalsText(view, group)}`
}

/**
 * The reasons of the other nodes, in parentheses after a space; empty if there is none. Rare reasons come first, so that the one node that
 * only lacks memory is not lost among twenty that a constraint excludes.
 * @param except nodes to leave out
 */
export function refusalsText(view: StoreView, group: VolumeGroup, except: readonly string[] = []): string {
  const refused = view
    .list('node')
    .filter(({ id }) => id !== group[0].nodeId && !except.includes(id))
    .flatMap((node) => {
      const refusal = moveRefusal(view, group, node)
      return refusal ? [{ name: nodeName(view, node.id), refusal }] : []
    })
    .sort((a, b) => compareText(a.name, b.name))
  // Details can differ from node to node, so only the first nodes of a reason get theirs.
  const told = [...groupBy(refused, ({ refusal }) => refusal.reason).values()]
    .sort((a, b) => a.length - b.length)
    .flatMap((alike) =>
      alike.map(({ name, refusal }, at) => ({ name, text: at < MAX_NAMES ? refusalText(refusal) : refusal.reason })),
    )
  const texts = [...groupBy(told, ({ text }) => text)]
  const parts = texts.slice(0, MAX_TEXTS).map(([text, nodes]) => `${namesText(nodes)}: ${text}`)
  const untold = texts.slice(MAX_TEXTS).flatMap(([, nodes]) => nodes).length
  if (untold > 0) parts.push(`and ${countText(untold, 'more node')}`)
  return parts.length > 0 ? ` (${parts.join('; ')})` : ''
}

function namesText(nodes: readonly { readonly name: string }[]): string {
  const names = nodes.slice(0, MAX_NAMES).map(({ name }) => name)
  return `${names.join(', ')}${nodes.length > MAX_NAMES ? ` and ${nodes.length - MAX_NAMES} more` : ''}`
}
