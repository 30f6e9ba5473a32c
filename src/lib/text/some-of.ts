// Lists at most `most` names for a message, and counts the rest: `a, b and 3 more`.

export function someOf(names: readonly string[], most: number): string {
  const more = names.length > most ? ` and ${names.length - most} more` : ''
  return `${names.slice(0, most).join(', ')}${more}`
}
