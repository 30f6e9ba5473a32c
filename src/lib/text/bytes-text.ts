// Sizes for people. The notations differ only where a table of Docker's sets one.

const BINARY = { base: 1024, units: ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB', 'ZiB', 'YiB'] } as const
const DECIMAL = { base: 1000, units: ['B', 'kB', 'MB', 'GB', 'TB'] } as const

/** For our own messages and the page: `1.2 GiB`, `64 MiB`. */
export function bytesText(bytes: number): string {
  const { size, unit } = inLargestUnit(bytes)
  return `${size >= 10 || unit === 'B' ? Math.round(size) : Math.round(size * 10) / 10} ${unit}`
}

/** Like the traffic in `docker stats`: `1.23MB`. */
export function decimalBytesText(bytes: number): string {
  const { size, unit } = inLargestUnit(Number(bytes.toPrecision(3)), DECIMAL)
  return `${size}${unit}`
}

/** The size in the largest unit of which it has at least one. */
export function inLargestUnit(
  bytes: number,
  { base, units }: typeof BINARY | typeof DECIMAL = BINARY,
): { readonly size: number; readonly unit: string } {
  const power = Math.max(
    0,
    units.findLastIndex((_, at) => bytes >= base ** at),
  )
  return { size: bytes / base ** power, unit: units[power]! }
}
