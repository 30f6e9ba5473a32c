// Generates the tables of docs/reference/compose.md from the table of keys.

import { fileShape } from '../../src/cli/compose/compose-keys.ts'
import type { MapShape, Row, Shape, Use } from '../../src/cli/compose/shape.ts'
import { groupBy } from '../../src/lib/collections/group-by.ts'
import { code, type DocTables, table } from '../support/doc-tables.ts'

const WORDS: Readonly<Record<Exclude<Use, 'applied'>, string>> = {
  unsupported: 'left out, with Docker’s warning',
  deprecated: 'left out, with Docker’s warning',
  ignored: 'left out, with a warning',
  forbidden: 'refused, as by Docker',
  refused: 'refused',
}

interface Mapping {
  readonly path: string
  readonly shape: MapShape
}

/** The mappings in the table with their paths, except those inside an ignored or refused key. */
function mappings(shape: Shape, path: string): readonly Mapping[] {
  switch (shape.kind) {
    case 'choice':
      return shape.of.flatMap((one) => mappings(one, path))
    case 'list':
      return mappings(shape.items, `${path}[]`)
    case 'dict':
      return mappings(shape.value, path === '' ? 'NAME' : `${path}.NAME`)
    case 'map': {
      const inside = Object.entries(shape.keys)
        .filter(([, row]) => row.use === 'applied')
        .flatMap(([key, row]) => mappings(row.shape, path === '' ? key : `${path}.${key}`))
      return [{ path, shape }, ...inside]
    }
    case 'any':
    case 'scalar':
      return []
  }
}

const isPlain = ({ use, reason }: Row) => use === 'applied' && reason === ''

/** One line for all keys of a mapping with the same explanation. Warnings and refusals give their reasons themselves. */
function keyTable(): string {
  const lines = mappings(fileShape, '').flatMap(({ path, shape }) => {
    const keys = Object.entries(shape.keys).filter(([, row]) => !isPlain(row))
    const byMeaning = groupBy(keys, ([, { use, reason }]) => (use === 'applied' ? reason : WORDS[use]))
    return [...byMeaning].map(([meaning, same], index) => {
      const place = path === '' ? 'the file' : code(path)
      return [index === 0 ? place : '', same.map(([key]) => code(key)).join(' '), meaning]
    })
  })
  return table(['in', 'key', 'what happens'], lines)
}

export const composeTables = (): DocTables => ({ keys: keyTable() })
