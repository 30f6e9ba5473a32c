// Parses untrusted text that may not be JSON.

/** undefined if the text is not JSON */
export function tryJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
