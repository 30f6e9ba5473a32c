// Parses a JSON array of objects one by one, for a text that is too long for one string.

import { CodedError } from '../errors.ts'

const [QUOTE, BACKSLASH, OPEN, CLOSE, END] = Buffer.from('"\\{}]')

/**
 * @throws {SyntaxError} if an item is not valid JSON
 * @throws {CodedError} MALFORMED if the input ends before the array does
 */
export async function* jsonItems(chunks: AsyncIterable<Buffer>): AsyncIterable<unknown> {
  let begun: Buffer[] = []
  let [depth, isInString, isEscaped] = [0, false, false]
  for await (const chunk of chunks) {
    let start = 0
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at]
      if (isEscaped) isEscaped = false
      else if (byte === QUOTE) isInString = !isInString
      else if (isInString) isEscaped = byte === BACKSLASH
      else if (byte === OPEN && depth++ === 0) start = at
      else if (byte === END && depth === 0) return
      else if (byte === CLOSE && --depth === 0) {
        yield JSON.parse(Buffer.concat([...begun, chunk.subarray(start, at + 1)]).toString())
        begun = []
      }
    }
    if (depth > 0) begun.push(chunk.subarray(start))
  }
  throw new CodedError('MALFORMED', 'the list ends too early')
}
