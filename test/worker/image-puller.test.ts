// Pulls of images, and the way to a peer when they fail. A small server implements this part of the engine's API, so that the tests decide when a pull ends. test/soak/images/registry.test.ts
// uses a real registry.

import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { copyName } from '../../src/api/images/copy-name.ts'
import { encodeLogin } from '../../src/api/images/registry-login.ts'
import { pullPolicy } from '../../src/api/services/service-labels.ts'
import { errorCode, errorMessage } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { EngineClient } from '../../src/worker/docker/engine-client.ts'
import { type AskPeers, ImageFetcher } from '../../src/worker/docker/image-fetcher.ts'
import { ImagePuller, PULL_TIMEOUT_MS, PullWatch, STALL_MS } from '../../src/worker/docker/image-puller.ts'
import { isPullRefusal, missingImageText } from '../../src/worker/docker/pull-refusal.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const DIGEST = `sha256:${'b'.repeat(64)}`
const never = new AbortController().signal

interface Pulled {
  readonly url: URL
  readonly auth: string | undefined
  readonly response: ServerResponse
  closed: boolean
}

const pulls: Pulled[] = []
const present = new Set<string>()
/** the error with which the look-up of an image's digest fails */
const lookUps = new Map<string, string>()
const socketPath = join(t.testdir(), 'engine.sock')

function answer(request: IncomingMessage, response: ServerResponse): void {
  const url = new URL(request.url ?? '/', 'http://engine')
  if (url.pathname === '/version') response.end(JSON.stringify({ ApiVersion: '1.41' }))
  else if (url.pathname === '/v1.41/containers/json') response.end('[]')
  else if (url.pathname === '/v1.41/images/create') {
    const pull: Pulled = { url, auth: request.headers['x-registry-auth']?.toString(), response, closed: false }
    response.on('close', () => {
      pull.closed = true
    })
    response.writeHead(200).flushHeaders()
    pulls.push(pull)
  } else if (url.pathname.startsWith('/v1.41/distribution/')) {
    response.writeHead(500).end(JSON.stringify({ message: lookUps.get(url.pathname.split('/')[3] ?? '') }))
  } else {
    const image = /^\/v1\.41\/images\/(.*)\/json$/.exec(url.pathname)?.[1] ?? ''
    response.writeHead(present.has(image) ? 200 : 404).end(JSON.stringify({ message: `No such image: ${image}` }))
  }
}

const server = createServer(answer)
server.listen(socketPath)
const clock = new VirtualClock()
const engine = new EngineClient(`unix://${socketPath}`)
const puller = new ImagePuller({ engine, clock })
t.teardown(() => {
  engine.close()
  server.close()
  server.closeAllConnections()
})
t.beforeEach(() => {
  pulls.length = 0
})

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 1))
}

t.test('tasks that want the same image share one pull with the credentials of their service', async (t) => {
  const first = puller.pull('registry:5000/app:2', 'QVVUSA', never)
  const second = puller.pull('registry:5000/app:2', 'QVVUSA', never)
  const others = puller.pull('registry:5000/app:2', '', never)
  await until(() => pulls.length === 2)
  const [shared, anonymous] = pulls[0]?.auth ? pulls : pulls.toReversed()
  t.equal(shared?.auth, 'QVVUSA==', 'with the padding that an old leader leaves out')
  t.equal(anonymous?.auth, undefined, 'other credentials see other images')
  t.equal(shared?.url.searchParams.get('fromImage'), 'registry:5000/app')
  t.equal(shared?.url.searchParams.get('tag'), '2')
  for (const { response } of pulls) response.end('{"status":"Pulling"}\n{"status":"done"}\n')
  await Promise.all([first, second, others])
  await puller.pull('registry:5000/app:2', 'QVVUSA==', never)
  t.equal(pulls.length, 2, 'who comes a moment later shares it too')
  await clock.advance(10_000)
  const later = puller.pull('registry:5000/app:2', 'QVVUSA==', never)
  await until(() => pulls.length === 3)
  pulls[2]!.response.end()
  await later
})

