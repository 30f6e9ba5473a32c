// The command lines of docker and dockerd follow pflag, a Go library. This file has those of its rules for which yargs has no setting.

import { suggestionList, suggestions } from '../text/suggest.ts'

export interface KnownFlag {
  readonly name: string
  /** The flag's short form, which is one letter. */
  readonly short?: string
  /** A switch takes a value only in the form `--flag=value`. */
  readonly type: { readonly isSwitch?: boolean }
}

export interface PflagWords {
  /** The words up to where parsing stops, with each flag rewritten as `--name=value`. */
  readonly readable: readonly string[]
  readonly helpWanted: boolean
  /** pflag's error message for the word at which parsing has stopped. */
  readonly mistake?: string
}

/**
 * `-abVALUE` is `-a -b VALUE`, a switch never takes the next word, parsing stops at `--help` or at the first error, and errors have
 * pflag's texts. Operands are left unchanged.
 */
export function pflagWords(words: readonly string[], known: readonly KnownFlag[], stopAtOperand: boolean): PflagWords {
  const readable: string[] = []
  const rest = [...words]
  const fail = (mistake: string): PflagWords => ({ readable, helpWanted: false, mistake })
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const isOperand = word === '-' || !word.startsWith('-')
    if (word === '--' || (isOperand && stopAtOperand))
      return { readable: [...readable, word, ...rest], helpWanted: false }
    if (isOperand) {
      readable.push(word)
      continue
    }
    const parts = word.startsWith('--') ? [word] : splitLetters(word, known)
    let helpWanted = false
    for (const [index, part] of parts.entries()) {
      const [head = '', value] = part.split(/(?<=..)=(.*)/s)
      const flag = known.find(({ name, short }) => head === `--${name}` || (short && head === `-${short}`))
      const letter = word.startsWith('--') ? undefined : `'${word[index + 1]}' in -${word.slice(index + 1)}`
      if (!flag) return fail(letter ? `unknown shorthand flag: ${letter}` : unknownName(word, head.slice(2), known))
      if (flag.name === 'help') helpWanted = (value ?? 'true') === 'true'
      else if (value !== undefined) readable.push(`--${flag.name}=${value}`)
      else if (flag.type.isSwitch) readable.push(`--${flag.name}=true`)
      else if (rest.length > 0) readable.push(`--${flag.name}=${rest.shift()}`)
      else return fail(`flag needs an argument: ${letter ?? word}`)
    }
    if (helpWanted) return { readable, helpWanted }
  }
  return { readable, helpWanted: false }
}

/** `-abcVALUE` → `-a`, `-b`, `-c=VALUE`, if only `-c` takes a value. */
function splitLetters(word: string, known: readonly KnownFlag[]): string[] {
  const parts: string[] = []
  for (let at = 1; at < word.length; at++) {
    const isSwitch = known.find(({ short }) => short === word[at])?.type.isSwitch
    const after = word.slice(at + 1)
    if (after.startsWith('=') || (after && !isSwitch)) return [...parts, `-${word[at]}=${after.replace(/^=/, '')}`]
    parts.push(`-${word[at]}`)
  }
  return parts
}

function unknownName(word: string, name: string, known: readonly KnownFlag[]): string {
  if (name === '' || name.startsWith('-')) return `bad flag syntax: ${word}`
  const names = known.map((flag) => flag.name)
  return `unknown flag: --${name}${suggestionList(suggestions(name, names).map((each) => `--${each}`))}`
}
