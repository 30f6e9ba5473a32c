// Says whether a stack is a copy, and how far its fill has come.

import type { StackCopyJson } from '../../../api/volumes/copy-json.ts'
import { redactedText, wholeView } from '../../rbac/scoped-view.ts'
import { copyOf } from '../../tasks/stack-copies.ts'
import { restoreText } from '../../volumes/restores/restore-step.ts'
import { isRestoring } from '../../volumes/restores/restores.ts'
import type { MaintenanceContext } from '../volumes/volume-maintenance.ts'

export function copyJson({ view, keeper }: Pick<MaintenanceContext, 'view' | 'keeper'>, stack: string): StackCopyJson {
  const Copy = copyOf(view, stack)
  if (Copy?.Fill.State !== 'running') return Copy ? { Copy } : {}
  const whole = wholeView(view)
  const volumes = whole
    .list('volume')
    .filter(isRestoring)
    .filter(({ restore }) => restore.id === Copy.Fill.ID)
  const Progress = volumes.map((volume) => {
    const failure = volume.problem ? `; the last attempt has failed: ${volume.problem.message}` : ''
    const Text = redactedText(view, restoreText(whole, volume) + failure)
    return { Name: volume.spec.Name, Text, Transfer: keeper.transferOf(volume.id) }
  })
  return { Copy, Progress }
}