t.test('an error in the middle of the stream fails the pull', async (t) => {
  const failed = puller.pull('app', '', never).then(
    () => undefined,
    (error: unknown) => error,
  )
  await until(() => pulls.length === 1)
  t.equal(pulls[0]!.url.searchParams.get('tag'), 'latest')
  pulls[0]!.response.end('{"status":"Pulling"}\n{"error":"denied: no access","errorDetail":{}}\n')
  const error = await failed
  t.equal(errorCode(error), 'IMAGE_PULL_FAILED')
  t.equal(errorMessage(error), 'denied: no access')
  await clock.advance(10_000)
  const cut = puller.pull('app', '', never).then(() => undefined, errorCode)
  await until(() => pulls.length === 2)
  pulls[1]!.response.destroy()
  t.equal(await cut, 'IMAGE_PULL_FAILED')
})

t.test('an image by id, or an existing one by digest, is not pulled; a missing digest is', async (t) => {
  await puller.pull(DIGEST, '', never)
  present.add(`app@${DIGEST}`)
  await puller.pull(`app@${DIGEST}`, '', never)
  t.equal(pulls.length, 0)
  const absent = puller.pull(`other@${DIGEST}`, '', never)
  await until(() => pulls.length === 1)
  t.equal(pulls[0]!.url.searchParams.get('tag'), DIGEST)
  pulls[0]!.response.end()
  await absent
})

t.test('the label io.swarmctl.pull-policy limits pulls to missing images, or disables them', async (t) => {
  t.same(
    ['always', 'missing', 'never', 'x', undefined].map((value) =>
      pullPolicy(value ? { 'io.swarmctl.pull-policy': value } : {}),
    ),
    ['always', 'missing', 'never', 'always', 'always'],
  )
  present.add('local:1')
  await puller.pull('local:1', '', never, 'missing')
  await puller.pull('local:1', '', never, 'never')
  await puller.pull('absent:1', '', never, 'never')
  t.equal(pulls.length, 0)
  const absent = puller.pull('absent:1', '', never, 'missing')
  await until(() => pulls.length === 1)
  t.equal(pulls[0]!.url.searchParams.get('fromImage'), 'absent')
  pulls[0]!.response.end()
  await absent
  const always = puller.pull('local:1', '', never, 'always')
  await until(() => pulls.length === 2)
  pulls[1]!.response.end()
  await always
})

t.test('a pull that nobody waits for any more is cancelled', async (t) => {
  const [one, two] = [new AbortController(), new AbortController()]
  const first = puller.pull('slow', '', one.signal).then(() => undefined, errorCode)
  const second = puller.pull('slow', '', two.signal).then(() => undefined, errorCode)
  await until(() => pulls.length === 1)
  one.abort()
  t.equal(await first, 'STEP_ABORTED')
  t.notOk(pulls[0]!.closed, 'the other still waits')
  two.abort()
  t.equal(await second, 'STEP_ABORTED')
  await until(() => pulls[0]!.closed)
})

/** Fetches the image of the service `web`. Its peers bring a copy unless `peerProblem` is set. */
function fetching(image: string, peerProblem = '', registryAuth = '') {
  const asked: string[] = []
  const askPeers: AskPeers = async ({ isRegistryDown, isDeleted }) => {
    asked.push(isRegistryDown ? 'down' : isDeleted ? 'deleted' : 'by name')
    if (peerProblem === '') present.add(copyName('web', image))
    return peerProblem
  }
  const wanted = { serviceId: 'web', image, registryAuth, policy: 'always' } as const
  return {
    asked,
    result: new ImageFetcher(puller, silentLog, (name) => name === 'recovered:1').fetch(wanted, askPeers, never),
  }
}

async function failPull(error: string): Promise<void> {
  await until(() => pulls.length === 1)
  pulls.pop()!.response.end(`${JSON.stringify({ error })}\n`)
}

t.test('a peer sends the image if the registry fails, and the copy of a digest needs no further pull', async (t) => {
  const image = `limited:1@${DIGEST}`
  const first = fetching(image)
  await failPull('toomanyrequests: You have reached your pull rate limit')
  t.same(await first.result, { kind: 'present', name: copyName('web', image) })
  const later = fetching(image)
  t.same(await later.result, await first.result)
  t.same([first.asked, later.asked, pulls], [['down'], [], []])
})

