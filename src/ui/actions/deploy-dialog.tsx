// Shows the plan for a Compose file, then deploys it. Any edit discards the plan, so the user has always seen what is applied.

import type { VNode } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { argumentsOf, PLAN_CHOICES, type PlanChoice, type PlanChoices } from '../../api/page/actions.ts'
import { CHANGES_EXIT_CODE } from '../../api/stacks/stack-plan.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { Command } from '../parts/command.tsx'
import { Dialog } from '../parts/dialog.tsx'
import { type Run, RunOutput, useRun } from './run-output.tsx'

export type Draft = PlanChoices & { readonly stack: string; readonly file: string }

interface DeployDialogProps {
  readonly stack: string
  /** Text that was typed but not deployed, by stack. It outlives the dialog, because a single key press can close the dialog. */
  readonly drafts: Map<string, Draft>
  readonly onClose: () => void
}

const CHOICE_TEXTS: Readonly<Record<PlanChoice, string>> = {
  prune: 'Remove services that the file does not name',
  keepScale: 'Keep the replicas where the file states none',
  sendLogins: 'Send my registry logins to the nodes',
  keepTags: 'Do not ask registries for digests, and keep an image that was changed by hand',
}

export function DeployDialog({ stack, drafts, onClose }: DeployDialogProps): VNode {
  const [fields, setFields] = useState<Draft>(drafts.get(stack) ?? { stack, file: '' })
  const [run, start] = useRun()
  const isBusy = run !== undefined && !run.end
  const edit = (change: Partial<typeof fields>): void => {
    setFields((before) => ({ ...before, ...change }))
    start()
  }
  const read = (input: HTMLInputElement): void => {
    void input.files?.[0]?.text().then((file) => edit({ file }))
    // A browser reports no change if the user chooses the file that the input has already, although its contents may be new.
    input.value = ''
  }
  const next = planExitCode(run) === CHANGES_EXIT_CODE ? 'deploy' : 'plan'
  const isDeployed = run?.action.kind === 'deploy' && run.end?.exitCode === 0
  useLayoutEffect(() => {
    if (isDeployed) drafts.delete(stack)
    else drafts.set(stack, fields)
  })
  const submit = (event: Event): void => {
    event.preventDefault()
    if (isDeployed) onClose()
    else if (!isBusy) start({ kind: next, ...fields })
  }
  const shown = run?.action.kind === 'deploy' ? 'deploy' : next
  return (
    <Dialog title={stack ? `Deploy a file to ${stack}` : 'Deploy a file'} isWide onClose={onClose}>
      <form onSubmit={submit}>
        <fieldset disabled={isBusy && run.action.kind === 'deploy'}>
          <div class="fields">
            {stack === '' && (
              <label class="field">
                Stack
                <input
                  required
                  autocapitalize="off"
                  value={fields.stack}
                  onInput={({ currentTarget }) => edit({ stack: currentTarget.value.trim() })}
                />
              </label>
            )}
            <label class="field">
              Open a file
              <input type="file" accept=".yml,.yaml,.json" onChange={({ currentTarget }) => read(currentTarget)} />
            </label>
          </div>
          <label class="field">
            Compose file
            <textarea
              required
              rows={run ? 8 : 14}
              spellcheck={false}
              value={fields.file}
              onInput={({ currentTarget }) => edit({ file: currentTarget.value })}
            />
          </label>
          <div class="choices">
            {PLAN_CHOICES.map((choice) => (
              <label key={choice} class="check">
                <input
                  type="checkbox"
                  checked={fields[choice] === true}
                  onChange={({ currentTarget }) => edit({ [choice]: currentTarget.checked })}
                />
                {CHOICE_TEXTS[choice]}
              </label>
            ))}
          </div>
        </fieldset>
        {run && <RunOutput run={run} success={planVerdict(run)} />}
        <Command
          line={shellText(['swarmctl', ...argumentsOf({ kind: shown, ...fields, stack: fields.stack || 'STACK' })])}
        />
        <div class="buttons">
          {!isDeployed && (
            <button type="button" onClick={onClose}>
              {run?.action.kind === 'deploy' ? 'Close' : 'Cancel'}
            </button>
          )}
          <button type="submit" class={isDeployed ? undefined : 'primary'} aria-disabled={isBusy}>
            {isDeployed ? 'Close' : next === 'deploy' ? 'Deploy this plan' : 'Show the plan'}
          </button>
        </div>
      </form>
    </Dialog>
  )
}

function planExitCode(run: Run | undefined): number | undefined {
  return run?.action.kind === 'plan' && run.end?.error === undefined ? run.end?.exitCode : undefined
}

function planVerdict(run: Run): string | undefined {
  const exitCode = planExitCode(run)
  return exitCode === CHANGES_EXIT_CODE
    ? 'Planned, nothing is changed yet'
    : exitCode === 0
      ? 'Nothing to do'
      : undefined
}
