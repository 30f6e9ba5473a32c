// HAProxy answers as the Caddy that it replaces. SEED=7 draws other routes; ROUNDS=50 makes it longer.

import t from 'tap'
import type { Backend, Site, SiteRoute } from '../../../src/api/http/site.ts'
import { type Step, UNAVAILABLE } from '../../../src/api/routes/route.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { newHostCertificate } from '../../../src/manager/http/web-certificates.ts'
import { CADDY } from '../../../src/worker/caddy/caddy.ts'
import { HAPROXY } from '../../../src/worker/haproxy/haproxy.ts'
import { WEB_ROOT } from '../../support/label-sites.ts'
import { enterOwnNetwork } from '../../support/own-network.ts'
import { ask, type RealProxy, realProxy } from '../../support/real-proxy.ts'
import { TASK_PORT } from '../../support/recording-tasks.ts'

enterOwnNetwork()
t.setTimeout(600_000)

const SEED = Number(process.env.SEED ?? 1)
const ROUNDS = Number(process.env.ROUNDS ?? 2)
const SERVICES: readonly string[] = ['one', 'two', 'three']
const HOSTS: readonly string[] = ['a.test', 'b.a.test', 'x_y.a.test', '*.a.test', '*.test', 'test', '']
const ASKED_HOSTS: readonly string[] = [
  ...HOSTS.slice(0, 3),
  'A.Test',
  'a.test.',
  'B.a.test.:80',
  'c.a.test',
  'test',
  'c.d.e',
]
const SEGMENTS: readonly string[] = ['a', 'ab', 'aB', 'b', 'a.b', '+', 'x'.repeat(80)]
const context = { nowMs: Date.now(), random: new SeededRandom(1) }

/** What clients and tasks see of random requests to random sites. */
async function randomRun({ tasks, load }: RealProxy): Promise<readonly string[]> {
  const random = new SeededRandom(SEED)
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!
  const some = <T>(most: number, make: () => T): T[] => Array.from({ length: random.below(most + 1) }, make)
  const path = (segments = SEGMENTS): string => some(3, () => `/${pick(segments)}`).join('')
  const backend = (): Backend => ({ serviceId: pick(SERVICES), service: '', port: TASK_PORT })
  const step = (own: string): Step =>
    pick<Step>([
      { kind: 'strip-prefix', prefixes: [own || '/a'] },
      { kind: 'add-prefix', prefix: path() || '/v1' },
      { kind: 'redirect', scheme: 'https', host: pick(['', 'to.test']), permanent: pick([true, false]) },
      { kind: 'allow', ranges: [pick(['127.0.0.0/8', '192.0.2.0/24'])] },
      UNAVAILABLE,
    ])
  const aRoute = (own: string): SiteRoute => ({
    scheme: pick(['http', 'http', 'https']),
    url: '',
    path: own,
    match: pick(['folder', 'prefix', 'exact']),
    steps: some(pick([0, 2]), () => step(own)),
    backend: backend(),
    canary: pick([undefined, undefined, { percent: 100, backend: backend() }]),
  })
  for (const service of SERVICES) await tasks.start(service)
  const seen: string[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const sites = HOSTS.filter(() => random.below(4) > 0).map((host): Site => {
      const routes = some(pick([2, 30]), () => aRoute(path())).sort((a, b) => b.path.length - a.path.length)
      return {
        host,
        routes,
        certificate: host ? newHostCertificate(WEB_ROOT, host, context) : undefined,
        passesChallenges: false,
      }
    })
    await load(sites)
    for (let count = 0; count < 150; count++) {
      const asked = path([...SEGMENTS, ...SEGMENTS, 'A', '%61', 'a%2Fb', '', '.', '..', 'abc', '%7Benv.HOME%7D'])
      const url = `${pick(['http', 'http', 'https'])}://${pick(ASKED_HOSTS)}${asked || '/'}${pick(['', '/', '?q={x}'])}`
      const answer = await ask(url).then(
        ({ status, headers, body }) => [status, headers.location, status === 200 && sorted(body)],
        () => 'refused',
      )
      seen.push(`${url} ${JSON.stringify(answer)}`)
    }
  }
  return seen
}

/** What the task has received, whatever the order of its headers. */
function sorted(body: string): unknown {
  const { headers, ...rest } = JSON.parse(body) as { readonly headers: object }
  return [rest, Object.entries(headers).map(String).sort()]
}

t.test(`both answer random requests to random sites alike, with the seed ${SEED}`, async (t) => {
  const runs: (readonly string[])[] = []
  for (const [name, program] of Object.entries({ CADDY, HAPROXY }))
    await t.test(name, async (t) => {
      runs.push(await randomRun(await realProxy(t, program)))
      t.ok(runs.at(-1)?.some((line) => line.includes('[200,')))
    })
  const [caddy = [], haproxy = []] = runs
  t.same(
    haproxy.filter((line, at) => line !== caddy[at]).slice(0, 3),
    caddy.filter((line, at) => line !== haproxy[at]).slice(0, 3),
  )
})
