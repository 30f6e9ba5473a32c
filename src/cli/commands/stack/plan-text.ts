// Prints a plan: one line for each object, with its changes below.

import { SERVICE } from '../../../api/settings/services.ts'
import type { FieldChange } from '../../../api/specs/spec-diff.ts'
import type { PlannedAction, StackPlan } from '../../../api/stacks/stack-plan.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { countText } from '../../../lib/text/count-text.ts'

const SIGNS: Readonly<Record<PlannedAction['Action'], string>> = {
  create: '+',
  update: '~',
  rotate: '~',
  keep: '!',
  remove: '-',
  none: '=',
}

const LONGEST_VALUE = 160

/** A plan that can also contain changes of other kinds of objects, such as nodes. */
export interface ShownPlan extends Pick<StackPlan, 'Stack' | 'StoreVersion' | 'Release' | 'Renamings'> {
  readonly Actions: readonly ShownAction[]
}

export type ShownAction = Omit<PlannedAction, 'Kind'> & { readonly Kind: string }

export function hasChanges({ Actions, Release }: ShownPlan): boolean {
  if (Release && Release.Outcome !== 'unchanged') return true
  return Actions.some(({ Action }) => Action !== 'none' && Action !== 'keep')
}

/**
 * @param pasteable see `Context.pasteable`; only warnings get it, because the changes quote the user's values
 * @param subject the beginning of the first line, such as "Stack shop"
 */
export function planText(
  plan: ShownPlan,
  pasteable = (text: string): string => text,
  subject: string = `Stack ${plan.Stack}`,
): string {
  const Actions = plan.Actions.map(
    (action): ShownAction =>
      action.Again || (action.Action === 'none' && action.Tasks) ? { ...action, Action: 'update' } : action,
  )
  const shown = Actions.filter(({ Action }) => Action !== 'none')
  const width = Math.max(0, ...shown.map(({ Kind, Name }) => Kind.length + 1 + Name.length))
  const lines = shown.flatMap((action) => [
    `${SIGNS[action.Action]} ${`${action.Kind} ${action.Name}`.padEnd(width)}  ${remarks(action)}`.trimEnd(),
    ...[action.Role, action.NoFailover].flatMap((text) => (text ? `    ${text}` : [])),
    ...(action.Warnings ?? []).map((text) => `    ! ${pasteable(text)}`),
    ...changeLines(action.Changes),
    ...(action.PreStart ?? []).map(
      (step) => `    > pre_start: ${step === '' ? 'the command of the image' : value(step)}`,
    ),
    ...gapLines(action).map((text) => `    ! ${text}`),
  ])
  const head = `${subject}${plan.StoreVersion === undefined ? '' : ', compared with the cluster'}`
  const note = runningNote(plan)
  if (lines.length > 0) return `${head}\n\n${lines.join('\n')}\n\n${summary(Actions)}\n${note}`
  const unchanged = plan.Renamings ? 'only names of containers change' : 'nothing to do'
  return `${head}: ${hasChanges(plan) ? 'no object changes, but the deployment makes a new release' : unchanged}.\n${note}`
}

/** One line for each database server that stops for the service's step. The label has no effect on a `pre_start` step. */
export function gapLines({ Name, StopsServers = [], PreStart }: ShownAction): readonly string[] {
  const advice = PreStart
    ? ''
    : `. If the script leaves existing data alone, turn this off with ${SERVICE.database.label}=none in the deploy.labels of ${Name}`
  return StopsServers.map(
    (server) =>
      `${server} stops while the step runs, because the step may start a database server on its data${advice}`,
  )
}

function runningNote({ Release }: ShownPlan): string {
  if (Release?.Running === undefined) return ''
  const fates = { new: ', and would be overtaken', busy: ', and must end first', unchanged: ' with these specs' }
  return `Release ${Release.Running} is running${fates[Release.Outcome]}.\n`
}

export function changeLines(changes: readonly FieldChange[]): readonly string[] {
  return changes.map(({ Path, ...change }) => {
    const before = 'Before' in change ? value(change.Before) : ''
    const after = 'After' in change ? value(change.After) : ''
    if (before === '') return `    + ${Path}: ${after}`
    return after === '' ? `    - ${Path}: ${before}` : `    ~ ${Path}: ${before} → ${after}`
  })
}

function remarks(action: ShownAction): string {
  const { WaitsFor, PreStart, Goes, StopsFirst } = action
  const goes =
    Goes === 'last'
      ? 'is removed last, when all other services have converged'
      : Goes && `is removed before ${Goes.Before}, which needs its ${Goes.Frees}`
  return [
    remark(action),
    StopsFirst && 'stop-first, because it is a database server',
    WaitsFor && `waits for ${WaitsFor.join(', ')}`,
    PreStart && 'runs pre_start first',
    goes,
  ]
    .filter(Boolean)
    .join('; ')
}

function remark({ Kind, Action, From, Tasks = 0, Again }: ShownAction): string {
  if (Again === 'retry')
    return `is tried again, because its last update has not succeeded${Tasks > 0 ? `; replaces ${tasks(Tasks)}` : ''}`
  if (Again === 'start') return 'starts its ended tasks again'
  if (Again === 'job') return 'runs again'
  switch (Action) {
    case 'rotate':
      return `contents differ: replaces ${From}, which is removed once nothing uses it`
    case 'keep':
      return 'differs and stays as it is: networks cannot be changed'
    case 'remove':
      return Kind === 'service' ? `stops ${tasks(Tasks)}` : ''
    case 'update':
      return Kind === 'service' ? (Tasks === 0 ? 'restarts nothing' : `replaces ${tasks(Tasks)}`) : ''
    case 'create':
    case 'none':
      return ''
  }
}

const tasks = (count: number) => countText(count, 'task')

function value(data: unknown): string {
  const text = typeof data === 'string' ? (/^[\w./:@+,=-]+$/.test(data) ? data : quote(data)) : JSON.stringify(data)
  return text.length > LONGEST_VALUE ? `${text.slice(0, LONGEST_VALUE)}…` : text
}

function summary(Actions: readonly ShownAction[]): string {
  const count = (...kinds: readonly PlannedAction['Action'][]) =>
    Actions.filter(({ Action }) => kinds.includes(Action)).length
  const restarted = Actions.filter(({ Action }) => Action === 'update').reduce((sum, { Tasks = 0 }) => sum + Tasks, 0)
  const stopped = Actions.filter(({ Action }) => Action === 'remove').reduce((sum, { Tasks = 0 }) => sum + Tasks, 0)
  return `${count('create')} to create, ${count('update', 'rotate')} to change (${tasks(restarted)} replaced), ${count('remove')} to remove (${tasks(stopped)} stopped), ${count('none', 'keep')} as they are.`
}
