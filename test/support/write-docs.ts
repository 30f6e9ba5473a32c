// Writes the generated tables in the documents:
//
//   npx tsc -p tsconfig.json && node build/test/support/write-docs.js

import { readFileSync, writeFileSync } from 'node:fs'
import { settingsTables } from '../api/settings-tables.ts'
import { composeTables } from '../cli/compose-table.ts'
import { withTables } from './doc-tables.ts'

const documents = { 'docs/compose.md': composeTables(), 'docs/settings.md': settingsTables() }
for (const [file, tables] of Object.entries(documents)) {
  writeFileSync(file, withTables(readFileSync(file, 'utf8'), tables))
}
