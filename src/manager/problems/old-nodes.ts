// Nodes whose swarmd is too old to run beside this version.

import { OLDEST_VERSION, TWO_WAYS } from '../../api/cluster/oldest-version.ts'
import type { Node } from '../../api/objects.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { hasOldRecord } from '../membership/peer-floor.ts'
import { OWN_FEATURE_LEVEL } from '../store/own-level.ts'
import type { StoreView } from '../store/types.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import type { Finding, ProblemFacts } from './problem.ts'

type Texts = Pick<Finding, 'Cause' | 'Advice'>

/** What a refused node adds to the finding that it is down. */
export function refusedTexts(view: StoreView, node: Node): Texts & Pick<Finding, 'Summary'> {
  const version = node.description.SwarmdVersion
  return {
    Summary: `${node.manager ? 'manager' : 'node'} ${nodeName(view, node.id)} is refused, because its swarmd${version ? ` ${version}` : ''} is older than ${OLDEST_VERSION}`,
    Cause: 'its containers keep running, so its tasks with data get no successor',
    Advice: `Upgrade swarmd on that node to this version; a package needs SWARMCTL_FORCE=1 in its environment for that. Its tasks with data then go on. To give it up instead, stop its containers, see where else its data is, and remove it.${levelAdvice(view, node)}`,
  }
}

/** A sentence for the advice about an absent manager, if its record keeps the cluster's level from rising. */
export function levelAdvice(view: StoreView, node: Node): string {
  const level = view.cluster()?.featureLevel ?? OWN_FEATURE_LEVEL
  return hasOldRecord(node) && level < OWN_FEATURE_LEVEL
    ? ` Until this manager runs a newer swarmd or is demoted, the feature level stays at ${level}.`
    : ''
}

/** Why this manager has no leader, if other managers are too old as far as it knows; otherwise undefined. */
export function oldManagersTexts(view: StoreView, { reachability }: ProblemFacts): Texts | undefined {
  const names = view
    .managers()
    .filter((node) => hasOldRecord(node) && reachability(node.id) !== 'reachable')
    .map(({ id }) => nodeName(view, id))
    .sort(compareText)
  if (names.length === 0) return undefined
  return {
    Cause: `this manager works with no swarmd older than ${OLDEST_VERSION}, and has last seen such a version on ${names.join(', ')}`,
    Advice: `If those managers are upgraded already, start them. If they run ${OLDEST_VERSION} and have no leader, install this version on them too. If they are older: ${TWO_WAYS}`,
  }
}
