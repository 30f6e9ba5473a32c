// What must hold with each version of the real Caddy. test/soak/proxy/proxy-image.test.ts runs this file with Debian sid's.

import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import t from 'tap'
import { findServer } from '../../lab/image-sources.ts'
import { TABLE_FOLDER } from '../../src/worker/caddy/caddy-lookup.ts'
import { labelSites } from '../support/label-sites.ts'
import { withLiteralFallback } from '../support/literal-fallback.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { ask, isOldCaddy, realProxy } from '../support/real-proxy.ts'
import { soakTest, variants } from '../support/soak.ts'

enterOwnNetwork()
t.setTimeout(300_000)
const HTTP = 'io.swarmctl.http'
const caddy = findServer('caddy')
const current = { skip: isOldCaddy() && 'Caddy 2.6 has no table, and sets no attributes of a cookie' }

for (const hasTable of variants([true, false]))
  t.test(
    `only challenges for the cluster's own hosts are answered, ${hasTable ? 'with' : 'without'} a table`,
    async (t) => {
      const { tasks, load } = await realProxy(t, caddy, { hasTable })
      await tasks.start('mail', (_request, response) => response.end('own'))
      const services = {
        mail: { [HTTP]: 'http://mail.test,secure.test,http://*.wild.test', [`${HTTP}.acme`]: 'off' },
        shop: { [HTTP]: 'shop.test,shop.wild.test' },
      }
      const answerTo = async (origin: string) => {
        const { status, body } = await ask(`${origin}/.well-known/acme-challenge/x`)
        return body || status
      }
      const acme = { [`${HTTP}.acme`]: 'https://acme.test/dir' }
      const { sites } = labelSites(services, { cluster: acme })
      await load(sites, { thumbprint: 'thumb' })
      for (const origin of ['http://mail.test', 'http://MAIL.test.:80', 'http://a.wild.test', 'https://secure.test'])
        t.equal(await answerTo(origin), 'own', origin)
      t.equal(await answerTo('http://secure.test'), 308)
      for (const origin of ['http://shop.test', 'http://shop.wild.test', 'http://not-here-yet.test'])
        t.equal(await answerTo(origin), 'x.thumb', origin)

      await load(labelSites(services, { cluster: { ...acme, [`${HTTP}.acme.dns-hook`]: '/hook' } }).sites, {
        thumbprint: 'thumb',
      })
      t.equal(await answerTo('http://shop.test'), 308, 'the cluster orders through DNS')
    },
  )

t.test('port 80 speaks HTTP/2 to any route, and the proxy reports its Go', async (t) => {
  const { tasks, serve, report } = await realProxy(t, caddy)
  await tasks.start('web', (_request, response) => response.end())
  await serve({ web: { [HTTP]: 'http://a.test' } })
  const session = connectHttp2('http://127.0.0.1')
  t.match(await once(session.request({ ':authority': 'a.test' }), 'response'), [{ ':status': 200 }])
  session.destroy()

  t.match(report()?.GoVersion, /^1\.\d+/)
})

t.test('scripts can read the sticky cookie, and the cookies of a task keep their attributes', current, async (t) => {
  const { tasks, serve } = await realProxy(t)
  const own = 'own=1; Path=/; HttpOnly; SameSite=Lax'
  await tasks.start('web', (_request, response) => response.setHeader('Set-Cookie', own).end())
  await serve({ web: { [HTTP]: 'http://a.test,b.test', [`${HTTP}.sticky`]: 'on' } })
  const cookies = async (url: string) =>
    (await ask(url)).headers['set-cookie']?.map((line) => line.replace(/^\w+=\w{64}/, ''))
  t.same(await cookies('http://a.test'), ['; Path=/', own])
  t.same(await cookies('https://b.test'), ['; Path=/; Secure; SameSite=None', own])
})

t.test('all routes answer if the file matcher matches without a file, as since Caddy 2.11.8', current, async (t) => {
  const { tasks, serve } = await realProxy(t, caddy, { edit: withLiteralFallback })
  await tasks.start('web', (_request, response) => response.end())
  const long = `long.test/${'x'.repeat(150)}`
  await serve({ web: { [HTTP]: `plain.test,*.wild.test,${long}` } })
  for (const target of ['plain.test', 'a.wild.test', long]) t.has(await ask(`https://${target}`), { status: 200 })
  t.has(await ask('http://unknown.test'), { status: 404 })
})

for (const [lookup, message] of [
  [TABLE_FOLDER, /does not serve them.*a plain host got status 404/],
  ['+{http.regexp.host.2}', /a wildcard host got status 404/],
  ['{http.request.host.labels.0}', /capitals and a final dot got status 404/],
  ['links/2', /a route with a path got status 503/],
] as const)
  soakTest(`a proxy that accepts its routes but finds none with ${lookup} fails its start`, current, async (t) => {
    const edit = (config: string) => config.replaceAll(lookup, 'nowhere')
    await t.rejects(realProxy(t, caddy, { edit }), { code: 'TASK_FAILED', message })
  })
