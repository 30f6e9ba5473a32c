// Splits a project's command into words as Compose does, with the rules of the Go library go-shellwords. They differ from those of
// `docker stack deploy` (shell-words.ts): `\n` and `\t` are escapes, `#` begins no comment, and an operator of the shell ends the command.

import { ValueError } from '../../lib/go-text/strconv.ts'

export interface ComposeWords {
  readonly words: readonly string[]
  /** what follows from the first operator on, which Compose drops */
  readonly dropped: string
}

type Enclosure = '' | '"' | "'" | '`' | ')'

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t' }

/** Compose refuses a bare parenthesis. Here it is an ordinary character. @throws {ValueError} if a quote is not closed */
export function composeWords(text: string): ComposeWords {
  const words: string[] = []
  let [parts, isWord] = [[] as string[], false]
  let enclosure: Enclosure = ''
  let at = 0
  const add = (part: string): void => {
    parts.push(part)
    isWord = true
  }
  for (; at < text.length; at++) {
    const char = text[at]!
    if (char === '\\' && enclosure !== "'") {
      if (++at === text.length) throw new ValueError('EOF found after escape character')
      add(ESCAPES[text[at]!] ?? text[at]!)
    } else if (enclosure !== '') {
      const isQuote: boolean = enclosure === '"' || enclosure === "'"
      add(char === enclosure && isQuote ? '' : char)
      if (char === enclosure) enclosure = ''
    } else if (' \t\r\n'.includes(char)) {
      if (isWord) words.push(parts.join(''))
      ;[parts, isWord] = [[], false]
    } else if (';&|<>'.includes(char)) {
      // The number in `2>` belongs to the operator.
      if (char === '>' && /^\d/.test(parts.join(''))) isWord = false
      break
    } else {
      if (char === '"' || char === "'" || char === '`') enclosure = char
      if (char === '(' && parts.findLast(Boolean)?.endsWith('$')) enclosure = ')'
      add(char === '"' || char === "'" ? '' : char)
    }
  }
  if (enclosure !== '') throw new ValueError('EOF found when expecting closing quote')
  return { words: isWord ? [...words, parts.join('')] : words, dropped: text.slice(at) }
}
