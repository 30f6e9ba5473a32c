// The hooks that a worker runs for a task. `post_start` and `pre_stop` of the Compose Specification are commands in the task's container.
// Their labels hold a JSON list with the keys of a Compose file, or one command for a shell.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { LIMITS } from '../limits.ts'
import type { Labels } from '../spec.ts'
import { HookFields, hookObjects } from './hook-fields.ts'
import { PRE_START_LABEL, type PreStartStep, preStartSteps } from './pre-start.ts'

export const COMMAND_HOOKS = {
  post_start: { label: 'io.swarmctl.post-start', defaultTimeout: '5m', longestTimeout: '24h' },
  pre_stop: { label: 'io.swarmctl.pre-stop', defaultTimeout: '30s', longestTimeout: '1h' },
} as const

export type CommandPhase = keyof typeof COMMAND_HOOKS
export type HookPhase = 'pre_start' | CommandPhase

export interface CommandHook extends Omit<PreStartStep, 'command' | 'image' | 'isPerReplica'> {
  readonly command: readonly string[]
}

/** In a task's error, the output of its failed hook follows this text. */
export const BEFORE_HOOK_OUTPUT = '; last output: '

const KEYS = ['command', 'user', 'privileged', 'working_dir', 'environment', 'x-timeout']
/** Tells JSON from shell commands, which may also begin with a bracket: `[ -f x ] && …`, `{ a; b; }`. */
const MEANT_AS_JSON = /^\s*(\[\s*[{\]]|\["|\{\s*["}]|$)/

/** @throws {ValueError} whose message never quotes the value of a variable */
export function parseCommandHooks(phase: CommandPhase, text: string): readonly CommandHook[] {
  const { defaultTimeout, longestTimeout } = COMMAND_HOOKS[phase]
  const objects = MEANT_AS_JSON.test(text)
    ? hookObjects(text, LIMITS.hookSteps)
    : [{ command: ['/bin/sh', '-c', text] }]
  return objects.map((object, index) => {
    const fields = new HookFields(object, index + 1, KEYS)
    const command = fields.command()
    if (!command) throw fields.invalid('command', 'given')
    const timeoutMs = fields.timeoutMs(defaultTimeout, longestTimeout)
    return {
      number: index + 1,
      command,
      user: fields.text('user'),
      isPrivileged: fields.flag('privileged'),
      workingDir: fields.workingDir(),
      environment: fields.environment(),
      timeoutMs,
    }
  })
}

/** The hooks in a service's labels; empty if the label is absent or invalid. */
export function commandHooks(phase: CommandPhase, labels: Labels | undefined): readonly CommandHook[] {
  const text = labels?.[COMMAND_HOOKS[phase].label]
  try {
    return text === undefined ? [] : parseCommandHooks(phase, text)
  } catch (error) {
    if (error instanceof ValueError) return []
    throw error
  }
}

/** The steps of `pre_start` that each task runs. */
export function replicaSteps(labels: Labels | undefined): readonly PreStartStep[] {
  return preStartSteps(labels).filter(({ isPerReplica }) => isPerReplica)
}

export function taskHooks(phase: HookPhase, labels: Labels | undefined): readonly (CommandHook | PreStartStep)[] {
  return phase === 'pre_start' ? replicaSteps(labels) : commandHooks(phase, labels)
}

const PHASES: readonly HookPhase[] = ['pre_start', 'post_start', 'pre_stop']

/** The label of a hook that the tasks run; undefined if they run none. */
export function taskHookLabel(labels: Labels | undefined): string | undefined {
  const phase = PHASES.find((one) => taskHooks(one, labels).length > 0)
  return phase && (phase === 'pre_start' ? PRE_START_LABEL : COMMAND_HOOKS[phase].label)
}

/** The longest time that these hooks of one task can take together. */
export function hookTimeMs(labels: Labels | undefined, phases: readonly HookPhase[] = PHASES): number {
  return phases.flatMap((phase) => taskHooks(phase, labels)).reduce((sum, { timeoutMs }) => sum + timeoutMs, 0)
}

/** Whether tasks run the same hooks under both sets of labels. Ignores formatting, and the steps that run once per release. */
export function sameTaskHooks(a: Labels | undefined, b: Labels | undefined): boolean {
  const textOf = (labels: Labels | undefined): string =>
    JSON.stringify(
      PHASES.map((phase) =>
        taskHooks(phase, labels).map((hook) => ({ ...hook, number: 0, environment: hook.environment.toSorted() })),
      ),
    )
  return textOf(a) === textOf(b)
}
