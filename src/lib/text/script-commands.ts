// Splits a shell script into its commands, to tell which programs it starts. It expands nothing.

/** A comment, a separator or a word. A quote that is never closed ends with the script. */
const TOKEN = /#.*|([;&|()\n])|((?:[^\s;&|()'"\\]|\\[\s\S]|'[^']*'?|"(?:[^"\\]|\\[\s\S])*"?)+)/g
const QUOTED = /\\([\s\S])|'([^']*)'|"((?:[^"\\]|\\[\s\S])*)"/g
const HERE_DOCUMENT = /<<-? *['"]?(\w+)\b.*[\s\S]*?(?:\n\t*\1(?=\n)|$)/g
const MAX_SCRIPT_LENGTH = 16_384

/** The words of each command, without their quotes. A very long script has none. */
export function scriptCommands(script: string): readonly (readonly string[])[] {
  if (script.length > MAX_SCRIPT_LENGTH) return []
  const commands: string[][] = [[]]
  for (const [, separator, word] of script.replaceAll('\\\n', '').replace(HERE_DOCUMENT, '').matchAll(TOKEN)) {
    if (separator) commands.push([])
    if (word) commands.at(-1)?.push(word.replace(QUOTED, '$1$2$3'))
  }
  return commands.filter((words) => words.length > 0)
}
