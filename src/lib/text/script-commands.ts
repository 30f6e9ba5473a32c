// Splits a shell script into its commands, to tell which programs it starts. It expands nothing.

export interface ScriptCommand {
  /** without their quotes; a substitution stays part of its word */
  readonly words: readonly string[]
  /** Whether the command stands after `||` or inside `if`, also as part of a group or loop that does. */
  readonly isConditional: boolean
}

/** What can stand between two words: blanks, a comment, or a separator. */
const GAP = /^(?:[^\S\n]+|#.*|(;[;&]|\|\||&&|[;&|()\n]))/
const QUOTED = /\\([\s\S])|'([^']*)'|"((?:[^"\\]|\\[\s\S])*)"/g
const HERE_DOCUMENT = /<<-? *['"]?(\w+)\b.*[\s\S]*?(?:\n\t*\1(?=\n)|$)/g
/** These three match a character together with the one before it. */
const OPENER = /(['"`(]|\$\{)$/
const OPENER_IN_QUOTES = /(`|\$[({])$/
const WORD_END = /([\s;|)]|[^<>]&)$/
const CLOSERS: Readonly<Record<string, string>> = { '(': ')', '{': '}' }
/** The token that ends each kind of block, by the one that begins it. */
const BLOCK_ENDS: ReadonlyMap<string, string> = new Map([
  ['if', 'fi'],
  ['case', 'esac'],
  ['do', 'done'],
  ['for', 'do'],
  ['while', 'do'],
  ['until', 'do'],
  ['{', '}'],
  ['(', ')'],
])
/** A command follows these words. After any other word, `if` and `{` are only arguments. */
const BEFORE_COMMAND = /^(if|then|elif|else|while|until|do|!|\{|\w+\(\))$/
/** After these, a list of commands continues on the next line. */
const JOINER = /^(\|\|?|&&)$/
const LIST_END = /^(;[;&]?|&|\n)$/
const MAX_SCRIPT_LENGTH = 16_384

/** A very long script has no commands. */
export function scriptCommands(script: string): readonly ScriptCommand[] {
  if (script.length > MAX_SCRIPT_LENGTH) return []
  const commands: ScriptCommand[] = []
  const blocks = new Blocks()
  let words: string[] = []
  const endCommand = (): void => {
    if (words.length > 0) commands.push({ words, isConditional: blocks.isConditional })
    words = []
  }
  /** the tokens that end the present pattern or condition, whose words are no commands */
  let skipsUntil: readonly string[] = []
  for (const token of tokensOf(script.replaceAll('\\\n', '').replace(HERE_DOCUMENT, ''))) {
    if (skipsUntil.length > 0 && !skipsUntil.includes(token)) continue
    const isSeparator = skipsUntil.length > 0 || GAP.test(token)
    if (token === ';;' || token === ';&' || (token === 'in' && words.at(-2) === 'case')) skipsUntil = [')', 'esac']
    else skipsUntil = token === '[[' ? [']]'] : []
    if (isSeparator) endCommand()
    blocks.read(token, words.length === 0 || (BEFORE_COMMAND.test(words[0]!) && BEFORE_COMMAND.test(words.at(-1)!)))
    if (!isSeparator && skipsUntil.length === 0) words.push(token.replace(QUOTED, '$1$2$3'))
  }
  endCommand()
  return commands
}

/** The blocks around the present place in a script. */
class Blocks {
  /** the script itself comes first */
  readonly #open = [{ end: '', isConditional: false, isAfterOr: false }]
  #isJoined = false

  get isConditional(): boolean {
    const { isConditional, isAfterOr } = this.#open.at(-1)!
    return isConditional || isAfterOr
  }

  read(token: string, beginsCommand: boolean): void {
    if (token === '\n' && this.#isJoined) return
    this.#isJoined = JOINER.test(token)
    const block = this.#open.at(-1)!
    if (token === '||') block.isAfterOr = true
    if (LIST_END.test(token)) block.isAfterOr = false
    if (!beginsCommand) return
    if (token === block.end) this.#open.pop()
    const end = BLOCK_ENDS.get(token)
    if (end) this.#open.push({ end, isConditional: this.isConditional || token === 'if', isAfterOr: false })
  }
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
