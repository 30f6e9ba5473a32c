// What the page says about each action before the user confirms it.

import type { PageAction } from '../../api/page/actions.ts'

/** The actions that need no file. */
export type PlainAction = Exclude<PageAction, { readonly kind: 'plan' | 'deploy' }>

export interface ActionTexts {
  /** the label of the buttons */
  readonly verb: string
  readonly object: string
  readonly effect: string
}

export function actionTexts(action: PlainAction): ActionTexts {
  switch (action.kind) {
    case 'scale':
      return { verb: 'Scale', object: action.service, effect: 'The tasks that stay are not restarted.' }
    case 'restart':
      return { verb: 'Restart', object: action.service, effect: 'A rolling update replaces every task of the service.' }
    case 'roll-back':
      return {
        verb: 'Roll back',
        object: action.service,
        effect: 'The service gets the spec from before its last change.',
      }
    case 'run-job':
      return { verb: 'Run', object: action.service, effect: 'The job runs once, now. Its schedule does not change.' }
    case 'start':
      return {
        verb: 'Start',
        object: action.service,
        effect: 'It continues as it was before the stop. Stopped services that it depends on start too.',
      }
    case 'roll-back-stack':
      return {
        verb: 'Roll back',
        object: `${action.stack} to release ${action.release}`,
        effect: 'All services get their specs of that release. Data and migrations stay as they are.',
      }
    case 'drain':
      return {
        verb: 'Drain',
        object: action.node,
        effect: 'Its tasks and their volumes move to other nodes, and it gets no new tasks.',
      }
    case 'activate':
      return { verb: 'Activate', object: action.node, effect: 'The node takes new tasks again.' }
  }
}
