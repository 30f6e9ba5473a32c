// What the page says about each act before the user confirms it.

import type { Act } from '../../api/page/acts.ts'

/** The acts that need no file. */
export type PlainAct = Exclude<Act, { readonly kind: 'plan' | 'deploy' }>

export interface ActTexts {
  /** of the buttons */
  readonly verb: string
  readonly object: string
  readonly effect: string
}

export function actTexts(act: PlainAct): ActTexts {
  switch (act.kind) {
    case 'scale':
      return { verb: 'Scale', object: act.service, effect: 'The tasks that stay are not restarted.' }
    case 'restart':
      return { verb: 'Restart', object: act.service, effect: 'A rolling update replaces every task of the service.' }
    case 'roll-back':
      return {
        verb: 'Roll back',
        object: act.service,
        effect: 'The service gets the spec from before its last change.',
      }
    case 'run-job':
      return { verb: 'Run', object: act.service, effect: 'The job runs once, now. Its schedule does not change.' }
    case 'roll-back-stack':
      return {
        verb: 'Roll back',
        object: `${act.stack} to release ${act.release}`,
        effect: 'All services get their specs of that release. Data and migrations stay as they are.',
      }
    case 'drain':
      return {
        verb: 'Drain',
        object: act.node,
        effect: 'Its tasks and their volumes move to other nodes, and it gets no new tasks.',
      }
    case 'activate':
      return { verb: 'Activate', object: act.node, effect: 'The node takes new tasks again.' }
  }
}
