// Shortens texts that quote commands. A part of a command can do harm, because it may name another object or lack an option.

/** Texts quote a command in backticks or double quotes. A long text in double quotes is another program's message, and may be cut. */
const QUOTED = /`[^`]*`|"[^"]{0,200}"/g

/** The first `length` UTF-16 units of the text, or fewer if that would end inside a quoted command. */
export function beforeCommand(text: string, length: number): string {
  const split = [...text.matchAll(QUOTED)].find(({ index, 0: quoted }) => index + quoted.length > length)
  return text.slice(0, Math.min(length, split?.index ?? length))
}
