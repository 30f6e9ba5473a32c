// The form in which DNS names are compared.

/** DNS ignores the case of ASCII letters only, so all other characters stay as they are. */
export function lowerAscii(text: string): string {
  return /[A-Z]/.test(text) ? text.replace(/[A-Z]/g, (letter) => letter.toLowerCase()) : text
}

/** Converts the name of a service or container to the notation of Query.name. */
export function nameKey(text: string): string {
  return lowerAscii(Buffer.from(text, 'utf8').toString('latin1'))
}
