// Finds the setting that the author of an unknown label probably meant.

import { suggestions } from '../../lib/text/suggest.ts'
import { type Scope, SETTING_PREFIX, type Setting } from './setting.ts'
import { fixedPart, SETTINGS, settingsNamed } from './table.ts'

export interface Meant {
  readonly label: string
  readonly setting: Setting
}

interface Spelling {
  readonly setting: Setting
  readonly words: readonly string[]
}

const TOPIC_WORDS: readonly string[] = ['http', 'container']
/** Matches `io.swarmctl.`, also with other separators or without `io`. */
const OWN_WORD = /^(?:[a-z]{1,3}[._-]?)?swarmctl[._-]?(.+)$/is
/** Matches a similar prefix with another word in place of `swarmctl`, which may be a typo. */
const OTHER_WORD = /^(?:[a-z]{1,3}[._-])?([a-z]{7,10})[._-](.+)$/is
/** The maximum number of words before the variable part of a label (see `Setting.label`). */
const MAX_FIXED_WORDS = 2

/** The part of the label after `io.swarmctl.` or a misspelling of it; undefined if the label has an unrelated prefix. */
export function nameAfterPrefix(label: string): string | undefined {
  const own = OWN_WORD.exec(label)?.[1]
  if (own !== undefined) return own
  const [, word = '', name] = OTHER_WORD.exec(label) ?? []
  return suggestions(word, ['swarmctl']).length > 0 ? name : undefined
}

/** Finds the setting whose name is closest to the unknown label. It may be a setting of another scope than `scope`. */
export function meantSetting(scope: Scope, label: string): Meant | undefined {
  const name = nameAfterPrefix(label)
  if (name === undefined) return undefined
  // If two settings have the same spelling, the later one wins, so the settings of this scope are sorted last.
  const rows = SETTINGS.filter(({ writer }) => !writer).sort(
    (a, b) => Number(a.scopes.includes(scope)) - Number(b.scopes.includes(scope)),
  )
  const spellings = rows.flatMap((setting) => spellingsOf(setting).map((words) => ({ setting, words })))
  const singles = spellings.filter((one) => !one.setting.pattern)
  const families = spellings.filter((one) => one.setting.pattern)
  const setting = nearest(name, singles)
  return setting ? { label: setting.label, setting } : meantMember(name, families)
}

/**
 * Finds the meant setting among those whose label has a variable part, such as a network's name. Only the words before that part are
 * compared; the rest of `name` is kept in the suggested label.
 */
function meantMember(name: string, families: readonly Spelling[]): Meant | undefined {
  const typed = name.split('.')
  for (let count = 1; count <= MAX_FIXED_WORDS; count++) {
    const setting = nearest(
      typed.slice(0, count).join(''),
      families.filter(({ words }) => words.length === count),
    )
    if (!setting) continue
    const label = fixedPart(setting) + typed.slice(count).join('.')
    return { label: typed.length > count && settingsNamed(label).includes(setting) ? label : setting.label, setting }
  }
  return undefined
}

function nearest(name: string, spellings: readonly Spelling[]): Setting | undefined {
  const byLetters = new Map(spellings.map(({ setting, words }) => [lettersOf(words.join('')), setting]))
  const [letters = ''] = suggestions(lettersOf(name), byLetters.keys())
  return byLetters.get(letters)
}

/** The ways to spell a setting's name: in full, and without the word for its topic, as users write `basic-auth` for `http.basic-auth`. */
function spellingsOf(setting: Setting): readonly Spelling['words'][] {
  const words = fixedPart(setting).slice(SETTING_PREFIX.length).split('.').filter(Boolean)
  return words.length > 1 && TOPIC_WORDS.includes(words[0]!) ? [words, words.slice(1)] : [words]
}

function lettersOf(text: string): string {
  return text.toLowerCase().replace(/[^a-z0-9]/g, '')
}
