/** Chooses the files of `make quick`: the fast ones, and some that test what has changed. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { importsOf, type TestFile, testFiles } from './test-files.ts'

/** A folder or file belongs here if it tests much in little time. Together they should take about a minute of one slow core. */
export const FAST = [
  'test/api/',
  'test/lib/',
  'test/raft/',
  'test/ui/',
  'test/documents.test.ts',
  'test/patterns.test.ts',
  'test/structure.test.ts',
]

/** A file that all tests import must not bring them all. */
const RELATED_MAX = 10

export interface QuickFiles {
  readonly files: readonly TestFile[]
  /** how many more have changed, or import a changed file */
  readonly leftOut: number
}

/** Unit tests that have changed come before those that import a changed file. A simulator is too slow to run for an import. */
export function quickFiles(root: string, changed: readonly string[]): QuickFiles {
  const all = testFiles(root, ['unit'])
  const fast = all.filter(({ source }) => FAST.some((start) => source.startsWith(start)))
  const others = all.filter((file) => !fast.includes(file))
  const importsChanged = ({ source }: TestFile): boolean =>
    !source.startsWith('test/sim/') &&
    importsOf(source, readFileSync(join(root, source), 'utf8')).some((path) => changed.includes(path))
  const related = [
    ...new Set([...others.filter(({ source }) => changed.includes(source)), ...others.filter(importsChanged)]),
  ]
  return { files: [...fast, ...related.slice(0, RELATED_MAX)], leftOut: Math.max(related.length - RELATED_MAX, 0) }
}
