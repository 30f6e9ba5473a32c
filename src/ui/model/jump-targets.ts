// Finds the stacks and services whose names contain what the user has typed.

import { type Snapshot, stackNames } from './snapshot.ts'

export interface JumpTarget {
  readonly view: 'stack' | 'service'
  readonly name: string
}

const TARGETS_MAX = 12

/** The matching stacks and services. Short names come first, because the user can still find the long ones by typing more. */
export function jumpTargets(snapshot: Snapshot, typed: string): readonly JumpTarget[] {
  const words = typed.toLowerCase().split(/\s+/)
  const targets: readonly JumpTarget[] = [
    ...stackNames(snapshot).map((name) => ({ view: 'stack', name }) as const),
    ...[...snapshot.services.values()].map(({ Name }) => ({ view: 'service', name: Name }) as const),
  ]
  const found = targets.filter(({ name }) => words.every((word) => name.toLowerCase().includes(word)))
  return (typed.trim() === '' ? found : found.sort((a, b) => a.name.length - b.name.length)).slice(0, TARGETS_MAX)
}
