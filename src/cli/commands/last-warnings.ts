// Holds back warnings about data until the end of a command, because nobody reads a line in the middle of a deployment.

import { emptyReplicasWarning } from '../../api/database/empty-replicas-text.ts'
import type { Context } from '../command.ts'

/** The texts that a command prints at its end. */
export type LastWarnings = string[]

/** Prints them also if the work fails, because other data than expected may be the cause. */
export async function withLastWarnings<T>({ stderr }: Context, work: (last: LastWarnings) => Promise<T>): Promise<T> {
  const last: LastWarnings = []
  try {
    return await work(last)
  } finally {
    for (const text of last) stderr.write(`${text}\n`)
  }
}

/**
 * Prints the cluster's warnings about a service, or adds them to `last`. Docker's answer has only texts, so the wording of another version
 * is printed at once.
 */
export function printOrDefer(
  { stderr }: Context,
  service: string,
  texts: readonly string[],
  last?: LastWarnings,
): void {
  for (const text of texts) {
    if (last && text === emptyReplicasWarning(service)) last.push(text)
    else stderr.write(`${text}\n`)
  }
}
