// No spelling of a path or query gets weaker guards from the real HAProxy than from Traefik.

import t from 'tap'
import type { Labels } from '../../../src/api/spec.ts'
import { ANN } from '../../support/htpasswd.ts'
import { enterOwnNetwork } from '../../support/own-network.ts'
import { ask, realProxy } from '../../support/real-proxy.ts'

enterOwnNetwork()
t.setTimeout(600_000)
const { tasks, serve } = await realProxy(t)
await tasks.start('web')

/** Routers by their rule, highest priority first. `login` answers 401, `office` 403, and the empty name lets all in. */
function routers(...all: readonly (readonly [string, 'login' | 'office' | ''])[]): Labels {
  const fields = all.flatMap(([rule, middlewares], at) =>
    Object.entries({ rule, entrypoints: 'web', priority: `${100 - at}`, ...(middlewares && { middlewares }) }).map(
      ([name, value]): [string, string] => [`traefik.http.routers.r${at}.${name}`, value],
    ),
  )
  return {
    ...Object.fromEntries(fields),
    'traefik.http.middlewares.login.basicauth.users': ANN,
    'traefik.http.middlewares.office.ipallowlist.sourcerange': '192.0.2.0/24',
  }
}

async function statuses(expected: Readonly<Record<string, number>>): Promise<Record<string, number>> {
  const found: Record<string, number> = {}
  for (const url of Object.keys(expected)) found[url] = (await ask(`http://${url}`)).status
  return found
}

t.test('an untidy parameter does not hide another one from a guard', async (t) => {
  const web = routers(
    ['Host(`q.test`) && (Query(`admin`, `1`) || Query(`debug`))', 'login'],
    ['Host(`not.test`) && !Query(`admin`, `1`)', ''],
    ['Host(`only.test`) && Query(`view`, `a.b`)', ''],
    ['Host(`not.test`, `only.test`)', 'login'],
    ['Host(`q.test`)', ''],
  )
  await serve({ web })
  const guarded = ['admin=1', 'admin=1&a=b;c', 'admin=1&b=%zz', 'x=100%&admin=1', 'a;admin=1', '%61d%6Din=%31']
  const open = ['', 'admin=12', 'xadmin=1', 'a=admin=1', 'admin%3D1', 'Admin=1', 'b=%zz']
  const expected = {
    ...Object.fromEntries(
      ['q', 'not'].flatMap((host) => [
        ...[...guarded, 'a={&admin=1&b=}'].map((query): [string, number] => [`${host}.test/?${query}`, 401]),
        ...open.map((query): [string, number] => [`${host}.test/?${query}`, 200]),
      ]),
    ),
    'q.test/?debug&%': 401,
    'q.test/?debug=': 401,
    'q.test/?debug=1': 200,
    'only.test/?view=a.b&x=%': 200,
    'only.test/?view=axb': 401,
    'only.test/?x=;view=a.b': 401,
  }
  t.same(await statuses(expected), expected)
})

t.test('another spelling widens no exception, and leads around no guard', async (t) => {
  const web = routers(
    ['Host(`ex.test`, `a.wide.test`) && (PathPrefix(`/s/`) || Path(`/Ping`))', ''],
    ['Host(`ex.test`, `open.test`) && PathPrefix(`/admin`)', 'office'],
    ['Host(`ex.test`, `*.wide.test`)', 'login'],
    ['Host(`open.test`) && PathPrefix(`/api`)', ''],
  )
  await serve({ web })
  const expected = {
    'ex.test/s/X': 200,
    'ex.test//%73/a%2Fb': 200,
    'ex.test/S/x': 401,
    'ex.test/%53/x': 401,
    'ex.test/s%2Fx': 401,
    'ex.test/Ping?a': 200,
    'ex.test/ping': 401,
    'a.wide.test/s/x': 200,
    'a.wide.test/S/x': 401,
    'ex.test/admin': 403,
    'ex.test/ADMIN': 400,
    'open.test/ADMIN': 403,
    'open.test/API': 200,
  }
  t.same(await statuses(expected), expected)
})

t.test('another spelling does not widen a negated path', async (t) => {
  const web = routers(
    ['Host(`a.test`) && !PathPrefix(`/public`)', 'login'],
    ['Host(`b.test`) && !PathPrefix(`/admin`)', ''],
    ['Host(`c.test`) && !PathPrefix(`/admin`)', 'login'],
    ['Host(`b.test`, `c.test`)', 'office'],
    ['Host(`a.test`)', ''],
  )
  await serve({ web })
  const expected = {
    'a.test/public': 200,
    'a.test/PUBLIC': 401,
    'b.test/x': 200,
    'b.test/ADMIN': 403,
    'c.test/x': 401,
    'c.test/admin': 403,
    'c.test/ADMIN': 400,
  }
  t.same(await statuses(expected), expected)
})
