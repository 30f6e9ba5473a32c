// Finds advice whose first step loses data. People under stress run the first command that they read.

import type { ProblemJson } from '../../src/api/observe/problems.ts'

const LOSSY = new RegExp(
  [
    /volume (rm|prune)\b/,
    /(system|image|container) prune/,
    /volume move --from-copy/,
    /node rm --force/,
    /swarm leave --force/,
    /--force-new-cluster/,
    /(stack|service) rm\b/,
    /\brm -r/,
    /use .?--force.? to/,
    /\b(remove|delete) the (stack|volume|node|folder|directory)\b/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'i',
)

/** A quoted command, or a clause that begins with a verb of advice. */
const HARMLESS =
  /[`"](swarmctl|docker) [a-z]+ [^`"]+[`"]|(^|[.:;,] |\n)(start|wait|let|keep|save|see|check|look|read|repeat|restore|bring|choose|correct|give|use (another|that)|run|carry|lower)\b/i

/** The lossy words if no harmless step comes before them; otherwise undefined. */
export function lossyBeginning(advice: string): string | undefined {
  const lossy = LOSSY.exec(advice)
  if (!lossy) return undefined
  // "run `…`" belongs to the lossy command itself.
  const before = advice.slice(0, lossy.index).replace(/\b(run|use) [`"]?(swarmctl |docker )?$/i, '')
  return HARMLESS.test(before) ? undefined : lossy[0]
}

/** The command counts by itself, because it is shown apart, ready to be copied. */
export function lossyStepOf({ Cause, Advice, Command }: ProblemJson): string | undefined {
  return lossyBeginning(Cause) ?? lossyBeginning(Advice) ?? lossyBeginning(Command)
}
