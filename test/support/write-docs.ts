// Writes the generated pages and tables in docs/. `make docs` runs it.

import { readFileSync, writeFileSync } from 'node:fs'
import { settingsTables } from '../api/settings-tables.ts'
import { composeTables } from '../cli/compose-table.ts'
import { differenceTables } from '../compose-twin/differences.ts'
import { commandReference } from './command-reference.ts'
import { withTables } from './doc-tables.ts'
import { ownRequests, requestTables } from './request-reference.ts'

const documents = {
  'docs/reference/api.md': requestTables(await ownRequests()),
  'docs/reference/compose-commands.md': differenceTables(),
  'docs/reference/compose.md': composeTables(),
  'docs/reference/settings.md': settingsTables(),
}
for (const [file, tables] of Object.entries(documents)) {
  writeFileSync(file, withTables(readFileSync(file, 'utf8'), tables))
}
writeFileSync('docs/reference/commands.md', await commandReference())
