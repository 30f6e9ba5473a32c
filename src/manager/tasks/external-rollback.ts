// The warning that goes with every advice to roll back, if the rollback would lead a service's names to other data.

import { externalHost } from '../../api/services/external-host.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { someOf } from '../../lib/text/some-of.ts'

const MAX_NAMED = 3

/** A service's spec now, and the one that a rollback gives it. */
export type SpecPair = readonly [now: ServiceSpec | undefined, earlier: ServiceSpec | undefined]

/** A whole sentence; undefined if every service stays on its side, is removed or is created. */
export function rollbackWarning(...services: readonly SpecPair[]): string | undefined {
  const moves = services.flatMap(([now, earlier]) => {
    const [from, to] = [externalHost(now), externalHost(earlier)]
    if (!now || !earlier || from === to) return []
    return to === undefined ? `brings ${now.Name} back from ${from}` : `leads ${now.Name} back to ${to}`
  })
  return moves.length > 0 ? `A rollback ${someOf(moves, MAX_NAMED)}, without the writes since the move.` : undefined
}

/** @param advice whole sentences that recommend `service rollback` */
export function withRollbackWarning(
  advice: string,
  { spec, previousSpec }: { readonly spec: ServiceSpec; readonly previousSpec?: ServiceSpec | undefined },
): string {
  const warning = rollbackWarning([spec, previousSpec])
  return warning ? `${advice} ${warning}` : advice
}
