// Names the nodes whose engine comes from a snap. That is no problem, because their tasks run.

import { SNAP_ENGINE, SNAP_ENGINE_ADVICE } from '../../api/nodes/snap-engine.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import type { StoreView } from '../store/types.ts'
import { nodeName, nodeReference } from '../volumes/records/volume-texts.ts'
import { command } from './problem.ts'

export function snapHints(view: StoreView): readonly HintJson[] {
  return view
    .list('node')
    .filter(({ description }) => description.HasSnapEngine)
    .map(({ id }) => ({
      Summary: `node ${nodeName(view, id)} has ${SNAP_ENGINE}`,
      Advice: `Drain the node. ${SNAP_ENGINE_ADVICE}`,
      Command: command('node', 'update', '--availability', 'drain', nodeReference(view, id)),
    }))
}
