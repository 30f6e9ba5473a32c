// Offsets of IANA time zones, from the data in Node.js.

const MAX_CACHED = 1_000
/** The step in which a change of a zone's offset is searched. No zone changes its offset and changes it back within this time. */
const PROBE_MS = 7 * 86_400_000

const formats = new Map<string, Intl.DateTimeFormat>()

export function isTimeZone(name: string): boolean {
  // Refuses offsets such as `+01:00`: only newer versions of Node.js accept them, and all managers must agree.
  if (!/^[A-Za-z][\w+/-]{0,63}$/.test(name)) return false
  try {
    offsetMs(name, 0)
    return true
  } catch (error) {
    if (error instanceof RangeError) return false
    throw error
  }
}

/** The time zone of this machine. @param tz the variable TZ, which counts if it names a zone */
export function localZone(tz: string | undefined): string {
  if (tz && isTimeZone(tz)) return tz
  const { timeZone } = new Intl.DateTimeFormat().resolvedOptions()
  return timeZone && isTimeZone(timeZone) ? timeZone : 'UTC'
}

/** How far the zone's clocks are ahead of UTC at that moment. */
export function offsetMs(zone: string, atMs: number): number {
  if (zone === 'UTC') return 0
  const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d+):(\d+)/.exec(formatOf(zone).format(atMs)) ?? []
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000
}

/** The first moment after `fromMs`, up to `toMs`, at which the zone's offset changes. */
export function nextClockChangeMs(zone: string, fromMs: number, toMs: number): number | undefined {
  const before = offsetMs(zone, fromMs)
  for (let low = fromMs; low < toMs; low += PROBE_MS) {
    let high = Math.min(low + PROBE_MS, toMs)
    if (offsetMs(zone, high) === before) continue
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      if (offsetMs(zone, middle) === before) low = middle
      else high = middle
    }
    return high
  }
  return undefined
}

function formatOf(timeZone: string): Intl.DateTimeFormat {
  const known = formats.get(timeZone)
  if (known) return known
  const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
  if (formats.size >= MAX_CACHED) formats.clear()
  formats.set(timeZone, format)
  return format
}
