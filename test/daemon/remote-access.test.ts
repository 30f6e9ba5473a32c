// Remote access to the API with certificates from the cluster's CA: `swarmctl context` with the API on real sockets with TLS, and a real
// store.

import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { type RequestOptions, request } from 'node:https'
import { join } from 'node:path'
import t from 'tap'
import { contextTlsFolder } from '../../src/cli/docker/docker-config.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { nodeIdentity } from '../../src/lib/net/x509-node.ts'
import { TestAuthority } from '../support/credentials.ts'
import { rbacApi, swarmctlAt } from '../support/rbac-api.ts'

const { folder, socket, cluster, guard, port } = await rbacApi(t)
const swarmctl = (...words: readonly string[]) => swarmctlAt(socket, words)

async function imported(name: string, file: string): Promise<Pick<RequestOptions, 'ca' | 'cert' | 'key'>> {
  const { code, stderr } = await swarmctl('context', 'import', name, file)
  if (code !== 0) throw new Error(stderr)
  const read = (part: string) => readFileSync(join(contextTlsFolder(join(folder, '.docker'), name), part))
  return { ca: read('ca.pem'), cert: read('cert.pem'), key: read('key.pem') }
}

async function ask(path: string, credentials: RequestOptions): Promise<IncomingMessage> {
  const outgoing = request({ host: '127.0.0.1', port, path, agent: false, ...credentials })
  outgoing.end()
  const [answer] = (await once(outgoing, 'response')) as [IncomingMessage]
  outgoing.on('error', () => {})
  return answer
}

/** Resolves when the response ends or its connection breaks. */
function endOf(answer: IncomingMessage): Promise<void> {
  answer.on('error', () => {})
  answer.resume()
  return new Promise((resolve) => answer.on('close', resolve))
}

async function textOf(answer: IncomingMessage): Promise<string> {
  let text = ''
  for await (const chunk of answer) text += String(chunk)
  return text
}

