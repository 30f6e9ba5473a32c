// Which built images a node removes, and when.

import type { IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import t from 'tap'
import { copyName } from '../../src/api/images/copy-name.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { BuiltImageSweep, SPARED_MS } from '../../src/worker/docker/built-image-sweep.ts'
import { dockerOver, type EngineRequest } from '../../src/worker/docker/docker-over.ts'
import { Dispatched, node } from '../manager/support/dispatched.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { aService } from '../support/objects.ts'

const built = (letters: string): string =>
  `swarmctl.invalid/shop/web:${[...letters].map((letter) => letter.repeat(25)).join('-')}`

t.test('a built image goes an hour after the last release that named it, and no other image does', async (t) => {
  const clock = new VirtualClock()
  const stay = [built('a'), built('bc'), built('c'), built('u'), 'swarmctl.invalid/shop/web:last-linux-amd64', 'web:1']
  const names = new Set([...stay, built('x')])
  const send = async ({ method, path }: EngineRequest): Promise<IncomingMessage> => {
    if (path.endsWith(built('u'))) throw new CodedError('ENGINE_ERROR', 'a container uses it')
    if (method === 'DELETE') names.delete(path.replace('/images/', ''))
    const body = Buffer.from(JSON.stringify([{ RepoTags: [...names] }, { RepoTags: null }]))
    return Object.assign(Readable.from([body]), { statusCode: 200 }) as IncomingMessage
  }
  const docker = () => dockerOver({ send, broken: () => new CodedError('UNKNOWN', 'broken'), maxBytes: 1e6 })
  let needed: readonly string[] | undefined
  const stop = new AbortController()
  const running = new BuiltImageSweep({ engine: { docker }, needed: () => needed, clock, log: silentLog }).run(
    stop.signal,
  )
  await clock.advance(3 * SPARED_MS)
  t.equal(names.size, stay.length + 1, 'nothing goes before a leader has said what is kept')
  needed = [built('a'), built('bc')]
  await clock.advance(SPARED_MS)
  t.ok(names.has(built('x')))
  await clock.advance(SPARED_MS / 2)
  t.same([...names], stay)
  stop.abort()
  await running
})

t.test('with the clean-up on, workers hear the images of all services, also of those without tasks', async (t) => {
  const world = await Dispatched.start(node('n1'))
  const cluster = world.store.cluster()!
  const object = { ...cluster, spec: { ...cluster.spec, Labels: { 'io.swarmctl.clean-up': '1h' } } }
  await world.write([{ kind: 'update', object, expectedVersion: cluster.meta.version }])
  const worker = await world.session('n1')
  const spec = (Image: string) => ({
    Name: 'web',
    Labels: { 'io.swarmctl.pre-start': '[{"image":"tools:1","command":["true"]}]' },
    Mode: { Replicated: { Replicas: 0 } },
    TaskTemplate: { ContainerSpec: { Image } },
  })
  await world.write([{ kind: 'create', object: aService('s', { spec: spec('app:2'), previousSpec: spec('app:1') }) }])
  await world.clock.advance(100)
  t.same(worker.heardOf('cluster').at(-1)?.keptImages, ['app:1', 'app:2', copyName('s', 'app:2'), 'tools:1'])
  await world.stopLeading()
})

t.test('workers hear which built images the services need, although the clean-up is off', async (t) => {
  const world = await Dispatched.start(node('n1'))
  const worker = await world.session('n1')
  const heard = async (): Promise<unknown> => {
    await world.clock.advance(100)
    return worker.heardOf('cluster').at(-1)?.keptImages
  }
  const spec = (Image: string) => ({ Name: 'web', TaskTemplate: { ContainerSpec: { Image } } })
  await world.write([
    { kind: 'create', object: aService('s', { spec: spec(built('b')), previousSpec: spec(built('a')) }) },
  ])
  t.same(await heard(), [built('a'), built('b')])
  await world.write([{ kind: 'remove', objectKind: 'service', id: 's' }])
  t.same(await heard(), [])
  await world.stopLeading()
})
