// Walks through a JSON text once, without building its values. It checks no syntax: JSON.parse does that afterwards.

export interface JsonOutline {
  readonly depth: number
  /** the number of objects and arrays */
  readonly collections: number
  /** the total number of entries in all objects and arrays */
  readonly values: number
  /** the length of the longest number */
  readonly longestNumber: number
}

/** Measures a JSON text. `onNumber` is called for each number in the text, with the offsets of its start and its end. */
export function outlineJson(text: string, onNumber: (start: number, end: number) => void = () => {}): JsonOutline {
  const outline = { depth: 0, collections: 0, values: 0, longestNumber: 0 }
  let depth = 0
  for (let at = 0; at < text.length; at++) {
    const char = text[at]!
    if (char === '"') at = endOfString(text, at)
    else if (char === ',') outline.values++
    else if (char === '}' || char === ']') depth--
    else if (char === '{' || char === '[') {
      outline.depth = Math.max(outline.depth, ++depth)
      outline.collections++
      outline.values++
    } else if (char === '-' || (char >= '0' && char <= '9')) {
      NUMBER.lastIndex = at
      NUMBER.test(text)
      const end = NUMBER.lastIndex
      outline.longestNumber = Math.max(outline.longestNumber, end - at)
      onNumber(at, end)
      at = end - 1
    }
  }
  return outline
}

const NUMBER = /[-+.\deE]+/y

function endOfString(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let backslashes = 0
    while (text[at - 1 - backslashes] === '\\') backslashes++
    if (backslashes % 2 === 0) return at
  }
  return text.length
}
