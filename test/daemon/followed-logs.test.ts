// Logs of services, tasks and proxies when a node cannot be read, or the manager that sends them loses the lead.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { finished } from 'node:stream/promises'
import t, { type Test } from 'tap'
import { encodeFrame, STREAM } from '../../src/api/logs/log-frames.ts'
import { untilAborted } from '../../src/lib/async/scope.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { ask, open } from '../support/api-client.ts'
import { aCluster, aNode, aService, aTask, statusOf } from '../support/objects.ts'
import { serveApi } from '../support/served-api.ts'

const FOLLOW = 'logs?stdout=1&follow=1'
const LINE = encodeFrame(STREAM.stdout, Buffer.from('2026-01-01T00:00:00Z first\n'))
const REQUEST = Buffer.from('{"Time":"2026-01-01T00:00:00Z","URI":"/first"}\n\n')
const DEPOSED = { isLeader: false, leader: undefined }

async function serve(t: Test, TTY = false) {
  const served = await serveApi(t)
  const running = { nodeId: 'id3', slot: 2, status: statusOf('running', { container: { ContainerID: 'c' } }) }
  const objects = [
    aCluster(),
    aNode('id3', { description: { Hostname: 'n3' } }),
    aService('web'),
    aService('swarmctl_proxy', { httpRole: 'proxy' }),
    aTask('t1', 'web', { ...running, serviceName: 'web', spec: { ContainerSpec: { TTY } } }),
    aTask('p1', 'swarmctl_proxy', running),
  ]
  served.cluster.apply(objects.map((object) => ({ kind: 'create', object })))
  served.cluster.become()
  const signals: AbortSignal[] = []
  const endless = (chunk: Uint8Array) =>
    async function* (_task: unknown, _options: unknown, signal = AbortSignal.abort()) {
      signals.push(signal)
      yield chunk
      await untilAborted(signal)
    }
  served.cluster.taskLogs = endless(LINE)
  served.cluster.accessLog = endless(REQUEST)
  return { ...served, signals }
}

for (const path of [`/services/web/${FOLLOW}`, `/tasks/t1/${FOLLOW}`, '/swarmd/routes/logs?follow=1'])
  t.test(`${path} ends with an error when its manager loses the lead`, async (t) => {
    const { socket, cluster, signals } = await serve(t)
    const stream = await open(socket, path)
    await stream.until(/first/)
    cluster.become(DEPOSED)
    await finished(stream.incoming)
    t.match(stream.text(), /no longer the leader: run the command again/)
    t.same(
      signals.map(({ aborted }) => aborted),
      [true],
      'the node stops sending',
    )
  })

t.test('the log of a terminal has no frame for an error, so its connection breaks', async (t) => {
  const { socket, cluster } = await serve(t, true)
  const stream = await open(socket, `/tasks/t1/${FOLLOW}`)
  await stream.until(/first/)
  cluster.become(DEPOSED)
  await t.rejects(finished(stream.incoming), { code: 'ECONNRESET' })
})

t.test('a forwarded log breaks when its leader is cut off and another one leads', async (t) => {
  const { socket, cluster, folder } = await serve(t)
  const cutOff = createServer((_request, response) => response.write(LINE))
  cluster.leaderSocket = join(folder, 'leader.sock')
  await once(cutOff.listen(cluster.leaderSocket), 'listening')
  t.teardown(() => cutOff.close())
  cluster.become({ nodeId: 'follower', isLeader: false })
  const stream = await open(socket, `/services/web/${FOLLOW}`)
  await stream.until(/first/)
  cluster.become({ nodeId: 'follower' })
  await t.rejects(finished(stream.incoming), { code: 'ECONNRESET' })
})

t.test('a followed log is opened again when the engine did not answer', async (t) => {
  const { socket, cluster } = await serve(t)
  let attempts = 0
  cluster.taskLogs = async function* () {
    if (++attempts === 1) throw new CodedError('ENGINE_UNAVAILABLE', 'the Docker Engine does not answer')
    yield LINE
  }
  const stream = await open(socket, `/services/web/${FOLLOW}`)
  t.match(await stream.until(/first/), 'first')
  stream.close()
})

t.test('a task that cannot be read is named, and so is its node', async (t) => {
  const { socket, cluster } = await serve(t)
  cluster.taskLogs = () => {
    throw new CodedError('NODE_UNREACHABLE', 'node id3 is not available')
  }
  const { text } = await ask(socket, 'GET', '/services/web/logs?stdout=1')
  t.match(text, 'for the following reasons: task web.2.t1 on node n3: node n3 is not available\n')
})
