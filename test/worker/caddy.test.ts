// The parts of Caddy's configuration that test/soak/proxy/beside-caddy.test.ts cannot show.

import t from 'tap'
import { DEFAULT_PROXY_SETTINGS } from '../../src/api/http/proxy-settings.ts'
import type { Site } from '../../src/api/http/site.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { CADDY } from '../../src/worker/caddy/caddy.ts'
import { caddyConfig } from '../../src/worker/caddy/caddy-config.ts'
import { shareLimit } from '../../src/worker/caddy/caddy-handlers.ts'
import { aboveRegex } from '../../src/worker/caddy/caddy-steps.ts'
import { proxyFolders } from '../../src/worker/proxy/proxy-access.ts'
import type { Frame } from '../../src/worker/proxy-driver.ts'

const FRAME: Frame = { thumbprint: '', settings: DEFAULT_PROXY_SETTINGS }
const site = (host: string): Site => ({ host, routes: [], certificate: undefined, passesChallenges: false })
const upTo = (count: number): readonly number[] => [...Array(count).keys()]

t.test('Caddy contacts no ACME or OCSP server, and stores no keys', async (t) => {
  const off = { automatic_https: { disable: true } }
  t.has(caddyConfig([site('a.test')], FRAME, { chains: [], secret: 's' }), {
    admin: { config: { persist: false } },
    apps: { http: { servers: { http: off, https: off } }, tls: { disable_ocsp_stapling: true } },
  })
})

t.test('the expressions for shares and sizes are exact', async (t) => {
  const starts = upTo(0x1000).map((number) => number.toString(16).padStart(3, '0'))
  const share = (limit: string) => Math.round((100 * starts.filter((start) => `${start}0` < limit).length) / 0x1000)
  t.same(
    upTo(100).filter((below) => share(shareLimit(below + 1)) !== below + 1),
    [],
  )
  for (const limit of [1, 9, 10, 909, 1024]) {
    const regex = new RegExp(aboveRegex(limit))
    t.same(
      upTo(20_000).filter((size) => regex.test(String(size)) !== size > limit),
      [],
    )
  }
})

t.test("the user's GOGC comes before ours", async (t) => {
  t.same(CADDY.containerSpec({ Env: ['A=1'] }).Env, ['A=1', 'GOGC=200'])
  t.same(CADDY.containerSpec({ Env: ['GOGC=50'] }).Env, ['GOGC=50'])
})

t.test('a container without a table is refused, with the command that replaces it', async (t) => {
  const folders = proxyFolders(t.testdir())
  const driver = CADDY.driver({ folders, sandbox: async () => '', clock: new SystemClock(), log: silentLog })
  await t.rejects(driver.apply([], FRAME, new AbortController().signal), {
    code: 'PROXY_REFUSED',
    message: /without a table: run "swarmctl service update --force swarmctl_proxy"$/,
  })
})
