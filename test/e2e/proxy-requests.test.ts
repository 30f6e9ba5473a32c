// What the real HAProxy does with requests, without a lab. test/e2e/proxy-twin.test.ts compares it with Traefik.

import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import { HELD_ADDRESS, HELD_PREFIX } from '../../src/api/networks/backend-address.ts'
import type { Labels } from '../../src/api/spec.ts'
import { labelSites } from '../support/label-sites.ts'
import { own as routed } from '../support/own-labels.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { type Asked, ask, open, realProxy } from '../support/real-proxy.ts'
import { type Application, echo, type Received, type RecordingTask, TASK_PORT } from '../support/recording-tasks.ts'
import { firstOrRest, quickTest, soakTest } from '../support/soak.ts'

enterOwnNetwork()
t.setTimeout(300_000)
const HTTP = 'io.swarmctl.http'
const { tasks, serve, load, log, reloads } = await realProxy(t)

const times = <T>(count: number, make: () => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, make))
const seen = async (url: string, asked?: Asked): Promise<Received> =>
  JSON.parse((await ask(url, asked)).body) as Received
const arrivals = (url: string): number => tasks.received.filter((one) => one.url === url).length

/** Three tasks, each with an open connection from the proxy if `isWarm`. They crash or hang up as the path says. */
async function fragile(service: string, isWarm: boolean): Promise<readonly RecordingTask[]> {
  const all: RecordingTask[] = await times(3, () =>
    tasks.start(service, (request, response, received) => {
      if (received.url.startsWith('/crash')) all.find(({ name }) => name === received.task)?.crash()
      else if (received.url.startsWith('/drop')) request.socket.destroy()
      else echo(request, response, received)
    }),
  )
  await serve({ [service]: routed('http://a.test') })
  const reached = new Set<string>()
  while (isWarm && reached.size < all.length) reached.add((await seen('http://a.test/')).task)
  return all
}

for (const isWarm of [false, true]) {
  for (const [method, most] of [
    ['GET', isWarm ? 2 : 1],
    ['POST', 1],
    ['DELETE', 1],
  ] as const) {
    quickTest(
      `a ${method} that breaks ${isWarm ? 'an open' : 'a new'} connection arrives at most ${most} times`,
      async (t) => {
        for (const fault of ['crash', 'drop']) {
          const name = `${fault}-${method.toLowerCase()}-${isWarm}`
          await fragile(name, isWarm)
          t.equal((await ask(`http://a.test/${name}`, { method })).status, 502)
          t.ok(arrivals(`/${name}`) <= most, `${fault}: ${arrivals(`/${name}`)}`)
        }
      },
    )
  }
}

quickTest('a POST never meets a server that closes its connection after a second without requests', async (t) => {
  const used = new WeakSet<object>()
  // The server's time for an idle connection ends at the worst moment: when the next request arrives on it.
  await tasks.start('impatient', (request, response, received) => {
    if (received.url === '/late' && used.has(request.socket)) request.socket.destroy()
    else echo(request, response, received)
    used.add(request.socket)
  })
  await serve({ impatient: routed('http://a.test') })
  const post = async (path: string) => (await ask(`http://a.test${path}`, { method: 'POST', body: 'x=1' })).status
  t.equal(await post('/first'), 200)
  await sleep(1_000)
  t.equal(await post('/late'), 200)
})

quickTest('a request that breaks every open connection of a task reaches no other task', async (t) => {
  await fragile('busy', true)
  await times(30, () => ask('http://a.test/'))
  t.equal((await ask('http://a.test/drop-all')).status, 502)
  t.equal(new Set(tasks.received.filter(({ url }) => url === '/drop-all').map(({ task }) => task)).size, 1)
})

quickTest('a request that no task has received finds a task, with its whole body', async (t) => {
  const [one, two] = await fragile('gone', false)
  one?.crash()
  two?.crash()
  const body = 'x'.repeat(100_000)
  const answers = await times(20, () => seen('http://a.test/unsent', { method: 'POST', body }))
  t.ok(answers.every((received) => received.body === body))
  t.equal(arrivals('/unsent'), 20)
})

quickTest('a service without tasks gets a plain page and one line in the log', async (t) => {
  await serve({ none: routed('http://a.test', { timeout: '500ms' }), gone: routed('http://b.test') })
  const before = log().length
  t.has(await ask('http://a.test/nobody'), { status: 503, body: 'The service has no running task.\n' })
  while (!log().at(-1)?.includes('/nobody')) await ask('http://b.test/')
  t.match(log().slice(before), { length: 1, 0: '503 GET a.test/nobody none: the service has no running task' })
})

