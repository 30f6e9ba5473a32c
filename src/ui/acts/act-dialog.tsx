// Asks before an act, shows its command, and then that command's output.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { argumentsOf } from '../../api/page/acts.ts'
import { shellText } from '../../lib/shell-text.ts'
import { Command } from '../parts/command.tsx'
import { Dialog } from '../parts/dialog.tsx'
import { Warning } from '../parts/warning.tsx'
import { actTexts, type PlainAct } from './act-texts.ts'
import { RunOutput } from './run-output.tsx'
import { usePreview } from './use-preview.tsx'
import { useRun } from './use-run.ts'

export function ActDialog({ act: offered, onClose }: { readonly act: PlainAct; readonly onClose: () => void }): VNode {
  const [replicas, setReplicas] = useState(offered.kind === 'scale' ? String(offered.replicas) : '')
  const [run, start] = useRun()
  const act = offered.kind === 'scale' && replicas !== '' ? { ...offered, replicas: Number(replicas) } : offered
  const { verb, object, effect } = actTexts(act)
  const { changes, isReading = false, obstacle, accept } = usePreview(offered, run !== undefined)
  const isOff = isReading || obstacle !== undefined
  const submit = (event: Event): void => {
    event.preventDefault()
    if (run) onClose()
    else if (!isOff) start(act)
  }
  return (
    <Dialog title={`${verb} ${object}`} onClose={onClose}>
      <form onSubmit={submit}>
        <p class="muted">{effect}</p>
        {act.kind === 'scale' && (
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
        {changes}
        <Command line={shellText(['swarmctl', ...argumentsOf(act)])} />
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
