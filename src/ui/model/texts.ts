// Numbers, times and commands as the page writes them.

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

export function bytesText(bytes: number): string {
  const power = Math.min(UNITS.length - 1, Math.max(0, Math.floor(Math.log2(bytes) / 10)))
  const size = bytes / 1024 ** power
  return `${Number(size.toFixed(size < 10 && power > 0 ? 1 : 0))} ${UNITS[power]}`
}

/** As in `docker stats`, 100 % is one core. */
export function coresText(cores: number): string {
  return `${Number((cores * 100).toFixed(cores < 0.1 ? 1 : 0))} %`
}

export function countText(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

export function spanText(spanMs: number): string {
  const seconds = Math.round(Math.abs(spanMs) / 1000)
  if (seconds < 90) return `${seconds} s`
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min`
  return seconds < 48 * 3600 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} days`
}

/** Without its digest, which fills a line. */
export function imageText(image: string): string {
  return image.replace(/@sha256:[0-9a-f]+$/, '')
}

/** The words of a command, quoted for a POSIX shell. */
export function shellText(words: readonly string[]): string {
  return words.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)).join(' ')
}