t.test('after a refusal, a peer is asked for an image that a recovery has loaded', async (t) => {
  const { asked, result } = fetching('recovered:1', 'no manager that is up has the image')
  await failPull('pull access denied for recovered, repository does not exist')
  t.match(await result, { kind: 'missing', problem: /; no manager that is up has the image$/ })
  t.same(asked, ['by name'])
})

t.test('after a refusal, neither a peer nor the earlier copy of a tag counts', async (t) => {
  present.add(copyName('web', 'revoked:1'))
  const { asked, result } = fetching('revoked:1')
  await failPull('unauthorized: authentication required')
  t.same(await result, { kind: 'missing', problem: 'unauthorized: authentication required', isRefused: true })
  t.same(asked, [])
})

t.test('after a refusal, a peer sends only a digest that is deleted or whose stored login has expired', async (t) => {
  const login = encodeLogin({ username: 'ann', password: 'old' })
  for (const [image, registryAuth, error, kind] of [
    [`expired@${DIGEST}`, login, 'denied', 'present'],
    ['expired:1', login, 'denied', 'missing'],
    [`anonymous@${DIGEST}`, '', 'denied', 'missing'],
    [`deleted@${DIGEST}`, login, 'manifest unknown', 'present'],
    [`public@${DIGEST}`, '', 'manifest unknown', 'present'],
    ['deleted:1', login, 'manifest unknown', 'missing'],
  ] as const) {
    const { result } = fetching(image, '', registryAuth)
    await failPull(error)
    t.equal((await result).kind, kind, image)
  }
})

t.test("a deleted digest that no peer sends fails with the registry's text, and counts as no outage", async (t) => {
  const { asked, result } = fetching(`nowhere@${DIGEST}`, 'the image of this task comes from its registry')
  await failPull('manifest unknown')
  t.same(await result, { kind: 'missing', problem: 'manifest unknown', isRefused: true })
  t.same(asked, ['deleted'])
})

t.test('a stalled pull gives way to a peer', async (t) => {
  const { result } = fetching('hangs:1')
  await until(() => pulls.length === 1)
  await clock.advance(STALL_MS)
  t.same(await result, { kind: 'present', name: copyName('web', 'hangs:1') })
  await until(() => pulls[0]!.closed)
})

t.test('without a peer, a stalled pull may still succeed, and fails at its timeout', async (t) => {
  const [slow, dead] = [fetching('late:1', 'no node'), fetching('dead:1', 'no node')]
  await until(() => pulls.length === 2)
  await clock.advance(STALL_MS)
  await until(() => slow.asked.length + dead.asked.length === 2)
  present.add('late:1')
  pulls.find(({ url }) => url.searchParams.get('fromImage') === 'late')!.response.end()
  t.same(await slow.result, { kind: 'present', name: 'late:1' })
  await clock.advance(PULL_TIMEOUT_MS.unanswered)
  t.match(await dead.result, { problem: 'the pull has made no progress for 2 minutes; no node', isRefused: false })
})

t.test('only a new line is progress, and unpacking is no stall', async (t) => {
  const events: unknown[] = []
  const watch = new PullWatch(clock, (afterMs) => events.push(afterMs))
  void watch.stalled.then((stall) => events.push(stall))
  watch.heard('{"status":"Extracting","id":"a"}')
  await clock.advance(3 * STALL_MS)
  t.same(events, [])
  for (let times = 0; times < 3; times++) {
    watch.heard('{"status":"Downloading","progressDetail":{"current":7},"id":"b"}')
    await clock.advance(STALL_MS / 2)
  }
  t.same(events, [{ hasBegun: true }])
  await clock.advance(PULL_TIMEOUT_MS.begun)
  t.same(events, [{ hasBegun: true }, PULL_TIMEOUT_MS.begun])
})

