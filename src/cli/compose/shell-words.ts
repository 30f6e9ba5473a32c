// Splits a command into words like a POSIX shell, with quotes, backslashes and comments, but without expansion. The
// rules are those of the Go library that docker uses. Packages from npm would split some commands differently.

import { ValueError } from '../../lib/go-text/strconv.ts'

/** @throws {ValueError} if a quote is not closed */
export function parse(text: string): string[] {
  const words: string[] = []
  let word: string | undefined
  let i = 0
  while (i < text.length) {
    const char = text[i]!
    if (/[ \t\r\n]/.test(char)) {
      if (word !== undefined) words.push(word)
      word = undefined
      i++
    } else if (char === '#' && word === undefined) {
      while (i < text.length && text[i] !== '\n') i++
    } else if (char === '\\') {
      if (i + 1 >= text.length) throw new ValueError('EOF found after escape character')
      word = (word ?? '') + text[i + 1]
      i += 2
    } else if (char === "'" || char === '"') {
      const end = quoted(text, i + 1, char)
      word = (word ?? '') + end.content
      i = end.next
    } else {
      const run = runAt(text, i, /[^ \t\r\n\\'"]*/y)
      word = (word ?? '') + run
      i += run.length
    }
  }
  if (word !== undefined) words.push(word)
  return words
}

function quoted(text: string, from: number, quote: string): { readonly content: string; readonly next: number } {
  let content = ''
  for (let i = from; i < text.length; i++) {
    const char = text[i]!
    if (char === quote) return { content, next: i + 1 }
    if (char === '\\' && quote === '"') {
      i++
      if (i >= text.length) throw new ValueError('EOF found after escape character')
      content += text[i]
    } else {
      const run = char + runAt(text, i + 1, /[^\\'"]*/y)
      content += run
      i += run.length - 1
    }
  }
  throw new ValueError('EOF found when expecting closing quote')
}

/** Takes a whole run of ordinary characters, because a string that is built one character at a time needs 30 times the memory. */
function runAt(text: string, at: number, letters: RegExp): string {
  letters.lastIndex = at
  return letters.exec(text)?.[0] ?? ''
}
