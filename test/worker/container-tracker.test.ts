// What the tracker makes of an engine's events. The engine is scripted, because a real one behaves so only now and then, under load.

import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { silentLog } from '../../src/lib/log.ts'
import { type Clock, SystemClock, sleep } from '../../src/lib/time/clock.ts'
import { TASK_ID_LABEL } from '../../src/worker/docker/container-body.ts'
import { ContainerTracker } from '../../src/worker/docker/container-tracker.ts'
import { DockerExecutor } from '../../src/worker/docker/docker-executor.ts'
import { EngineClient } from '../../src/worker/docker/engine-client.ts'
import { EngineExits } from '../../src/worker/docker/engine-exits.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const Labels = { [TASK_ID_LABEL]: 'task' }
const KILLED = {
  Id: 'killed',
  State: { Status: 'exited', Pid: 0, ExitCode: 137, Error: '', OOMKilled: false },
  Config: { Labels, Tty: false },
  HostConfig: { Memory: 2 ** 23 },
  NetworkSettings: {},
}

/** @returns the folder that has the engine's socket, `engine.sock` */
async function serveEngine(t: Test, answer: RequestListener): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'swc-tracker-'))
  const server = createServer((request, response) => answer(request, response.setHeader('Api-Version', '1.41')))
  t.teardown(() => {
    server.closeAllConnections()
    server.close()
    rmSync(directory, { recursive: true })
  })
  await once(server.listen(join(directory, 'engine.sock')), 'listening')
  return directory
}

/** A tracker whose engine has one container, and sends these events about it. */
async function scripted(t: Test, clock: Clock, container: typeof KILLED, actions: readonly string[]) {
  const events = actions.map((Action) => ({ Action, Actor: { ID: container.Id, Attributes: Labels } }))
  const directory = await serveEngine(t, ({ url = '' }, response) => {
    if (url.includes('/events')) response.write(events.map((event) => `${JSON.stringify(event)}\n`).join(''))
    else if (/\/(containers\/json|networks)/.test(url)) response.end('[]')
    else response.end(JSON.stringify(url.includes(`/containers/${container.Id}/`) ? container : { ApiVersion: '1.41' }))
  })
  const socket = join(directory, 'engine.sock')
  const exits = new EngineExits(socket, clock, async () => [])
  return new ContainerTracker({ engine: new EngineClient(socket), exits, nodeId: 'node', clock })
}

t.test('a kill for memory that the engine tells only in an event is the cause', async (t) => {
  const events = ['oom', 'die']
  const tracker = await scripted(t, new SystemClock(), KILLED, events)
  const stop = new AbortController()
  const changes: ObservedContainer[] = []
  const onChange = (container: ObservedContainer): void => {
    if (changes.push(container) === events.length) stop.abort()
  }
  const onLost = (error: unknown): void => {
    t.error(error)
    stop.abort()
  }
  await tracker.watch({ onChange, onLost, onList: () => {}, onGone: () => {} }, stop.signal)
  t.match(changes.at(-1), { state: 'exited', exitCode: 137, outOfMemory: { LimitBytes: 2 ** 23 } })
})

t.test('a container that awaits its first health check is inspected again only if it runs', async (t) => {
  const nextLookMs = async (Status: string): Promise<number | undefined> => {
    const clock = new VirtualClock()
    const State = { ...KILLED.State, Status, Health: { Status: 'starting' } }
    const tracker = await scripted(t, clock, { ...KILLED, State }, ['start'])
    const stop = new AbortController()
    let nextMs: number | undefined
    const onChange = (): void => {
      nextMs = clock.nextMs()
      stop.abort()
    }
    const onLost = (error: unknown): void => {
      t.error(error)
      stop.abort()
    }
    await tracker.watch({ onChange, onLost, onList: () => {}, onGone: () => {} }, stop.signal)
    return nextMs
  }
  t.same([await nextLookMs('running'), await nextLookMs('exited')], [2_000, undefined])
})

t.test('the inspections of a container never overlap', async (t) => {
  const clock = new VirtualClock()
  const begunMs: number[] = []
  const inspect = async () => {
    begunMs.push(clock.nowMs())
    await sleep(clock, 10, new AbortController().signal)
    return { ...KILLED, State: { ...KILLED.State, Status: 'running' } }
  }
  const engine = { docker: () => ({ getContainer: () => ({ inspect }) }) } as unknown as EngineClient
  const exits = new EngineExits(join(t.testdir(), 'engine.sock'), clock, async () => [])
  const tracker = new ContainerTracker({ engine, exits, nodeId: 'node', clock })
  const looks = [tracker.inspect(KILLED.Id), tracker.inspect(KILLED.Id)]
  await clock.advance(15)
  await clock.wait(Promise.all([...looks, tracker.inspect(KILLED.Id)]), 1_000)
  t.same(begunMs, [0, 10, 20])
})

t.test(
  'a program that has exited at once does not count as started while a busy engine calls it running',
  async (t) => {
    const HANGING = '30'
    const awaited = new Set<string>()
    const stop = new AbortController()
    const directory = await serveEngine(t, ({ url = '' }, response) => {
      const [, Id = '', verb] = /\/containers\/(\d+)\/(\w+)/.exec(url) ?? []
      if (verb === 'wait' && Id === HANGING) return stop.abort()
      if (verb === 'wait') awaited.add(Id)
      if (verb === 'start') response.statusCode = 204
      const State = awaited.has(Id) ? KILLED.State : { ...KILLED.State, Status: 'running', Pid: Number(Id) }
      response.end(JSON.stringify(Id ? { ...KILLED, Id, State } : { ApiVersion: '1.41' }))
    })
    mkdirSync(join(directory, '10'))
    writeFileSync(join(directory, '10/cgroup'), '0::/docker/10')
    const executor = new DockerExecutor({
      nodeId: 'node',
      engine: join(directory, 'engine.sock'),
      execRoot: directory,
      engineProc: directory,
      clock: new VirtualClock(),
      log: silentLog,
    })
    const created = {
      taskId: 'task',
      state: 'created',
      pid: 0,
      exitCode: 0,
      error: '',
      health: 'none',
      ports: [],
    } as const
    t.match(await executor.start({ ...created, containerId: '10' }), { state: 'running' })
    t.match(await executor.start({ ...created, containerId: '20' }), { state: 'exited', exitCode: 137 })
    t.same([...awaited], ['20'])
    t.match(await executor.start({ ...created, containerId: HANGING }, stop.signal), { state: 'running' }, 'an abort')
  },
)
