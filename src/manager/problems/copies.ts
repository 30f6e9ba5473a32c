// Lists the stacks that are copies (api/rbac/stack-copy.ts). A copy is nothing wrong, unless it lacks its data.

import type { HintJson, ProblemJson } from '../../api/observe/problems.ts'
import type { StackCopy } from '../../api/rbac/stack-copy.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { redactedText } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { command, oneLine } from './problem.ts'

export function copyHints(view: StoreView, stacks: readonly string[] | undefined): readonly HintJson[] {
  return copiesIn(view)
    .filter(({ name, copy }) => (stacks?.includes(name) ?? true) && !lacksData(copy))
    .flatMap(({ name, copy: { Source, Fill } }) => {
      const listed = {
        Summary: `stack ${name} is a copy of ${Source}, and is not backed up`,
        Advice: `Its schedules are paused. \`${removal(name)}\` deletes it; to keep it as an ordinary stack, promote it.`,
        Command: command('stack', 'promote', name),
      }
      const failed = {
        Summary: `stack ${name} keeps its former data, because new data has not arrived: ${causeOf(view, Fill)}`,
        Advice: `Deploy it with \`--data-from ${Source} --replace-data\` again, or delete it.`,
        Command: removal(name),
      }
      return Fill.State === 'failed' ? [listed, failed] : [listed]
    })
}

export function copyProblems(view: StoreView): readonly ProblemJson[] {
  return copiesIn(view)
    .filter(({ copy }) => lacksData(copy))
    .map(({ name, copy: { Source, Fill }, since }) => ({
      Key: `stack/${name}/copy`,
      Object: { Type: 'stack', ID: name, Name: name },
      Stack: name,
      Kind: 'volume',
      Severity: 'warning',
      Summary: `stack ${name} is a copy of ${Source}, but lacks its data`,
      Cause: causeOf(view, Fill),
      Advice: `Deploy it with \`--data-from ${Source}\` again, or delete it.`,
      Command: removal(name),
      Since: since,
    }))
}

function copiesIn(view: StoreView) {
  return view
    .list('stack')
    .flatMap(({ name, copy, meta }) => (copy ? { name, copy, since: meta.updatedAt } : []))
    .sort((a, b) => compareText(a.name, b.name))
}

function lacksData({ Fill }: StackCopy): boolean {
  return Fill.State === 'failed' && !Fill.HasData
}

function causeOf(view: StoreView, { Error: cause = '' }: StackCopy['Fill']): string {
  return oneLine(redactedText(view, cause))
}

function removal(stack: string): string {
  return command('down', '-p', stack, '--volumes')
}
