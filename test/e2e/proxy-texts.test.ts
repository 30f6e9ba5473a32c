// Properties of the real HAProxy under random labels and requests. SEED=7 draws others.

import fc from 'fast-check'
import t from 'tap'
import type { Site, SiteRoute } from '../../src/api/http/site.ts'
import { regexOf } from '../../src/api/routes/go-regex.ts'
import type { Step } from '../../src/api/routes/route.ts'
import { orElse } from '../../src/api/routes/route-values.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { ANN } from '../support/htpasswd.ts'
import { aConfig, aSecret } from '../support/objects.ts'
import { own } from '../support/own-labels.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { type Asked, ask, realProxy } from '../support/real-proxy.ts'
import { TASK_PORT } from '../support/recording-tasks.ts'
import { quickOrFull, soakTest } from '../support/soak.ts'

enterOwnNetwork()
t.setTimeout(600_000)

const seed = Number(process.env.SEED ?? 1)
const { tasks, serve, load, reloads, log } = await realProxy(t)
const SERVICES: readonly string[] = ['one', 'two', 'three']
for (const name of SERVICES) await tasks.start(name)

const routeOf = (more: Partial<SiteRoute>, serviceId = 'one'): SiteRoute => ({
  ...{ scheme: 'http', url: '', path: '', match: 'folder', steps: [] },
  backend: { serviceId, service: serviceId, port: TASK_PORT },
  ...more,
})
const siteOf = (host: string, routes: readonly SiteRoute[]): Site => ({
  host,
  routes,
  certificate: undefined,
  passesChallenges: true,
})
const asBytes = (text: string): string => Buffer.from(text).toString('latin1')

