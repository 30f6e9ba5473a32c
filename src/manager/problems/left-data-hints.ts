// Reports data that `up` has started a project without. This is only a hint, because the user may want a fresh start.

import { EMPTY_FOLDER } from '../../api/mounts/bind-sources.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Volume } from '../../api/objects.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { dismissingCommand, leftDataSummary, takingAdvice, takingCommand } from '../../api/projects/left-data.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { StoreView } from '../store/types.ts'
import { claimants } from '../volumes/records/claimants.ts'
import { nodeName, nodeReference } from '../volumes/records/volume-texts.ts'

/** @param stacks if given, only the hints for services of these stacks */
export function leftDataHints(view: StoreView, stacks: readonly string[] | undefined): readonly HintJson[] {
  const records = view.list('volume').filter((record) => record.passedOverFor && hasData(view, record))
  return records.flatMap((record) =>
    (record.passedOverFor ?? []).flatMap((note) => {
      const users = view.servicesMounting(note.volume).map(({ spec }) => spec)
      const isAsked = users.some(({ Labels }) => stacks?.includes(Labels?.[STACK_LABEL] ?? '') ?? true)
      // Data that a service has taken up since belongs to a project of its own.
      if (!isAsked || note.claimants !== claimants(record)) return []
      const place = { Node: nodeName(view, record.nodeId), NodeReference: nodeReference(view, record.nodeId) }
      const left = { Name: record.spec.Name, ...place, Volume: note.volume, Path: note.path, IsFile: note.isFile }
      const dismiss = dismissingCommand(left)
      return {
        Summary: leftDataSummary(left, users, 'has started'),
        Advice: `If that is intended, \`${dismiss}\` dismisses this, and deletes no file. ${takingAdvice(left)}:`,
        Command: `${takingCommand(left, users)} && ${dismiss}`,
      }
    }),
  )
}

function hasData(view: StoreView, { nodeId, spec, presence }: Volume): boolean {
  const node = view.get('node', nodeId)
  if (!node || !isFolder(spec.Name)) return node !== undefined && presence !== 'missing'
  const { BindSources, BindContents } = node.description
  return BindSources?.[spec.Name] !== 'missing' && BindContents?.[spec.Name] !== EMPTY_FOLDER
}
