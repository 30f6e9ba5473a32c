// Splits a shell script into its commands, to tell which programs it starts. It expands nothing.

/** What can stand between two words: blanks, a comment, or a separator. */
const GAP = /^(?:[^\S\n]+|#.*|(;[;&]|[;&|()\n]))/
const QUOTED = /\\([\s\S])|'([^']*)'|"((?:[^"\\]|\\[\s\S])*)"/g
const HERE_DOCUMENT = /<<-? *['"]?(\w+)\b.*[\s\S]*?(?:\n\t*\1(?=\n)|$)/g
/** These three match a character together with the one before it. */
const OPENER = /(['"`(]|\$\{)$/
const OPENER_IN_QUOTES = /(`|\$[({])$/
const WORD_END = /([\s;|)]|[^<>]&)$/
const CLOSERS: Readonly<Record<string, string>> = { '(': ')', '{': '}' }
const MAX_SCRIPT_LENGTH = 16_384

/** The words of each command, without their quotes. A substitution stays part of its word. A very long script has no commands. */
export function scriptCommands(script: string): readonly (readonly string[])[] {
  if (script.length > MAX_SCRIPT_LENGTH) return []
  const commands: string[][] = [[]]
  /** the tokens that end the present pattern or condition, whose words are no commands */
  let skipsUntil: readonly string[] = []
  for (const token of tokensOf(script.replaceAll('\\\n', '').replace(HERE_DOCUMENT, ''))) {
    const words = commands.at(-1) ?? []
    if (skipsUntil.includes(token)) {
      skipsUntil = []
      commands.push([])
    } else if (skipsUntil.length > 0) continue
    else if (token === ';;' || token === ';&' || (token === 'in' && words.at(-2) === 'case')) skipsUntil = [')', 'esac']
    else if (token === '[[') skipsUntil = [']]']
    else if (GAP.test(token)) commands.push([])
    else words.push(token.replace(QUOTED, '$1$2$3'))
  }
  return commands.filter((words) => words.length > 0)
}

/** The separators, and the words with their quotes. */
function* tokensOf(script: string): Iterable<string> {
  for (let rest = script; rest !== ''; ) {
    const [gap, separator] = GAP.exec(rest) ?? []
    const text = gap ?? firstWord(rest)
    if (separator || !gap) yield text
    rest = rest.slice(text.length)
  }
}

/** A quote or bracket that is never closed ends with the script. */
function firstWord(text: string): string {
  const closers: string[] = []
  for (let at = 0; at < text.length; at++) {
    const [character, pair, closer] = [text.charAt(at), text.slice(Math.max(at - 1, 0), at + 1), closers.at(-1)]
    if (character === closer) closers.pop()
    else if (closer === "'") continue
    else if (character === '\\') at++
    else if ((closer === '"' ? OPENER_IN_QUOTES : OPENER).test(pair)) closers.push(CLOSERS[character] ?? character)
    else if (!closer && WORD_END.test(pair)) return text.slice(0, at)
  }
  return text
}
