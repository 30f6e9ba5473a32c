// Asks the user to confirm an action, and shows its command and then that command's output.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { argumentsOf } from '../../api/page/actions.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { Command } from '../parts/command.tsx'
import { Dialog } from '../parts/dialog.tsx'
import { Warning } from '../parts/warning.tsx'
import { actionTexts, type PlainAction } from './action-texts.ts'
import { RunOutput, useRun } from './run-output.tsx'
import { usePreview } from './use-preview.tsx'

export function ActionDialog({
  action: offered,
  onClose,
}: {
  readonly action: PlainAction
  readonly onClose: () => void
}): VNode {
  const [replicas, setReplicas] = useState(offered.kind === 'scale' ? String(offered.replicas) : '')
  const [run, start] = useRun()
  const action = offered.kind === 'scale' && replicas !== '' ? { ...offered, replicas: Number(replicas) } : offered
  const { verb, object, effect } = actionTexts(action)
  const { changes, warning, isReading = false, obstacle, accept } = usePreview(offered, run !== undefined)
  const isOff = isReading || obstacle !== undefined
  const submit = (event: Event): void => {
    event.preventDefault()
    if (run) onClose()
    else if (!isOff) start(action)
  }
  return (
    <Dialog title={`${verb} ${object}`} onClose={onClose}>
      <form onSubmit={submit}>
        <p class="muted">{effect}</p>
        {action.kind === 'scale' && (
          <label class="field">
            Replicas
            <input
              type="number"
              min={0}
              required
              readOnly={run !== undefined}
              value={replicas}
              onInput={({ currentTarget }) => setReplicas(currentTarget.value)}
            />
          </label>
        )}
        {obstacle && <Warning>{obstacle}</Warning>}
        {warning && <Warning>{warning}</Warning>}
        {changes}
        <Command line={shellText(['swarmctl', ...argumentsOf(action)])} />
        {run && <RunOutput run={run} />}
        <div class="buttons">
          {!run && (
            <button type="button" onClick={onClose}>
              Cancel
            </button>
          )}
          {accept && (
            <button type="button" onClick={accept}>
              I have seen the change
            </button>
          )}
          <button type="submit" class={run ? undefined : 'primary'} aria-disabled={isOff}>
            {run ? 'Close' : verb}
          </button>
        </div>
      </form>
    </Dialog>
  )
}
