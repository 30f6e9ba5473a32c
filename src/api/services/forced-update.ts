// A change of `ForceUpdate` replaces a service's tasks, both for `compose restart` and for `up --force-recreate`. Under Compose, only the
// second begins a new log. The counter itself tells them apart, so that the difference passes through releases, rollbacks and managers of
// any version: a restart adds 1, as `service update --force` does, and a recreation goes on to the next million.

import type { TaskSpec } from '../spec.ts'

const RECREATION_STEP = 1_000_000

/** The value of `ForceUpdate` that replaces the tasks of this spec. */
export function forcedUpdate(spec: TaskSpec | undefined, purpose: 'restart' | 'recreate'): number {
  return purpose === 'restart' ? (spec?.ForceUpdate ?? 0) + 1 : (recreationsOf(spec) + 1) * RECREATION_STEP
}

export function recreationsOf(spec: TaskSpec | undefined): number {
  return Math.floor(Number(spec?.ForceUpdate ?? 0) / RECREATION_STEP)
}
