// The checks of data exempt only what the manual tells users.

import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { LIMIT_ROWS } from './data-limits.ts'

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))

t.test('each limit has its entry in the manual', async (t) => {
  const page = readFileSync(`${ROOT}docs/reference/known-limits.md`, 'utf8')
  for (const row of Object.values(LIMIT_ROWS)) t.ok(page.includes(`\n\n**${row}`), row)
})