t.test('an exported context works until it is revoked, and open connections end then', async (t) => {
  const file = join(folder, 'alice.dockercontext')
  const exported = await swarmctl('context', 'export', 'alice', file)
  t.equal(exported.code, 0, exported.stderr)
  t.match(
    exported.stderr,
    `Written file "${file}"\nWhoever has it is root on every node through tcp://127.0.0.1:${port}`,
  )
  t.equal(statSync(file).mode & 0o777, 0o600)
  t.match(await swarmctl('context', 'export', 'bob', file), { code: 1, stderr: `open ${file}: file exists\n` })

  const alice = await imported('alice', file)
  t.throws(() => nodeIdentity(new X509Certificate(alice.cert as Buffer)), 'it is no certificate of a node')
  t.match((await swarmctl('--context', 'alice', 'node', 'ls', '-q')).stdout, /^node0/)
  t.match(
    (await swarmctl('context', 'ls')).stdout,
    /^NAME +ACCESS +DOCKER ENDPOINT +ROLE +STACKS\nalice +until 20\d\d-\d\d-\d\d \(/,
  )

  const events = await ask('/events', alice)
  const ended = endOf(events)
  t.equal((await swarmctl('context', 'ls', '--quiet')).stdout, 'alice\n')
  t.equal((await swarmctl('context', 'ls', '--format', '{{.Name}} {{.State}}')).stdout, 'alice valid\n')
  t.match(await swarmctl('context', 'revoke', 'alice'), { code: 0, stdout: 'alice\n', stderr: '' })
  await ended
  const refused = await ask('/v1.41/nodes', alice)
  t.equal(refused.statusCode, 403)
  t.match(await textOf(refused), /the access of \\"alice\\" was revoked/)
  t.match(await swarmctl('context', 'revoke', 'alice'), { code: 1, stderr: /context "alice" has no access/ })
})

t.test('a manager that still applies its log asks clients to try again', async (t) => {
  const file = join(folder, 'early.dockercontext')
  await swarmctl('context', 'export', 'early', file)
  const early = await imported('early', file)
  const readIndex = cluster.readIndex.bind(cluster)
  cluster.readIndex = () => Promise.reject(new CodedError('RAFT_NOT_RUNNING', 'this Raft member does not run'))
  const answer = await ask('/v1.41/nodes', early)
  t.equal(answer.statusCode, 503)
  t.match(await textOf(answer), 'this manager is starting')
  cluster.readIndex = () => new Promise(() => {})
  t.equal(await textOf(await ask('/_ping', early)), 'OK', 'one that has started admits them without a leader')
  cluster.readIndex = readIndex
  await swarmctl('context', 'revoke', 'early')
})

t.test('a renewal replaces the file of the first export', async (t) => {
  const before = process.cwd()
  process.chdir(folder)
  t.teardown(() => process.chdir(before))
  await swarmctl('context', 'export', 'dana')
  const first = readFileSync('dana.dockercontext')
  t.equal((await swarmctl('context', 'export', '--renew', '--address', 'wrong', 'dana')).code, 1)
  t.same(readFileSync('dana.dockercontext'), first, 'a refused renewal keeps it')
  t.equal((await swarmctl('context', 'export', '--renew', 'dana')).code, 0)
  const answer = await ask('/v1.41/nodes', await imported('dana-renewed', 'dana.dockercontext'))
  await textOf(answer)
  t.equal(answer.statusCode, 200)
  await swarmctl('context', 'revoke', 'dana')
})

t.test('the name of an existing context is refused, with the docker command that exports it', async (t) => {
  const { code, stderr } = await swarmctl('context', 'export', 'alice', join(folder, 'other'))
  t.equal(code, 1)
  t.match(stderr, /docker context export alice\n/)
  t.equal((await swarmctl('context', 'ls', '--quiet')).stdout, '')
  t.match((await swarmctl('context', 'ls')).stderr, 'context ls --local')
  t.match((await swarmctl('context', 'rm', 'x')).stderr, /\tdocker context rm x\n/)
})

t.test('import refuses other files and existing names', async (t) => {
  const file = join(folder, 'broken')
  writeFileSync(file, 'no archive')
  t.match(await swarmctl('context', 'import', 'broken', file), { code: 1, stderr: /^invalid context: / })
  t.match(await swarmctl('context', 'import', 'alice', file), { code: 1, stderr: 'context "alice" already exists\n' })
  t.match((await swarmctl('--context', 'broken', 'node', 'ls')).stderr, /context not found/)
})

t.test('each name has one certificate, which --renew replaces', async (t) => {
  const [first, second] = [join(folder, 'ci-1'), join(folder, 'ci-2')]
  await swarmctl('context', 'export', '--expiry', '24h', 'ci', first)
  const { code, stderr } = await swarmctl('context', 'export', 'ci', second)
  t.equal(code, 1)
  t.match(stderr, /context "ci" has access until .*: --renew replaces its certificate/)
  t.match(await swarmctl('context', 'export', '--renew', 'ci', second), { code: 0 })
  const [old, renewed] = [await imported('ci-1', first), await imported('ci-2', second)]
  t.match(await textOf(await ask('/nodes', old)), /was replaced by a newer one/)
  t.equal((await ask('/nodes', renewed)).statusCode, 200)
  t.match(await swarmctl('context', 'export', '--expiry', '1s', 'short', join(folder, 'x')), {
    stderr: /invalid expiry/,
  })
  t.match(await swarmctl('context', 'export', '--address', 'https://x', 'short', join(folder, 'x')), {
    stderr: /expected tcp:\/\/HOST:PORT/,
  })
  t.match(await swarmctl('context', 'export', 'a/b', join(folder, 'x')), { stderr: /names are validated/ })
})

t.test('the API tells clients without a valid certificate what they need', async (t) => {
  const { certPem } = cluster.store.cluster()?.rootCa ?? { certPem: '' }
  t.match(await textOf(await ask('/nodes', { ca: certPem })), /a certificate is necessary/)
  const { root } = new TestAuthority()
  const node = new TestAuthority(cluster.store.cluster()?.id)
  Object.assign(node.root, cluster.store.cluster()?.rootCa)
  const worker = node.credentials({ role: 'worker' })
  const asNode = await ask('/nodes', { ca: certPem, cert: worker.certPem, key: worker.keyPem })
  t.match(await textOf(asNode), /not one for this API/, 'a worker is no client of the API')
  t.not(root.certPem, certPem)
})

t.test('the manager’s certificate is valid for the address in an exported context', async (t) => {
  const file = join(folder, 'far')
  const address = `tcp://cluster.example.com:${port}`
  t.match(await swarmctl('context', 'export', '--address', address, 'far', file), { code: 0 })
  const far = await imported('far', file)
  t.equal((await ask('/nodes', { ...far, servername: 'cluster.example.com' })).statusCode, 200)
  await t.rejects(ask('/nodes', { ...far, servername: 'other.example.com' }), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
})

t.test('a demoted manager disconnects its clients', async (t) => {
  const file = join(folder, 'last')
  await swarmctl('context', 'export', 'last', file)
  const last = await imported('last', file)
  const events = await ask('/events', last)
  const ended = endOf(events)
  await cluster.leave()
  guard.refresh()
  await ended
  await t.rejects(ask('/nodes', last), 'and takes none')
})