t.test('what users write stays text, in headers, realms and pages', async (t) => {
  const unit = fc.constantFrom(
    ...[
      '"',
      "'",
      '\\',
      '%',
      '%[src]',
      '%1',
      '$HOME',
      '$'.concat('{PATH}'),
      '#',
      '|',
      ',',
      ' ',
      '{',
      '}',
      ']]',
      '--',
      '\\n',
      '\\1',
      'ä',
      '😀',
      'a',
    ],
    ...['" .. os.exit() .. "', ' if TRUE', '\nglobal\n'],
  )
  const texts = fc
    .sample(fc.string({ unit, minLength: 1, maxLength: 6 }), { seed, numRuns: quickOrFull(15, 200) })
    .map((text) => `<${text}>`)
  const realmOf = (text: string): string => text.replace(/["\\\n]/g, '').slice(0, 100)
  const objects = [
    aSecret('users', { spec: { Name: 'users', Data: btoa(ANN) } }),
    ...texts.map((text, at) => aConfig(`page${at}`, { spec: { Name: `page${at}`, Data: btoa(asBytes(text)) } })),
  ]
  const services = texts.flatMap((text, at) => {
    for (const kind of ['in', 'out']) tasks.addresses.set(`${kind}${at}`, tasks.addresses.get('one')!)
    return Object.entries({
      in: { 'request-header.X-Text': text },
      out: { 'response-header.Content-Security-Policy': text },
      realm: { 'basic-auth': 'users', 'basic-auth.realm': realmOf(text) },
      page: { maintenance: 'on', 'maintenance-page': `page${at}` },
    }).map(([kind, options]) => [`${kind}${at}`, own(`http://${kind}${at}.test`, options)] as const)
  })
  t.same(await serve(Object.fromEntries(services), { objects }), [])
  for (const [at, text] of texts.entries()) {
    const inOneLine = asBytes(text.replace(/\s*\n\s*/g, ' '))
    await ask(`http://in${at}.test`)
    const seen = [tasks.received.at(-1)?.headers['x-text']?.[0]]
    // The later ones take a shortcut.
    for (let count = 0; count < 4; count++)
      seen.push(String((await ask(`http://out${at}.test`)).headers['content-security-policy']))
    seen.push(
      (await ask(`http://realm${at}.test`)).headers['www-authenticate'],
      (await ask(`http://page${at}.test`)).body,
    )
    t.same(seen, [...Array<string>(5).fill(inOneLine), asBytes(`Basic realm="${realmOf(text)}"`), asBytes(text)], text)
  }
  t.equal(reloads(), 0)
})

t.test('each regular expression that labels may have compiles, and matches as in Go', async (t) => {
  const unit = fc.constantFrom(
    ...String.raw`( ) (?: (?P<a> [ [^ ] - a z 0 \d \w \. \b * + ? | ^ $ {2} {40,} , : . =`.split(' '),
  )
  const texts = fc.sample(fc.string({ unit, maxLength: 7 }), { seed, numRuns: quickOrFull(300, 8_000) })
  const accepted = [...new Set([String.raw`[\w-.]`, '[.a.]', '[:a:]', 'a+z|0', '(a*)?z0', ...texts])].filter((text) =>
    orElse(
      () => regexOf(text),
      () => false,
    ),
  )
  await load(
    accepted.map((regex, at) =>
      siteOf(`r${at}.test`, [routeOf({ when: [{ kind: 'header', name: 'X-Text', regex }] })]),
    ),
  )
  const differing: string[] = []
  for (const [at, regex] of accepted.entries()) {
    const value = ['a.z0', 'aa', '0-:'][at % 3]!
    // For these signs, JavaScript's expressions are Go's.
    const expected = new RegExp(regex.replaceAll('(?P<a>', '(')).test(value) ? 200 : 404
    if ((await ask(`http://r${at}.test`, { headers: { 'x-text': value } })).status !== expected)
      differing.push(`${regex} ${value}`)
  }
  t.same(differing, [])
})

t.test('a replacement sees the sign before its next match, and cuts no escape', async (t) => {
  const cases = [
    [String.raw`\ba`, '/aa-a', '/Xa-X'],
    [String.raw`a|\Bb`, '/ab-b', '/XX-b'],
    [String.raw`[a-z]+\.php`, '/a.phpb.php', '/XX'],
    ['^/|a', '//a/', '/X/X/'],
    [String.raw`\d+`, '/1/caf%C3%A9/%202', '/X/caf%C3%A9/%20X'],
    ['a*', '/%C3%A9', '/X/X%C3%A9X'],
    ['%20|%C3%A9', '/a%20%C3%A9', '/aXX'],
  ] as const
  await load(
    cases.map(([regex], at) => siteOf(`r${at}.test`, [routeOf({ steps: [{ kind: 'replace-path', regex, to: 'X' }] })])),
  )
  for (const [at, [regex, path, replaced]] of cases.entries()) {
    await ask(`http://r${at}.test${path}`)
    t.equal(tasks.received.at(-1)?.url, replaced, regex)
  }
})

t.test('an expression that takes too many steps lets no request past its guard', async (t) => {
  const guarded = routeOf({
    when: [{ kind: 'path', regex: '^/(a+)+[bc]$|!' }],
    steps: [{ kind: 'allow', ranges: ['192.0.2.1'] }],
  })
  await load([siteOf('a.test', [guarded, routeOf({})])])
  t.has(await ask('http://a.test/aa!'), { status: 403 })
  t.has(await ask(`http://a.test/${'a'.repeat(60)}!`), { status: 500 })
})

t.test('a long URL costs a usual expression no error, and no expression the proxy', async (t) => {
  const statusOf = async (regex: string, path: string): Promise<number> => {
    await load([
      siteOf('a.test', [routeOf({ steps: [{ kind: 'redirect-regex', regex, to: '/$1', permanent: true }] })]),
    ])
    return (await ask(`http://a.test/${path}`)).status
  }
  for (const regex of [String.raw`([a-z]+)\.php`, '(.*)/old/(.*)', '([^?]*)/old'])
    t.equal(await statusOf(regex, 'a'.repeat(60_000)), 200, regex)
  t.equal(await statusOf(String.raw`a([a-z]+)\.php`, 'a'.repeat(60_000)), 500)
  t.equal(await statusOf(String.raw`([a-z]+)\.php`, 'ab.php'), 308)
})

soakTest('a request that meets many slow expressions does not end the proxy', async (t) => {
  const slow = Array.from({ length: 900 }, (_, at) => routeOf({ when: [{ kind: 'path', regex: `a(a*)[b-z]${at}` }] }))
  await load([siteOf('a.test', [...slow, routeOf({})])])
  t.has(await ask(`http://a.test/${'a'.repeat(1_200)}`), { status: 200 })
})

t.test('a request that may take a shortcut gets what the script would decide', async (t) => {
  const random = new SeededRandom(seed)
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!
  const some = <T>(most: number, make: () => T): T[] => Array.from({ length: random.below(most + 1) }, make)
  const path = (segments: readonly string[] = ['a', 'ab', 'aB', 'b']): string =>
    some(2, () => `/${pick(segments)}`).join('')
  const step = (ofRoute: string): Step =>
    pick<Step>([
      { kind: 'strip-prefix', prefixes: [ofRoute || '/a'] },
      { kind: 'strip-prefix', prefixes: [path() || '/b', '/a'] },
      { kind: 'add-prefix', prefix: path() || '/v1' },
      {
        kind: 'headers',
        request: [],
        response: [{ name: pick(['X-Frame-Options', 'X-Other']), value: pick(['1', '2', '']) }],
      },
      { kind: 'allow', ranges: ['192.0.2.1'] },
    ])
  const aRoute = (own: string): SiteRoute =>
    routeOf(
      {
        ...{ path: own, match: pick(['folder', 'prefix', 'exact']), steps: some(2, () => step(own)) },
        when: pick([undefined, undefined, undefined, [{ kind: 'method', names: ['HEAD'] }]]),
      },
      pick(SERVICES),
    )
  const observe = async (url: string, asked: Asked): Promise<string> => {
    tasks.received.length = 0
    const { status, headers } = await ask(url, asked)
    const received = tasks.received.map(({ headers: sent, ...rest }) => [rest, Object.entries(sent).map(String).sort()])
    return JSON.stringify([url, status, headers['x-frame-options'], headers['x-other'], received])
  }
  const warnings = log().length
  for (let round = 0; round < quickOrFull(3, 60); round++) {
    await load(
      ['a.test', '*.test', ''].map((host) =>
        siteOf(
          host,
          some(3, () => aRoute(path())),
        ),
      ),
    )
    const [usual, scripted]: [string[], string[]] = [[], []]
    for (let count = 0; count < 80; count++) {
      const url = `http://${pick(['a.test', 'a.test', 'b.test:81'])}${path(['a', 'ab', 'A', 'b', 'c', '%61', '.'])}${pick(['/', '/x', '/?a=/b', 'b', ''])}`
      const method = pick(['GET', 'GET', 'HEAD'])
      usual.push(await observe(url.replace(/(test|81)b$/, '$1'), { method }))
      // The script removes this header, so only it can take the request.
      scripted.push(await observe(url.replace(/(test|81)b$/, '$1'), { method, headers: { forwarded: 'for=x' } }))
    }
    const at = usual.findIndex((line, index) => line !== scripted[index])
    t.equal(usual[at], scripted[at])
  }
  t.same(
    log()
      .slice(warnings)
      .filter((line) => line.includes('ALERT') && !line.includes('too many steps')),
    [],
  )
})
