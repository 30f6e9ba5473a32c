// How much history the repository keeps, as users write it: `days=14,weeks=8,months=12`.

export const PERIODS = ['hours', 'days', 'weeks', 'months'] as const
export const MAX_PERIODS = 999

export type Period = (typeof PERIODS)[number]

/** How many periods of each length keep their last snapshot. Only periods that have a snapshot count. */
export type HistoryLength = Readonly<Record<Period, number>>

/** Returns undefined if the text is invalid, names a period twice, or keeps nothing. */
export function parseHistoryLength(text: string): HistoryLength | undefined {
  const counts = new Map<Period, number>()
  for (const part of text.trim().split(/[\s,]+/)) {
    const [, name, digits] = /^([a-z]+)=(\d+)$/.exec(part) ?? []
    const period = PERIODS.find((one) => one === name)
    if (!period || counts.has(period) || Number(digits) > MAX_PERIODS) return undefined
    counts.set(period, Number(digits))
  }
  if (![...counts.values()].some((count) => count > 0)) return undefined
  return { hours: 0, days: 0, weeks: 0, months: 0, ...Object.fromEntries(counts) }
}
