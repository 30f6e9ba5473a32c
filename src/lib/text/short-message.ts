// Keeps error messages readable. Many of them quote the input that they refuse, and that input can have megabytes.

const LONGEST_WORD = 300
const LONGEST_LINE = 1_000
const LONGEST_MESSAGE = 64 * 1024

/** Cuts out the middle of overlong words and lines, because the start and the end of a message say where and why it failed. */
export function shortMessage(message: string): string {
  if (message.length <= LONGEST_WORD) return message
  const lines = withoutMiddle(message, LONGEST_MESSAGE, LONGEST_MESSAGE / 4).split('\n')
  const shortWords = (line: string) => line.replace(/\S+/g, (word) => withoutMiddle(word, LONGEST_WORD, 40))
  return lines.map((line) => withoutMiddle(shortWords(line), LONGEST_LINE, 200)).join('\n')
}

function withoutMiddle(text: string, longest: number, kept: number): string {
  return text.length <= longest ? text : `${text.slice(0, kept)}…${text.slice(-kept)}`
}
