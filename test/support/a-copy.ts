import type { CopyFill, StackCopy } from '../../src/api/rbac/stack-copy.ts'

/** The mark of a closed copy of "shop" that has its data. */
export function aCopy(fill: Partial<CopyFill> = {}, Source = 'shop'): StackCopy {
  const Fill = { ID: 'fill', BaseIndex: 0, State: 'done', HasData: true, Pairs: [], ...fill } as const
  return { Source, CreatedAt: '2026-01-01T00:00:00Z', AllowsOutside: false, Fill }
}

/** For tests whose services have no overlay, which a closed copy may not have. */
export function anOpenCopy(...given: Parameters<typeof aCopy>): StackCopy {
  return { ...aCopy(...given), AllowsOutside: true }
}
