// What a terminal shows after some output, with its scrollback. It knows the escapes of swarmctl's progress, and ignores others.

// biome-ignore lint/suspicious/noControlCharactersInRegex: the escape begins a command to the terminal
const TOKEN = /\x1b\[\??([\d;]*)([A-Za-z])|./gsu

export function screenLines(output: string, columns = 200): readonly string[] {
  const rows: string[][] = []
  let [row, column] = [0, 0]
  for (const [text, count, command] of output.matchAll(TOKEN)) {
    if (command === 'A') row -= Number(count)
    else if (command === 'B') row += Number(count)
    else if (command === 'K') rows[row] = []
    else if (command === 'J') rows.length = row
    else if (text === '\r') column = 0
    else if (text === '\n') [row, column] = [row + 1, 0]
    else if (!command) {
      if (column === columns) [row, column] = [row + 1, 0]
      rows[row] ??= []
      rows[row]![column++] = text
    }
  }
  return Array.from(rows, (cells: string[] | undefined) => cells?.join('').trimEnd() ?? '')
}
