// A node keeps the local copy from which it has stored a volume, so that the next run copies only the changes. The leader says which of
// these copies are still needed.

import type { NodeProblemJson } from '../../api/backups/json.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { errorMessage } from '../../lib/errors.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { isDown } from '../tasks/slots.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { coverageOf } from './coverage.ts'
import { eachNode } from './each-node.ts'
import { repositoryOf } from './repository.ts'
import type { StepContext } from './step-context.ts'

const ANSWER_WITHIN_MS = 60_000

/** Deletes the copies of volumes that are gone or have opted out, and all copies while backups are off. Returns the nodes that could not. */
export async function trimLocalCopies(
  context: Pick<StepContext, 'view' | 'commands' | 'clock' | 'signal'>,
): Promise<readonly NodeProblemJson[]> {
  const { view, commands, clock, signal } = context
  const problems: NodeProblemJson[] = []
  const nodes = view.list('node').filter(({ description }) => description.ResticProblem !== undefined)
  await eachNode(nodes, async (node) => {
    const Node = nodeName(view, node.id)
    if (isDown(node)) return void problems.push({ Node, Message: 'it is down' })
    const volumes = repositoryOf(view) ? view.volumesOfNode(node.id) : []
    const keep = volumes.filter((volume) => coverageOf(view, volume).kind === 'due').map(({ spec }) => spec.Name)
    await withinTime(clock, ANSWER_WITHIN_MS, signal, (limited) =>
      commands.call(node.id, { kind: 'trim-local-copies', keep }, limited),
    ).catch((error: unknown) => problems.push({ Node, Message: errorMessage(error) }))
  })
  return problems.sort((a, b) => compareText(a.Node, b.Node))
}
