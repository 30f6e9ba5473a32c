// Checks base64 text like Go's standard encoding: padding is required, line breaks are allowed, and an error has a position.

const LINE_BREAK = new Set([0x0a, 0x0d])
const PADDING = 0x3d
const IS_DIGIT = new Uint8Array(256)
for (const digit of 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/')
  IS_DIGIT[digit.charCodeAt(0)] = 1

/** Returns the position of the error (`illegal base64 data at input byte N`); undefined if the text is valid. */
export function corruptBase64At(text: string): number | undefined {
  if (text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text)) return undefined
  const bytes = Buffer.from(text)
  const afterBreaks = (from: number): number => {
    let at = from
    while (LINE_BREAK.has(bytes[at] ?? 0)) at++
    return at
  }
  let digits = 0
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at]!
    if (IS_DIGIT[byte]) digits = (digits + 1) % 4
    else if (byte === PADDING && digits >= 2) {
      let end = afterBreaks(at + 1)
      if (digits === 2) {
        if (end === bytes.length) return end
        if (bytes[end] !== PADDING) return end - 1
        end = afterBreaks(end + 1)
      }
      return end < bytes.length ? end : undefined
    } else if (!LINE_BREAK.has(byte)) return at
  }
  return digits === 0 ? undefined : bytes.length - digits
}