soakTest('a request for a held service outlasts one for a service that is just down', async (t) => {
  tasks.addresses.set(`${HELD_PREFIX}away`, [HELD_ADDRESS])
  await serve({ away: routed('http://a.test'), down: routed('http://b.test') })
  const body = 'order'
  const held = seen('http://a.test/', { method: 'POST', body })
  // Without the hold, the first request must be the first to give up.
  await sleep(500)
  t.has(await ask('http://b.test/'), { status: 503 })
  await tasks.start('away')
  t.has(await held, { body })
})

quickTest('a client sets no forwarded header in any spelling, and removes none', async (t) => {
  await tasks.start('web')
  await serve({ web: routed('a.test/app,a.test', { 'strip-prefix': 'on' }) })
  const names = [
    'Real-Ip',
    ...['For', 'Host', 'Port', 'Prefix', 'Proto', 'Tls-Client-Cert'].map((name) => `Forwarded-${name}`),
  ]
  const forged = [
    'Forwarded',
    ...names.flatMap((name) => [
      `X-${name}`,
      `x_${name}`,
      `X-${name.replace('-', '_').toUpperCase()}`,
      `X.${name.replace('-', '.')}`,
    ]),
  ]
  const headers = Object.fromEntries(forged.map((name) => [name, 'forged']))
  const own = {
    'x-real-ip': ['127.0.0.9'],
    'x-forwarded-for': ['127.0.0.9'],
    'x-forwarded-port': ['443'],
    'x-forwarded-host': ['a.test'],
    'x-forwarded-proto': ['https'],
    host: ['a.test'],
  }
  for (const connection of ['close', forged.join(), `${forged.join(' , ')},${forged.join()}`.toLowerCase()]) {
    const asked = { headers: { ...headers, connection }, from: '127.0.0.9' }
    t.same((await seen('https://a.test/', asked)).headers, own)
    t.same((await seen('https://a.test/app', asked)).headers, { ...own, 'x-forwarded-prefix': ['/app'] })
  }
})

quickTest('a header of the application reaches the task with its underscore or dot', async (t) => {
  await tasks.start('web')
  await serve({ web: routed('a.test') })
  const { headers } = await seen('https://a.test/', { headers: { api_key: 'one', 'trace.id': 'two' } })
  t.has(headers, { api_key: ['one'], 'trace.id': ['two'] })
})

const TEXT = 'All work and no play. '.repeat(100)
const streams: ServerResponse[] = []
const document: Application = ({ url, headers }, response) => {
  if (url === '/events') {
    streams.push(response.writeHead(200, { 'content-type': 'text/event-stream' }))
    return response.flushHeaders()
  }
  response.setHeader('etag', '"v1"').setHeader('content-type', 'text/plain')
  if (headers['if-none-match']?.includes('"v1"')) response.writeHead(304).end()
  else if (headers['if-match']) response.writeHead(headers['if-match'] === '"v1"' ? 204 : 412).end()
  else if (headers.range)
    response.writeHead(206, { 'content-range': `bytes 0-999/${TEXT.length}` }).end(TEXT.slice(0, 1_000))
  else response.setHeader('content-length', TEXT.length).end(TEXT)
}
const gzip = (more: Labels = {}, method = 'GET'): Asked => ({ method, headers: { 'accept-encoding': 'gzip', ...more } })

quickTest('compression keeps tags, ranges and event streams intact', async (t) => {
  await tasks.start('files', document)
  await serve({ files: routed('a.test') })
  const { headers, body } = await ask('https://a.test/', gzip())
  t.equal(gunzipSync(Buffer.from(body, 'latin1')).toString(), TEXT)
  const { etag = '' } = headers
  t.equal((await ask('https://a.test/', gzip({ 'if-match': etag }, 'PUT'))).status, 204)
  t.equal((await ask('https://a.test/', gzip({ 'if-none-match': `${etag}, "v0"` }))).status, 304)
  t.has(await ask('https://a.test/', gzip({ range: 'bytes=0-999' })), { status: 206, body: TEXT.slice(0, 1_000) })
  t.equal((await ask('https://a.test/', gzip({}, 'HEAD'))).headers['content-length'], String(TEXT.length))

  const events = await open('https://a.test/events', gzip())
  streams[0]?.write(`data: ${TEXT}\n\n`)
  t.match(String(await once(events, 'data')), /^data: All work/)
  events.destroy()
})

