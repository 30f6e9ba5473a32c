// A context with several managers: which one gets a request, and which requests are never sent twice. The managers are servers on
// loopback that record what they get.

import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { swarmctlProgram } from '../../lab/lab-host.ts'
import { run } from '../../lab/run.ts'
import { CLUSTER_HEADER, NO_LEADER_HEADER } from '../../src/api/rbac/api-address.ts'
import { resolveAddress } from '../../src/cli/docker/address.ts'
import { ApiClient } from '../../src/cli/docker/client.ts'
import { connectionError } from '../../src/cli/docker/connection-error.ts'
import { dial } from '../../src/cli/docker/dial.ts'
import { contextFile, MANAGERS_KEY, readDockerConfig } from '../../src/cli/docker/docker-config.ts'
import { Flags } from '../../src/cli/line/flags.ts'
import { type Clock, SystemClock } from '../../src/lib/time/clock.ts'

type Behaviour = 'answers' | 'silent' | 'worker' | 'leaderless' | 'refuses' | 'drops all but pings' | 'cuts streams'

async function manager(t: Test, behaviour: Behaviour, clusterId?: string) {
  const got: string[] = []
  const answer = (request: IncomingMessage, response: ServerResponse): void => {
    const isPing = request.url === '/_ping'
    if (!isPing) got.push(`${request.method} ${request.url?.replace(/^\/v[\d.]+/, '')}`)
    if (self.behaviour === 'silent') return
    if (self.behaviour === 'drops all but pings' && !isPing) {
      self.stop()
      return
    }
    response.writeHead(self.behaviour === 'refuses' ? 403 : 200, {
      Swarm: self.behaviour === 'worker' ? 'active/worker' : 'active/manager',
      ...(self.behaviour === 'leaderless' && { [NO_LEADER_HEADER]: '1' }),
      ...(clusterId && { [CLUSTER_HEADER]: clusterId }),
      ...(!self.keepsAlive && { Connection: 'close' }),
    })
    if (self.behaviour === 'cuts streams' && /audit|logs/.test(request.url ?? '')) {
      response.flushHeaders()
      response.socket?.end()
    } else response.end(self.behaviour === 'cuts streams' ? '{"ID":"web","Spec":{}}' : self.host)
  }
  const server = createServer(answer).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const self = {
    host: `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`,
    behaviour,
    keepsAlive: true,
    got,
    stop: (): void => server.close().closeAllConnections(),
  }
  t.teardown(self.stop)
  return self
}

/** Replaces the time after which the client doubts a manager. The limit after which it gives up stays, so that load fails no test. */
function scaled(doubtMs = 200): Clock {
  const clock: Clock = new SystemClock({ unref: true })
  return {
    nowMs: () => clock.nowMs(),
    wallMs: () => clock.wallMs(),
    setTimer: (delayMs, callback) => clock.setTimer(delayMs === 2_000 ? doubtMs : delayMs, callback),
  }
}