t.test("only a registry's own error is a refusal, whatever the image is called", async (t) => {
  const image = 'r.test/denied:1'
  const url = '"https://r.test/v2/denied/manifests/1"'
  const resolving = `failed to resolve reference "${image}"`
  const denied = "pull access denied for r.test/denied, repository does not exist or may require 'docker login'"
  const page = '<html>\r\n<head><title>403 Forbidden</title></head>\r\n</html>\r\n'
  const refusals = [
    `Head ${url}: no basic auth credentials`,
    `Head ${url}: unauthorized: incorrect username or password`,
    `Head ${url}: denied`,
    `manifest for ${image} not found: manifest unknown: manifest unknown`,
    `unknown: artifact ${image} not found`,
    `${denied}: denied: requested access to the resource is denied`,
    `${resolving}: pull access denied, repository does not exist or may require authorization: server message: insufficient_scope: authorization failed`,
    'no matching manifest for linux/arm64 in the manifest list entries',
    'no match for platform in manifest: not found',
  ]
  const failures = [
    `Head ${url}: dial tcp 10.0.0.1:443: connect: connection refused`,
    `Get ${url}: dial tcp: lookup r.test: no such host`,
    `${resolving}: unexpected status from HEAD request to ${url}: 429 Too Many Requests`,
    'received unexpected HTTP status: 503 Service Unavailable',
    `error parsing HTTP 404 response body: invalid character 'p' after top-level value: "404 page not found\\n"`,
    'error parsing HTTP 403 response body: unexpected end of JSON input: ""',
    `error parsing HTTP 403 response body: invalid character 'a' looking for beginning of value: "access denied"`,
    'unknown: 404 page not found\n',
    'unknown: ',
    `unauthorized: ${page}`,
    'unauthorized: 401 Unauthorized\n',
    `${denied}: denied: ${page}`,
    `${denied}: denied: Forbidden`,
    `${denied}: denied: `,
  ]
  const statuses = [
    `${resolving}: ${image}: not found`,
    `${resolving}: unexpected status from HEAD request to ${url}: 401 Unauthorized`,
    `${resolving}: unexpected status from HEAD request to ${url}: 403 Forbidden`,
  ]
  for (const text of refusals) t.equal(isPullRefusal(image, text), true, text)
  for (const text of failures) t.equal(isPullRefusal(image, text), false, text)
  for (const text of statuses) t.equal(isPullRefusal(image, text), undefined, text)
})

t.test('if the engine knows only a status, a look-up shows whether a proxy has sent it', async (t) => {
  for (const [image, lookUp, asksPeers] of [
    ['behind:1', 'unknown: 404 page not found\n', ['down']],
    ['absent:1', 'manifest unknown: manifest unknown', []],
  ] as const) {
    lookUps.set(image, lookUp)
    const { asked, result } = fetching(image)
    await failPull(`failed to resolve reference "docker.io/library/${image}": docker.io/library/${image}: not found`)
    await result
    t.same(asked, asksPeers)
  }
})

t.test('an image that was removed after its pull is pulled again, and one that is still there is not', async (t) => {
  const fetcher = new ImageFetcher(puller, silentLog)
  const wanted = { serviceId: 'web', image: 'pruned:1', registryAuth: '', policy: 'always' } as const
  for (const isFetched of [false, true]) {
    present.delete('pruned:1')
    const result = fetcher.fetch({ ...wanted, isFetched }, undefined, never)
    await until(() => pulls.length === 1)
    present.add('pruned:1')
    pulls.pop()!.response.end()
    await result
  }
  await clock.advance(STALL_MS)
  t.match(await fetcher.fetch({ ...wanted, isFetched: true }, undefined, never), { kind: 'present' })
  t.same(pulls, [])
})

t.test('after a refused login, a task names its image and the remedy, and does not call it missing', async (t) => {
  const image = 'registry.test/unauthorized:1'
  const text = (problem: string): string => missingImageText(image, problem)
  const remedy = 'if it is private, run docker login and deploy or update with --with-registry-auth'
  for (const problem of ['unauthorized: authentication required', 'denied', 'Head "https://registry.test/v2/": denied'])
    t.equal(text(problem), `${problem} (image: ${image}); ${remedy}`)
  t.notMatch(text('mkdir /var/lib/docker/tmp: permission denied'), remedy)
  t.notMatch(text(`failed to resolve reference "${image}": unexpected status: 401 Unauthorized`), 'No such image')
  t.match(text(`manifest for ${image} not found`), `(No such image: ${image})`)
})
