// What dockerode's methods send through the worker's client, and what becomes of the engine's answers.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { EngineClient } from '../../src/worker/docker/engine-client.ts'

async function engineOf(
  t: Test,
  answer: (response: ServerResponse, request: IncomingMessage) => unknown,
  ApiVersion = '1.41',
): Promise<{ readonly client: EngineClient; readonly asked: readonly string[] }> {
  const asked: string[] = []
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      if (request.url === '/version') return response.end(JSON.stringify({ ApiVersion }))
      asked.push([request.method, request.url, body, request.headers['x-registry-auth']].filter(Boolean).join(' '))
      return answer(response, request)
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  return { client: new EngineClient(`tcp://127.0.0.1:${(server.address() as AddressInfo).port}`), asked }
}

t.test('neither a body nor a login becomes part of a URL', async (t) => {
  const { client, asked } = await engineOf(t, (response) => response.end('{"Id":"a"}'))
  const docker = client.docker()
  await docker.createContainer({ name: 'web.1', Env: ['PASSWORD=secret'] })
  await docker.createNetwork({ Name: 'net' })
  await docker.createVolume({ Name: 'data', DriverOpts: { o: 'password=secret' } })
  await text(await docker.createImage({ base64: 'login' }, { fromImage: 'a/b', tag: '1' }))
  await docker.getContainer('a').start()
  await docker.listContainers({ all: true, filters: { id: ['a'] } })
  t.strictSame(asked, [
    'POST /v1.41/containers/create?name=web.1 {"Env":["PASSWORD=secret"]}',
    'POST /v1.41/networks/create {"Name":"net"}',
    'POST /v1.41/volumes/create {"Name":"data","DriverOpts":{"o":"password=secret"}}',
    'POST /v1.41/images/create?fromImage=a%2Fb&tag=1 login',
    'POST /v1.41/containers/a/start',
    `GET /v1.41/containers/json?all=true&filters=${encodeURIComponent('{"id":["a"]}')}`,
  ])
})

t.test('a newer engine is asked in the newest known version, and one before 20.10 is refused', async (t) => {
  const newer = await engineOf(t, (response) => response.end('{}'), '1.99')
  await newer.client.docker().info()
  t.strictSame(newer.asked, ['GET /v1.51/info'])
  const older = await engineOf(t, (response) => response.end('{}'), '1.40')
  await t.rejects(older.client.docker().info(), { code: 'ENGINE_TOO_OLD' })
})

t.test('a refusal has the status and text of the engine, and no redirect is followed', async (t) => {
  const { client, asked } = await engineOf(t, (response, { url = '' }) => {
    if (url.endsWith('/stop')) response.writeHead(304).end()
    else if (url.includes('/networks/')) response.writeHead(301, { location: '/v1.41/info' }).end('moved\n')
    else response.writeHead(404).end('{"message":"No such container: a"}')
  })
  const gone = { code: 'ENGINE_ERROR', message: /^No such container: a$/, details: { status: 404 } }
  await t.resolves(client.docker().getContainer('a').stop())
  await t.rejects(client.docker().getContainer('a').inspect(), gone)
  await t.rejects(client.logs('a', {}), gone)
  await t.rejects(client.docker().getNetwork('..').inspect(), { message: /^moved$/, details: { status: 301 } })
  t.equal(asked.length, 4)
})

t.test('an answer that breaks off is an error', async (t) => {
  const { client } = await engineOf(t, (response) => response.write('[', () => response.destroy()))
  await t.rejects(client.docker().listImages(), { code: 'ENGINE_UNAVAILABLE', retryable: true })
})

t.test('a signal ends a request, also one for which dockerode takes none', async (t) => {
  const abort = new AbortController()
  const { client } = await engineOf(t, () => abort.abort())
  await t.rejects(client.docker(abort.signal).getImage('a').inspect(), { code: 'STEP_ABORTED' })
})

t.test('a log that is not followed arrives before its end', async (t) => {
  const { client } = await engineOf(t, (response) => response.write('first'))
  const log = await client.logs('a', { stdout: true })
  t.equal(String(await once(log, 'data')), 'first')
  log.destroy()
})