quickTest('compress=off leaves an answer as it is', async (t) => {
  const before = reloads()
  await serve({ files: routed('a.test', { compress: 'off' }) })
  t.equal(reloads(), before, "no reload, since most routes from Traefik's labels are like this")
  t.has(await ask('https://a.test/', gzip()), { body: TEXT, headers: { 'content-length': String(TEXT.length) } })
})

quickTest('no-transform from a label leaves an answer as it is', async (t) => {
  await serve({ files: routed('a.test', { 'response-header.Cache-Control': 'public, No-Transform' }) })
  t.has(await ask('https://a.test/', gzip()), { body: TEXT, headers: { 'cache-control': 'public, No-Transform' } })
})

quickTest('a client gets no header that the task names in Connection', async (t) => {
  const headers = { connection: 'close, X-Hop, Content-Length', 'x-hop': '1', 'x-kept': '1', 'content-length': 2 }
  await tasks.start('hop', (_, response) => response.writeHead(200, headers).end('ok'))
  await serve({ hop: routed('a.test') })
  // The later ones take a shortcut.
  for (let count = 0; count < 8; count++) {
    const { headers: got, body } = await ask('https://a.test/')
    t.same(
      [got.connection, got['x-hop'], got['x-kept'], got['content-length'], body],
      ['close', undefined, '1', '2', 'ok'],
    )
  }
})

quickTest('strip-prefix strips every path that its route matches', async (t) => {
  await serve({ web: routed('a.test/api/v1.k', { 'strip-prefix': 'on' }) })
  const starts = [
    '/api/v1.k',
    '/API/V1.K',
    '//api///v1.k',
    '/./api/./v1.k',
    '/%61pi/v1%2Ek',
    '/%2fapi%2Fv1.k',
    '/%2e/api/v1.k',
    '/api/v1.%E2%84%AA',
  ]
  for (const start of starts) {
    t.has(
      await seen(`https://a.test${start}/a%2Fb//c?d=/api`),
      { url: '/a%2Fb//c?d=/api', headers: { 'x-forwarded-prefix': ['/api/v1.k'] } },
      start,
    )
    t.equal((await seen(`https://a.test${start}`)).url, '/')
  }
})

quickTest('a host with a final dot has its routes', async (t) => {
  await serve({ web: routed('shop.test,*.wild.test') })
  for (const host of ['shop.test.', 'SHOP.test.:443', 'a.wild.test.'])
    t.same((await seen(`https://${host}/`)).headers.host, [host])
})

/** A browser. Each call returns the task that has answered. */
function visitor(cookies = new Map<string, string>()): (url: string) => Promise<string> {
  return async (url) => {
    const { headers, body } = await ask(url, { headers: { cookie: [...cookies.values()].join('; ') } })
    for (const line of headers['set-cookie'] ?? []) cookies.set(line.split('=')[0]!, line.split(';')[0]!)
    return (JSON.parse(body) as Received).task
  }
}

async function tasksOf(visit: (url: string) => Promise<string>, paths: readonly string[]): Promise<readonly string[]> {
  const reached = new Set<string>()
  for (let round = 0; round < 12; round++) for (const path of paths) reached.add(await visit(`http://a.test${path}`))
  return [...reached]
}

await times(3, () => tasks.start('blue'))
await times(3, () => tasks.start('green'))

quickTest('a client stays on its task of each sticky service of a host', async (t) => {
  await serve({
    blue: routed('http://a.test', { sticky: 'on' }),
    green: routed('http://a.test/green', { sticky: 'on' }),
  })
  t.equal((await tasksOf(visitor(), ['/', '/green'])).length, 2)
})

for (const [main, canary] of firstOrRest([
  ['on', 'on'],
  ['on', 'off'],
  ['off', 'on'],
])) {
  t.test(
    `with sticky ${main} and a canary with sticky ${canary}, each client stays until the canary has all`,
    async (t) => {
      const weigh = (weight: string) =>
        serve({
          blue: routed('http://a.test', { sticky: main }),
          green: routed('http://a.test', { sticky: canary, weight }),
        })
      await weigh('50')
      const clients = new Map<string, ReturnType<typeof visitor>>()
      for (let count = 0; count < 40 && clients.size < 2; count++) {
        const visit = visitor()
        const [task = '', ...others] = await tasksOf(visit, ['/'])
        if (others.length > 0) return void t.fail(`a client has moved from ${task}`)
        clients.set(task.split('.')[0]!, visit)
      }
      t.equal(clients.size, 2, 'both get new clients')
      await weigh('100')
      for (const visit of clients.values()) t.match(await tasksOf(visit, ['/']), { length: 1, 0: 'green' })
    },
  )
}

