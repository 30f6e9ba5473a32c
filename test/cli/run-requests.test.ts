// What a one-off command asks the daemon, and when. Scripts wait for each request and each pause.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { writeFileSync } from 'node:fs'
import { type ClientRequest, createServer } from 'node:http'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import { run } from '../../src/cli/run.ts'
import type { Clock } from '../../src/lib/time/clock.ts'
import { ask } from '../support/api-client.ts'
import { listen } from '../support/listen.ts'
import { ServedCluster } from '../support/served-cluster.ts'

/** Runs a command whose container fails to be created after `preparingMs` of virtual time. */
async function failingAfter(t: Test, preparingMs: number): Promise<{ noticedMs: number; requests: number }> {
  const HOME = t.testdir()
  let [nowMs, requests] = [0, 0]
  const server = createServer((_request, response) => {
    requests++
    response.end(JSON.stringify({ ID: 'job', State: nowMs < preparingMs ? 'preparing' : 'failed', Reason: '' }))
  })
  const clock: Clock = {
    nowMs: () => nowMs,
    wallMs: () => nowMs,
    setTimer: (delayMs, fire) => {
      // Longer timers are limits and the renewal of the lease.
      if (delayMs < 1_000) {
        nowMs += delayMs
        setImmediate(fire)
      }
      return { cancel: () => {} }
    },
  }
  const DOCKER_HOST = `unix://${await listen(t, server)}`
  const streams = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough(), clock }
  t.equal(await run(['run', 'web', 'true'], { HOME, DOCKER_HOST }, streams), 125)
  return { noticedMs: nowMs, requests }
}

t.test('a quick change of state is noticed at once', async (t) => {
  t.equal((await failingAfter(t, 35)).noticedMs, 40)
})

t.test('a long pull is asked about ten times a second', async (t) => {
  const { requests } = await failingAfter(t, 5_000)
  t.ok(requests < 100, `${requests} requests`)
})

t.test('`compose run` reads the cluster again only after it has deployed a dependency', async (t) => {
  const served = await ServedCluster.start(t)
  const file = join(served.folder, 'compose.yaml')
  const local = 'image: ok, pull_policy: never'
  writeFileSync(file, `services: {db: {${local}}, web: {${local}, depends_on: [db]}}`)
  const paths: string[] = []
  const note = (message: unknown): void => void paths.push((message as { request: ClientRequest }).request.path)
  subscribe('http.client.request.start', note)
  t.teardown(() => void unsubscribe('http.client.request.start', note))
  const meanwhile = async (): Promise<void> => {
    const job = served.cluster.store.list('service').find(({ oneOff }) => oneOff)
    if (job) await ask(served.socket, 'DELETE', `/services/${job.id}`)
  }
  const readings = async (): Promise<number> => {
    paths.length = 0
    await served.swarmctl(['compose', '-f', file, '-p', 'shop', 'run', '-T', 'web'], { meanwhile })
    t.ok(paths.some((path) => path.endsWith('/one-offs/create')))
    return paths.filter((path) => path.endsWith('/swarmd/whoami')).length
  }
  t.ok((await readings()) > 1)
  t.equal(await readings(), 1)
})
