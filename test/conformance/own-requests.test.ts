// docs/reference/api.md against the route table.

import { readFileSync } from 'node:fs'
import t from 'tap'
import type { RequestDescription } from '../../src/daemon/api/http/request-name.ts'
import { withTables } from '../support/doc-tables.ts'
import { ownRequests, requestTables } from '../support/request-reference.ts'

const rowOf = (description: RequestDescription): string | undefined =>
  requestTables([{ method: 'GET', path: '/swarmd/new', action: 'deploy', object: 'stack', ...description }])
    .requests?.split('\n')
    .at(-1)

t.test('the reference has every route below /swarmd/, as the source describes it', async (t) => {
  const page = readFileSync('docs/reference/api.md', 'utf8')
  t.equal(page, withTables(page, requestTables(await ownRequests())), '"make docs" writes it')
})

t.test('a row has the role of its action, and links to types but not to fields', async (t) => {
  t.equal(
    rowOf({ purpose: 'Lists.', body: '{ Name }', answer: 'UserJson[]' }),
    '| `GET /swarmd/new` | Lists. | deployer | `{ Name }` | [`UserJson[]`](../../src/api/rbac/user-json.ts) |',
  )
})

t.test('a route needs a purpose, and types that exist once', async (t) => {
  t.throws(() => rowOf({}), /GET \/swarmd\/new has no purpose/)
  t.throws(() => rowOf({ purpose: 'Lists.', answer: 'lines of NoSuchJson' }), /NoSuchJson, which does not exist/)
  t.throws(() => rowOf({ purpose: 'Lists.', body: 'RunJson' }), /RunJson, which several files declare/)
})