quickTest("only challenges for the cluster's own hosts are answered", async (t) => {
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
})

quickTest('scripts can read the sticky cookie, and the cookies of a task keep their attributes', async (t) => {
  const own = 'own=1; Path=/; HttpOnly; SameSite=Lax'
  await tasks.start('jar', (_request, response) => response.setHeader('Set-Cookie', own).end())
  await serve({ jar: { [HTTP]: 'http://a.test,b.test', [`${HTTP}.sticky`]: 'on' } })
  const cookies = async (url: string) =>
    (await ask(url)).headers['set-cookie']?.map((line) => line.replace(/^\w+=\w{64}/, ''))
  t.same(await cookies('http://a.test'), [own, '; Path=/'])
  t.same(await cookies('https://b.test'), [own, '; Path=/; Secure; SameSite=None'])
})

quickTest('a task gets a path that strict servers take, and over h2c its own scheme and authority', async (t) => {
  const server = createHttp2Server(({ headers }, response) =>
    response.end(`${headers[':scheme']} ${headers[':authority']}`),
  )
  await once(server.listen(TASK_PORT, tasks.newAddress('h2c')), 'listening')
  t.teardown(() => void server.close())
  await serve({ web: routed('a.test'), h2c: routed('b.test', { protocol: 'h2c' }) })
  t.equal((await seen('https://a.test/a|b^%2F[c]?d|e')).url, '/a%7Cb%5E%2F%5Bc%5D?d|e')
  t.has(await ask('https://b.test'), { body: 'http b.test' })
})

/** Sends bytes that Node's client would change. @returns the body of the answer, as it has arrived */
async function bodyAfter(request: string): Promise<string | undefined> {
  const socket = connect(80, '127.0.0.1')
  socket.write(request)
  return (await text(socket)).split('\r\n\r\n')[1]
}

/** Over HTTP/2, with a body only if it is given, and never with a length. */
async function overHttp2(method: string, body?: string): Promise<string> {
  const session = connectHttp2('http://127.0.0.1')
  const stream = session.request({ ':method': method, ':authority': 'a.test' }, { endStream: body === undefined })
  if (body !== undefined) stream.end(body)
  return text(stream).finally(() => session.close())
}

quickTest('a task gets the length of an empty POST', async (t) => {
  await serve({ web: routed('http://a.test') })
  const framing = (answer = ''): unknown => {
    const { headers, body } = JSON.parse(answer) as Received
    return [headers['content-length']?.[0], body]
  }
  t.same(framing(await bodyAfter('POST / HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\n\r\n')), ['0', ''])
  for (const method of ['POST', 'PUT', 'PATCH']) t.same(framing(await overHttp2(method)), ['0', ''], method)
  t.same(framing(await overHttp2('POST', 'order')), [undefined, 'order'])
  t.same(framing(await overHttp2('GET')), [undefined, ''])
})

// By default, nginx speaks HTTP/1.0 to the server behind it.
quickTest('a client of HTTP/1.0 may send a body with any method, and gets no chunks', async (t) => {
  const server = createHttp2Server((_request, response) => void response.write('whole', () => response.end()))
  await once(server.listen(TASK_PORT, tasks.newAddress('streams')), 'listening')
  t.teardown(() => void server.close())
  await serve({ web: routed('http://a.test'), streams: routed('http://b.test', { protocol: 'h2c' }) })
  for (const method of ['GET', 'DELETE'])
    t.match(
      await bodyAfter(`${method} / HTTP/1.0\r\nHost: a.test\r\nContent-Length: 2\r\n\r\nid`),
      '"body":"id"',
      method,
    )
  t.equal(await bodyAfter('GET / HTTP/1.0\r\nHost: b.test\r\n\r\n'), 'whole')
})

quickTest("an answer that repeats a request's TE reaches a client of HTTP/2", async (t) => {
  await tasks.start('mirror', (_request, response) => response.setHeader('te', 'deflate').end('ok'))
  await serve({ mirror: routed('http://a.test') })
  t.equal(await overHttp2('GET'), 'ok')
})
