// Prefers the nodes on which the task would not wait for a missing disk. It comes after all other preferences, because those lead a task to
// its data, and waiting for that is better than starting without it.

import { bindSources, isWithin } from '../../api/mounts/bind-sources.ts'
import type { Node, Task } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import type { NodeInfo } from './node-info.ts'

export function diskPreference(view: StoreView, task: Task): readonly ((info: NodeInfo) => boolean)[] {
  const sources = bindSources(task)
  const lacksDisk = ({ description: { MissingDisks = [] } }: Node): boolean =>
    MissingDisks.some((folder) => sources.some(({ path }) => isWithin(path, folder)))
  return sources.length > 0 && view.list('node').some(lacksDisk) ? [({ node }) => !lacksDisk(node)] : []
}