/** A folder of the docker CLI with the context `prod`. */
function configWith(t: Test, Host: string, managers: unknown): string {
  const folder = mkdtempSync(join(tmpdir(), 'swarmctl-failover-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const file = contextFile(folder, 'prod')
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, JSON.stringify({ Metadata: { [MANAGERS_KEY]: managers }, Endpoints: { docker: { Host } } }))
  return folder
}

function addressOf(...managers: readonly { readonly host: string }[]) {
  const [host = '', ...others] = managers.map((one) => one.host)
  return { host, others, tls: undefined, contextName: 'prod' }
}

const clientOf = (...managers: readonly { readonly host: string }[]): ApiClient =>
  new ApiClient(addressOf(...managers), { apiVersion: undefined, note: () => {}, clock: scaled() })

t.test('a request passes managers that are down, silent or no managers any more', async (t) => {
  const [down, silent, worker, good] = await Promise.all(
    (['answers', 'silent', 'worker', 'answers'] as const).map((behaviour) => manager(t, behaviour)),
  )
  down!.stop()
  t.equal(await clientOf(down!, silent!, worker!, good!).text('POST', '/services/create', { body: {} }), good!.host)
  t.same([silent!.got, worker!.got, good!.got], [[], [], ['POST /services/create']])
})

t.test('if no manager answers, the error gives the reason for each', async (t) => {
  const [down, worker] = [await manager(t, 'answers'), await manager(t, 'worker')]
  down.stop()
  await t.rejects(clientOf(down, worker).text('GET', '/nodes'), {
    message: `Cannot connect to any manager of the context:\n  ${down.host}: connect ECONNREFUSED ${down.host.slice(6)}\n  ${worker.host}: it is not a manager (active/worker)`,
  })
})

t.test('a host that has joined another cluster gets no request', async (t) => {
  const [moved, good] = [await manager(t, 'answers', 'staging'), await manager(t, 'answers', 'prod')]
  const post = (...managers: readonly { readonly host: string }[]) =>
    new ApiClient(
      { ...addressOf(...managers), clusterId: 'prod' },
      { apiVersion: '1.41', note: () => {}, clock: scaled() },
    ).text('POST', '/services/create', { body: {} })
  t.equal(await post(moved, good), good.host)
  await t.rejects(post(moved), /it manages another cluster now/)
  t.same(moved.got, [])
  const demoted = await manager(t, 'worker')
  t.equal(await post(demoted), demoted.host, 'the only address need not be a manager')
  const released = await manager(t, 'answers')
  t.equal(await post(released), released.host, 'a released manager does not name its cluster')
})

t.test('a manager without a leader is the last choice', async (t) => {
  const [alone, good] = [await manager(t, 'leaderless'), await manager(t, 'answers')]
  const patient = new ApiClient(addressOf(alone, good), {
    apiVersion: undefined,
    note: () => {},
    clock: scaled(10_000),
  })
  t.equal(await patient.text('GET', '/nodes'), good.host)
  good.stop()
  t.equal(await clientOf(alone, good).text('GET', '/nodes'), alone.host)
})

t.test('a refusal is final', async (t) => {
  const [refusing, other] = [await manager(t, 'refuses'), await manager(t, 'silent')]
  await t.rejects(clientOf(refusing, other).text('GET', '/nodes'), {
    message: `Error response from daemon: ${refusing.host}`,
  })
})

t.test('a write whose connection breaks is not sent again, but a read is', async (t) => {
  for (const method of ['POST', 'DELETE', 'GET']) {
    const [first, second] = [await manager(t, 'drops all but pings'), await manager(t, 'silent')]
    const client = clientOf(first, second)
    await client.version()
    second.behaviour = 'answers'
    const sent = client.text(method, '/services/web')
    if (method === 'GET') t.equal(await sent, second.host)
    else await t.rejects(sent, { message: new RegExp(`not repeated on another manager, because ${first.host} may`) })
    t.same([first.got, second.got], [[`${method} /services/web`], method === 'GET' ? ['GET /services/web'] : []])
    t.equal(await client.text('POST', '/next'), second.host)
  }
})

t.test('a write that could not connect goes to the next manager', async (t) => {
  const [first, second] = [await manager(t, 'answers'), await manager(t, 'silent')]
  first.keepsAlive = false
  const client = clientOf(first, second)
  await client.version()
  first.stop()
  second.behaviour = 'answers'
  t.equal(await client.text('POST', '/services/create', { body: {} }), second.host)
  t.same([first.got, second.got], [[], ['POST /services/create']])
})

t.test('when a manager falls silent during a command, reads move on and a write stays', async (t) => {
  const [first, second] = [await manager(t, 'answers'), await manager(t, 'silent')]
  const client = clientOf(first, second)
  await client.version()
  first.behaviour = 'silent'
  second.behaviour = 'answers'
  const write = t.rejects(client.text('POST', '/services/create', { body: {} }), { message: /was not repeated/ })
  t.equal(await client.text('GET', '/tasks'), second.host)
  first.stop()
  await write
  t.same(second.got, ['GET /tasks'])
})

t.test('a raw connection goes to the first manager that accepts it', async (t) => {
  const [down, good] = [await manager(t, 'answers'), await manager(t, 'answers')]
  down.stop()
  const connection = await dial(addressOf(down, good), scaled())
  connection.write('GET /info HTTP/1.1\r\nHost: x\r\n\r\n')
  await once(connection, 'data')
  connection.destroy()
  t.same(good.got, ['GET /info'])
})

t.test('the program waits for its next attempt, although no connection is open', async (t) => {
  const [alone, good] = [await manager(t, 'leaderless'), await manager(t, 'refuses')]
  const folder = configWith(t, alone.host, [alone.host, good.host])
  const { code, stderr } = await run([
    process.execPath,
    swarmctlProgram,
    '--config',
    folder,
    '--context',
    'prod',
    'node',
    'ls',
  ])
  t.ok([...alone.got, ...good.got].includes('GET /nodes'), `${code} ${stderr}`)
})

t.test('the program sends its request although no manager has a leader', async (t) => {
  const [first, second] = [await manager(t, 'leaderless'), await manager(t, 'leaderless')]
  const folder = configWith(t, first.host, [first.host, second.host])
  await run([process.execPath, swarmctlProgram, '--config', folder, '--context', 'prod', 'user', 'rm', 'ci'])
  t.equal([...first.got, ...second.got].filter((line) => line === 'DELETE /swarmd/users/ci').length, 1)
})

t.test('the program fails if nothing is left to wait for before the command has ended', async (t) => {
  const { host } = await manager(t, 'answers')
  const preload = join(configWith(t, host, []), 'stalls.cjs')
  writeFileSync(
    preload,
    "require('node:net').Socket.prototype.connect = function () { this.connecting = true; return this }",
  )
  t.match(await run([process.execPath, '-r', preload, swarmctlProgram, '-H', host, 'node', 'ls']), {
    code: 1,
    stderr: /stopped before its end/,
  })
})

t.test('a stream that is cut ends with one line', async (t) => {
  const { host } = await manager(t, 'cuts streams')
  t.match(await run([process.execPath, swarmctlProgram, '-H', host, 'audit', '-f']), {
    code: 1,
    stderr: /^the connection to the daemon was lost, or your rights have changed\n$/,
  })
  t.match(await run([process.execPath, swarmctlProgram, '-H', host, 'service', 'logs', '-f', 'web']), {
    code: 1,
    stderr: /^the connection to the daemon was lost, .*, or the leader has changed: run the command again\n$/,
  })
})

t.test('errors of TLS name their likely cause', async (t) => {
  const told = (text: string, code: string) =>
    connectionError('tcp://m:1', Object.assign(new Error(text), { code })).message
  t.match(told('self-signed certificate in certificate chain', 'SELF_SIGNED_CERT_IN_CHAIN'), 'context export')
  t.match(told('socket disconnected before secure TLS connection was established', 'ECONNRESET'), 'no manager')
})

t.test('a context that was pointed elsewhere forgets its other managers', async (t) => {
  const othersOf = (host: string, managers: unknown) => {
    const config = readDockerConfig(configWith(t, host, managers), () => {})
    return resolveAddress(new Flags(new Map()), { DOCKER_CONTEXT: 'prod' }, config).others
  }
  t.same(othersOf('tcp://a:1', ['tcp://a:1', 'tcp://b:1', 7, 'ssh://c', 'tcp://d:99999']), ['tcp://b:1'])
  t.same(othersOf('tcp://b:1', ['tcp://a:1', 'tcp://b:1']), ['tcp://a:1'])
  t.same(othersOf('tcp://staging:1', ['tcp://a:1', 'tcp://b:1']), [])
  t.same(othersOf('tcp://a:1', 'tcp://a:1'), [])
})
