// Why the scheduler has not assigned a task. The API shows it as `Status.Wait`, and as text in `Status.Err`.

import type { DependencyCondition } from '../depends-on.ts'

export type TaskWait =
  | { readonly For: 'node' }
  /** the task's volume is unreachable, or it is unclear which copy of the data is current */
  | { readonly For: 'volume' }
  /** the task's volume is being moved to another node */
  | { readonly For: 'volume-move' }
  | { readonly For: 'services'; readonly Services: readonly AwaitedService[] }

export interface AwaitedService {
  readonly Name: string
  readonly Until: DependencyCondition | 'created' | 'stopped'
}

export const UNTIL_WORDS: Readonly<Record<AwaitedService['Until'], string>> = {
  created: 'to be created',
  started: 'to start',
  healthy: 'to be healthy',
  completed: 'to complete',
  stopped: 'to stop',
}

/** The text for a task that waits for services: "waiting for service a to start, service b to be healthy". */
export function awaitedText(services: readonly AwaitedService[]): string {
  return `waiting for ${services.map(({ Name, Until }) => `service ${Name} ${UNTIL_WORDS[Until]}`).join(', ')}`
}
