// Chooses the test files that can notice a mutation, and orders them so that most mutations are caught by quick ones.

import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

export interface NearTest {
  /** from the build's folder */
  readonly file: string
  /** the mutated files that it imports, directly or through others */
  readonly imports: readonly string[]
}

const IMPORT = /\b(?:from|import) ?\(?['"](\.[^'"]+\.js)['"]/g

/** First come the tests of the same top folder of src/, and last the simulators. Within each group, the fewest imports between lead. */
export function nearestTests(build: string, tests: readonly string[], mutated: readonly string[]): readonly NearTest[] {
  const known = new Map<string, readonly string[]>()
  const importsOf = (file: string): readonly string[] => {
    const imports = known.get(file) ?? readImports(build, file)
    known.set(file, imports)
    return imports
  }
  const topFolder = (file: string): string | undefined => file.split('/')[1]
  return tests
    .map((file) => {
      const distances = new Map([[file, 0]])
      for (const [one, distance] of distances)
        for (const other of importsOf(one)) if (!distances.has(other)) distances.set(other, distance + 1)
      const imports = mutated.filter((one) => distances.has(one))
      const group = imports.map(topFolder).includes(topFolder(file)) ? 0 : topFolder(file) === 'sim' ? 2 : 1
      return { file, imports, group, distance: Math.min(...imports.map((one) => distances.get(one) ?? 0)) }
    })
    .filter(({ imports }) => imports.length > 0)
    .sort((a, b) => a.group - b.group || a.distance - b.distance)
    .map(({ file, imports }) => ({ file, imports }))
}

function readImports(build: string, file: string): readonly string[] {
  if (!existsSync(join(build, file))) return []
  return [...readFileSync(join(build, file), 'utf8').matchAll(IMPORT)].map(([, path = '']) => join(dirname(file), path))
}
