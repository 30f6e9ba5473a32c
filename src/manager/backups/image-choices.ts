// Decides which images a run stores, and from which node. The rules of trust are those for copies between nodes
// (dispatcher/image-sources.ts): the name of a built image proves its content, and any other image must come from a manager.

import { parseBuiltImage, variantNames } from '../../api/images/built-image.ts'
import type { FoundImage } from '../../api/images/commands.ts'
import type { Node } from '../../api/objects.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { ImageUse } from './used-images.ts'

export interface ImageSource {
  readonly node: Node
  readonly image: FoundImage
}

export interface ImageChoice {
  /** For a built image, this is the name for one platform. */
  readonly name: string
  readonly isCurrent: boolean
  readonly isBuilt: boolean
  readonly isUnverified: boolean
  /** The nodes that have the image, all with the same content, the best first. Empty if no node that has answered has it. */
  readonly sources: readonly ImageSource[]
}

/** Leaves out the images that a registry has. */
export function imageChoices(uses: readonly ImageUse[], found: readonly ImageSource[]): readonly ImageChoice[] {
  const rank = ({ node }: ImageSource): number => (node.role === 'manager' ? 0 : 1)
  const sorted = found.toSorted((a, b) => rank(a) - rank(b) || compareText(a.node.id, b.node.id))
  const byName = groupBy(sorted, ({ image }) => nameFor(image))
  const single = uses.flatMap((use) => namesOf(use.name).map((name) => ({ ...use, name })))
  return [...groupBy(single, ({ name }) => name)].flatMap(([name, ofName]): readonly ImageChoice[] => {
    const all = byName.get(name) ?? []
    const isBuilt = parseBuiltImage(name) !== undefined
    const ofManagers = all.filter(({ node }) => node.role === 'manager')
    const trusted = isBuilt || ofManagers.length === 0 ? all : ofManagers
    const isPulled = !isBuilt && trusted.some(({ image }) => image.isPulled)
    if (isPulled && !ofName.some(({ isNeverPulled }) => isNeverPulled)) return []
    const sources = trusted.filter(({ image }) => image.fingerprint === trusted[0]?.image.fingerprint)
    const isCurrent = ofName.some((use) => use.isCurrent)
    return [{ name, isCurrent, isBuilt, isUnverified: !isBuilt && ofManagers.length === 0, sources }]
  })
}

function namesOf(name: string): readonly string[] {
  const built = parseBuiltImage(name)
  return built ? variantNames(built) : [name]
}

/** The name under which the image is stored; empty for a built image whose content does not match its name. */
function nameFor({ name, fingerprint }: FoundImage): string {
  const built = parseBuiltImage(name)
  return built ? (variantNames(built)[built.fingerprints.indexOf(fingerprint)] ?? '') : name
}
