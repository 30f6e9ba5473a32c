// The actions of the web UI. `swarmctl ui` executes an action by running the same swarmctl command that the page displays.

import type { Action } from '../rbac/rights.ts'

export type PageAction =
  | { readonly kind: 'scale'; readonly service: string; readonly replicas: number }
  | { readonly kind: 'restart' | 'roll-back' | 'run-job'; readonly service: string }
  | StartAction
  | { readonly kind: 'roll-back-stack'; readonly stack: string; readonly release: number }
  | { readonly kind: 'drain' | 'activate'; readonly node: string }
  /** `file` is the text of a Compose file. `deploy` executes the plan that `plan` has shown for the same fields, or fails. */
  | ({ readonly kind: 'plan' | 'deploy'; readonly stack: string; readonly file: string } & PlanChoices)

export interface StartAction {
  readonly kind: 'start'
  readonly stack: string
  /** the full name, which begins with that of the stack */
  readonly service: string
}

/** The flags of `stack plan` for each choice. */
const PLAN_FLAGS = {
  prune: ['--prune'],
  keepScale: ['--keep-scale'],
  sendLogins: ['--with-registry-auth'],
  keepTags: ['--resolve-image', 'never'],
} as const
export type PlanChoice = keyof typeof PLAN_FLAGS
export type PlanChoices = { readonly [Choice in PlanChoice]?: boolean }
export const PLAN_CHOICES = Object.keys(PLAN_FLAGS) as readonly PlanChoice[]

/** The right that each action needs. The cluster enforces it; the page uses it only to avoid offering actions that would fail. */
export const REQUIRED_RIGHTS: Readonly<Record<PageAction['kind'], Action>> = {
  scale: 'operate',
  restart: 'operate',
  'roll-back': 'operate',
  'run-job': 'operate',
  start: 'operate',
  'roll-back-stack': 'operate',
  drain: 'administer',
  activate: 'administer',
  plan: 'deploy',
  deploy: 'deploy',
}

/** Whether the action only reads, so that it may end with its dialog. */
export function onlyReads({ kind }: PageAction): boolean {
  return kind === 'plan'
}

/** The `swarmctl` arguments that execute the action. */
export function argumentsOf(action: PageAction): readonly string[] {
  switch (action.kind) {
    case 'scale':
      return ['service', 'scale', `${action.service}=${action.replicas}`]
    case 'restart':
      return ['service', 'update', '--force', action.service]
    case 'roll-back':
      return ['service', 'rollback', action.service]
    case 'run-job':
      return ['job', 'run', action.service]
    case 'start':
      return ['compose', '-p', action.stack, 'start', action.service.slice(`${action.stack}_`.length)]
    case 'roll-back-stack':
      return ['stack', 'rollback', action.stack, String(action.release)]
    case 'drain':
      return ['node', 'update', '--availability', 'drain', '--detach=false', action.node]
    case 'activate':
      return ['node', 'update', '--availability', 'active', action.node]
    case 'plan': {
      const flags = PLAN_CHOICES.flatMap((choice) => (action[choice] ? PLAN_FLAGS[choice] : []))
      return ['stack', 'plan', '-c', 'compose.yml', ...flags, '-o', 'plan.json', action.stack]
    }
    case 'deploy':
      // A plan file contains no registry logins, so the flag must be passed again.
      return [
        'stack',
        'deploy',
        '--plan',
        'plan.json',
        '-c',
        'compose.yml',
        ...(action.sendLogins ? PLAN_FLAGS.sendLogins : []),
      ]
  }
}
