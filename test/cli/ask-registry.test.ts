// How swarmctl asks a registry for a deployer: logins, redirects, certificates and limits. Every host name leads to a server of this file.
// soak/images/deployer-digests has the real registry, beside an engine.

import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { type AddressInfo, connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { TLSSocket } from 'node:tls'
import t, { type Test } from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import { askRegistry, type RegistryAccess } from '../../src/cli/docker/ask-registry.ts'
import { createKey, createLeafCertificate, createRootCertificate, publicKeyOf } from '../../src/lib/crypto/x509.ts'
import { type Clock, SystemClock } from '../../src/lib/time/clock.ts'
import { deployerApi } from '../support/deployer-api.ts'

const AMD = { architecture: 'amd64', os: 'linux' }
const INDEX = JSON.stringify({ schemaVersion: 2, manifests: [{ platform: AMD }] })
const MANIFEST = JSON.stringify({
  schemaVersion: 2,
  mediaType: 'application/vnd.docker.distribution.manifest.v2+json',
  config: { digest: 'sha256:c0' },
})
const ANN = { username: 'ann', password: 'ab:ü' }
const BASIC = `Basic ${Buffer.from('ann:ab:ü').toString('base64')}`
const digestOf = (body: string): string => `sha256:${createHash('sha256').update(body).digest('hex')}`

const key = createKey()
const signed = { serial: randomBytes(8), notBeforeMs: 0, notAfterMs: Date.UTC(2200, 0) }
const root = createRootCertificate({ keyPem: key, commonName: 'root', ...signed })
const cert = createLeafCertificate({
  ...{ issuerPem: root, issuerKeyPem: key, subject: { commonName: 'leaf' }, publicKey: publicKeyOf(key), ...signed },
  dnsNames: ['reg.test', 'cdn.test', 'auth.test', 'registry-1.docker.io'],
})
const folder = t.testdir({
  'root.pem': root,
  'other.pem': createRootCertificate({ keyPem: createKey(), commonName: 'other', ...signed }),
  'certs.d': { 'reg.test': { 'ca.crt': root, 'client.cert': cert, 'client.key': key } },
  broken: { 'reg.test': { 'client.cert': cert } },
})

interface Heard {
  readonly url: string
  readonly authorization: string | undefined
  readonly body: string
  readonly hasCertificate: boolean
}
type Reply = string | readonly [status: number, headers: Record<string, string>, body?: string] | undefined

/** Port 443 of every host is a server with TLS, any other port one without. A reply of undefined never comes. */
async function serve(t: Test, reply: (heard: Heard) => Reply) {
  const heard: Heard[] = []
  const handle = (scheme: string) => (request: IncomingMessage, response: ServerResponse) =>
    void text(request).then((body) => {
      const { host, authorization } = request.headers
      const hasCertificate = (request.socket as TLSSocket).authorized === true
      heard.push({ url: `${scheme}://${host}${request.url}`, authorization, body, hasCertificate })
      const given = reply(heard.at(-1)!)
      if (typeof given === 'string') response.end(given)
      else if (given) response.writeHead(given[0], given[1]).end(given[2])
    })
  const tls = { key, cert, ca: root, requestCert: true, rejectUnauthorized: false }
  const [plain = 0, secure = 0] = await Promise.all(
    [createServer(handle('http')), createTlsServer(tls, handle('https'))].map(async (server) => {
      await once(server.listen(0, '127.0.0.1'), 'listening')
      t.teardown(() => void server.close())
      return (server.address() as AddressInfo).port
    }),
  )
  const access: RegistryAccess = {
    login: ANN,
    certsFolders: [],
    trustFiles: [join(folder, 'root.pem')],
    connect: (port) => connect(port === 443 ? secure : plain, '127.0.0.1'),
  }
  const ask = (image: string, over: Partial<RegistryAccess> = {}, clock: Clock = new SystemClock()) =>
    askRegistry(image, { ...access, ...over }, clock)
  return { heard, ask, plain }
}

const challenge = (value: string): Reply => [401, { 'www-authenticate': value }]
const redirect = (location: string): Reply => [307, { location }]

t.test('each kind of login gets a token, under the names of Docker Hub', async (t) => {
  const { heard, ask } = await serve(t, ({ url, authorization, body }) => {
    if (url.startsWith('https://auth.test/')) return body === '' ? '{"token":"T"}' : '{"access_token":"T"}'
    return authorization === 'Bearer T' ? INDEX : challenge('Bearer service=hub,realm="https://auth.test/token"')
  })
  const wanted = 'service=hub&scope=repository%3Alibrary%2Fnginx%3Apull'
  const grant = 'grant_type=refresh_token&refresh_token=I&client_id=docker'
  for (const [login, asked] of [
    [{}, [[`https://auth.test/token?${wanted}`, undefined, '']]],
    [ANN, [[`https://auth.test/token?${wanted}&account=ann`, BASIC, '']]],
    [{ identitytoken: 'I' }, [['https://auth.test/token', undefined, `${wanted}&${grant}`]]],
    [{ registrytoken: 'T' }, []],
  ] as const) {
    t.same(await ask('nginx', { login }), { Descriptor: { digest: digestOf(INDEX) }, Platforms: [AMD] })
    const manifest = 'https://registry-1.docker.io/v2/library/nginx/manifests/latest'
    t.strictSame(
      heard.splice(0).map(({ url, authorization, body }) => [url, authorization, body]),
      [[manifest, undefined, ''], ...asked, [manifest, 'Bearer T', '']],
    )
  }
})

t.test('certs.d has the authority and the client’s certificate; another host gets no credentials', async (t) => {
  const { heard, ask } = await serve(t, ({ url, authorization }) => {
    if (url.includes('cdn.test')) return JSON.stringify(AMD)
    if (authorization !== BASIC) return challenge('Basic realm="x"')
    return url.includes('/blobs/') ? redirect('https://cdn.test/blob') : MANIFEST
  })
  const trustFiles = [join(folder, 'other.pem')]
  await t.rejects(ask('reg.test/app', { trustFiles }), /could not ask reg\.test: .*certificate/)
  await t.rejects(ask('wrong.test/app'), /does not match/)
  await t.rejects(ask('reg.test/app', { certsFolders: [join(folder, 'broken')] }), /certificates .*client\.key/)
  t.same(heard, [])
  t.same((await ask('reg.test/app', { trustFiles, certsFolders: [join(folder, 'certs.d')] })).Platforms, [AMD])
  t.strictSame(
    heard.slice(-2).map(({ url, authorization, hasCertificate }) => [url, authorization, hasCertificate]),
    [
      ['https://reg.test/v2/app/blobs/sha256:c0', BASIC, true],
      ['https://cdn.test/blob', undefined, false],
    ],
  )
})

t.test('the target of a redirect gets no identity token, and cannot ask for the login', async (t) => {
  const { heard, ask } = await serve(t, ({ url }) =>
    /\/moved\/|auth\.test/.test(url) ? redirect('https://cdn.test/') : challenge('Bearer realm="https://auth.test/"'),
  )
  await t.rejects(ask('reg.test/moved'), /cdn\.test answered with status 401/)
  t.equal(heard.length, 2)
  await t.rejects(ask('reg.test/app', { login: { identitytoken: 'I' } }), /cdn\.test answered with status 401/)
  t.same(heard.at(-1), { url: 'https://cdn.test/', authorization: undefined, body: '', hasCertificate: false })
})

t.test('only a registry on loopback may use plain HTTP, and only on loopback', async (t) => {
  const { heard, ask } = await serve(t, ({ url }) => {
    if (url.includes('/realm/')) return challenge('Bearer realm="http://auth.test/"')
    return url.includes('/moved/') ? redirect('http://localhost/') : INDEX
  })
  await t.rejects(ask('reg.test:5000/app'), /could not ask reg\.test:5000/)
  await t.rejects(ask('127.0.0.1.test:5000/app'), /could not ask/)
  await t.rejects(ask('reg.test/realm'), /points to http:\/\/auth\.test, which is not HTTPS/)
  await t.rejects(ask('reg.test/moved'), /points to http:\/\/localhost, which is not HTTPS/)
  t.notOk(heard.some(({ url }) => url.startsWith('http:')))
  await t.rejects(ask('localhost:5000/realm'), /which is not HTTPS/)
  for (const host of ['localhost:5000', '127.0.0.2:5000', '[::1]:5000', 'localhost'])
    t.same((await ask(`${host}/app`)).Platforms, [AMD], host)
})

t.test('an answer that is wrong, endless or missing has its cause in one line', async (t) => {
  const timers: (() => void)[] = []
  const setTimer = (_: number, fire: () => void) => {
    timers.push(fire)
    return { cancel: () => {} }
  }
  const replies: Record<string, readonly [Reply, RegExp]> = {
    page: ['<html>', /not a manifest/],
    large: [' '.repeat(LIMITS.registryAnswerBytes + 1), /larger than 4194304 bytes/],
    circle: [redirect('latest'), /redirected more than 5 times/],
    gone: [[404, {}, '{"errors":[{"message":"manifest\\n\\u001bunknown"}]}'], /status 404: manifest unknown$/],
    realmless: [challenge('Bearer service="x"'), /names no server for tokens/],
    silent: [undefined, /reg\.test did not answer within 20 s/],
  }
  const { ask } = await serve(t, ({ url }) => {
    if (url.includes('/silent/')) timers.at(-1)?.()
    return replies[url.split('/')[4] ?? '']?.[0]
  })
  for (const [name, [, message]] of Object.entries(replies))
    await t.rejects(ask(`reg.test/${name}`, {}, { nowMs: () => 0, wallMs: () => 0, setTimer }), { message }, name)
})

t.test('a deployer’s stack follows a tag that was pushed again, or he is told why not', async (t) => {
  let pushed: Reply = INDEX
  const { heard, plain } = await serve(t, () => pushed)
  const { ci, admin, cluster, folder } = await deployerApi(t)
  const [file, image] = [join(folder, 'shop.json'), `127.0.0.1:${plain}/shop:latest`]
  writeFileSync(file, JSON.stringify({ services: { web: { image } } }))
  const deploy = ['stack', 'deploy', '--detach', '-c', file, 'shop']
  const task = () => cluster.store.byName('service', 'shop_web')?.spec.TaskTemplate
  for (pushed of [INDEX, `${INDEX}\n`]) {
    t.match(await ci.swarmctl(...deploy), { code: 0, stderr: /^$/ })
    t.equal(task()?.ContainerSpec?.Image, `${image}@${digestOf(pushed)}`)
    t.same(task()?.Placement?.Platforms, [{ Architecture: 'amd64', OS: 'linux' }])
  }
  pushed = challenge('Basic')
  t.match(await ci.swarmctl(...deploy), {
    code: 0,
    stderr: /keeps the deployed digest\n.*\nCause: .* status 401\n.*--with-registry-auth/,
  })
  heard.length = 0
  await admin.swarmctl(...deploy)
  t.same(heard, [], 'for an admin, only the engine asks')
})
