// The warnings about lines that mean something else in a stack than in Compose.

import { join } from 'node:path'
import t from 'tap'
import { loadCompose } from '../../src/cli/compose/load.ts'
import { meaningWarnings } from '../../src/cli/compose/meaning-warnings.ts'

const directory = t.testdir({ 'a.env': "A=\"hush\"\nB=1 # one\nC=a#b\nD=it's\nE='x'\n" })

function warnings(services: object): string {
  const file = { name: 'stack.yml', path: join(directory, 'stack.yml'), text: JSON.stringify({ services }) }
  return meaningWarnings(loadCompose([file], { directory, environment: {}, envFiles: [] }).model, []).join('\n')
}

t.test('quotes and comments that stay in values are named, but not shown', async (t) => {
  const text = warnings({ web: { image: 'x', env_file: 'a.env', environment: { E: 'own' } } })
  t.match(text, /^env file a\.env: quotes or a comment stay in the values of A(,| and) B\. To read/)
  t.notMatch(text, 'hush')
  t.equal(warnings({ web: { image: 'x', env_file: [{ path: 'a.env' }] } }), '')
  t.equal(warnings({ web: { image: 'x', env_file: [{ path: 'a.env', format: 'raw' }] } }), '')
})

t.test('a one-shot service that will be restarted', async (t) => {
  const web = { image: 'x', depends_on: { init: { condition: 'service_completed_successfully' } } }
  const once = { image: 'x', restart: 'no' }
  t.match(warnings({ init: once }), 'service init: it is restarted whenever it ends')
  t.match(warnings({ init: { image: 'x', restart: 'always' }, web }), 'others wait for its completion')
  t.equal(warnings({ init: once, web }), '')
  t.equal(warnings({ init: { ...once, deploy: { restart_policy: { condition: 'none' } } } }), '')
  t.equal(warnings({ init: { ...once, deploy: { mode: 'replicated-job' } } }), '')
})
