// Warns if a forced update will run different images under one tag, as after a build on only one node.

import { fingerprint, type ImageContent, inspectedContent } from '../../../../api/images/image-content.ts'
import type { Node } from '../../../../api/objects.ts'
import { SERVICE } from '../../../../api/settings/services.ts'
import { settingValue } from '../../../../api/settings/setting.ts'
import type { ServiceSpec } from '../../../../api/spec.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import { someOf } from '../../../../lib/text/some-of.ts'
import { parseTime } from '../../../../lib/time/clock.ts'
import { nodeSuitsService } from '../../../../manager/tasks/constraint.ts'
import { asList, asObject } from '../../../engine/engine-json.ts'
import type { NodeAnswer } from '../../view/cluster-engines.ts'

type Answer = Pick<NodeAnswer, 'node' | 'status' | 'body'>
type Ask = (nodes: readonly Node[], path: string, withinMs: number) => Promise<readonly Answer[]>

interface Copy extends ImageContent {
  readonly node: Node
  readonly isPulled: boolean
}

const MAX_NODES = 32
const NAMED_MAX = 3
const ANSWER_WITHIN_MS = 1_500

/** @param nodes the ready ones. Those that do not answer in time are left out. */
export async function mixedImageWarnings(
  spec: ServiceSpec,
  nodes: readonly Node[],
  ask: Ask,
): Promise<readonly string[]> {
  const { ContainerSpec: { Image = '' } = {} } = spec.TaskTemplate ?? {}
  const mayRun = (node: Node): boolean =>
    (node.spec.Availability ?? 'active') === 'active' && nodeSuitsService(node, spec)
  const asked = nodes.filter((node) => node.role === 'manager' || mayRun(node)).slice(0, MAX_NODES)
  if (Image.includes('@') || asked.length < 2) return []
  const copies = (await ask(asked, `/images/${encodeURIComponent(Image)}/json`, ANSWER_WITHIN_MS)).flatMap(copyIn)
  if (settingValue(SERVICE.pullPolicy, spec.Labels) === 'always' && copies.every(({ isPulled }) => isPulled)) return []
  return [...groupBy(copies, ({ architecture }) => architecture).values()].flatMap((alike) => {
    // A manager that runs no task may be the one that builds, or may just have an old image left.
    const isNewest = ({ created }: Copy): boolean => !alike.some((one) => parseTime(one.created) > parseTime(created))
    const versions = [
      ...groupBy(
        alike.filter((one) => mayRun(one.node) || isNewest(one)),
        fingerprint,
      ).values(),
    ]
    if (versions.length < 2) return []
    const [one, other] = versions.map((same) =>
      someOf(
        same.map(({ node }) => node.description.Hostname || node.id),
        NAMED_MAX,
      ),
    )
    return `${Image} is not the same image on ${one} as on ${other}, so ${spec.Name} may run two versions, or the old one. Run \`swarmctl image push ${Image}\` on the manager that has the right one, and update again`
  })
}

function copyIn({ node, status, body }: Answer): readonly Copy[] {
  if (status !== 200) return []
  const image = asObject(tryJson(body))
  // containerd's store gives a digest to a local build too.
  const isPulled = asList(image.RepoDigests).length > 0 && image.Descriptor === undefined
  return [{ ...inspectedContent(image), node, isPulled }]
}
