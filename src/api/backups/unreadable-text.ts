// Names the snapshots whose own files are damaged. Nothing but their ids is known.

import { countText } from '../../lib/text/count-text.ts'
import { someOf } from '../../lib/text/some-of.ts'

const MAX_NAMED = 10

export function unreadableText(ids: readonly string[]): string {
  const names = ids.map((id) => id.slice(0, 8))
  return `${countText(ids.length, 'unreadable snapshot')} (${someOf(names, MAX_NAMED)})`
}

/** The cause of the problem `backup-damage`. */
export function unreadableDamage(ids: readonly string[]): string {
  return `the repository has ${unreadableText(ids)}: run "swarmctl backup repair"`
}
