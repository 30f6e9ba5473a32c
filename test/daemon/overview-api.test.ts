// GET /swarmd/overview: who gets what, and when a followed overview ends.

import { once } from 'node:events'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { OverviewJson } from '../../src/api/observe/overview.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import { noLeader } from '../../src/daemon/api/node-state.ts'
import { type Clock, SystemClock } from '../../src/lib/time/clock.ts'
import { ask, open } from '../support/api-client.ts'
import { ApiCluster, NODE_ID } from '../support/api-cluster.ts'
import { socketFolder } from '../support/listen.ts'
import { aService } from '../support/objects.ts'
import { type ServedApi, serveApi } from '../support/served-api.ts'
import { serveRoles } from '../support/served-roles.ts'

const FOLLOW = '/swarmd/overview?follow=1'
const SPEED = 50

type Stream = Awaited<ReturnType<typeof open>>

const linesOf = (text: string): readonly OverviewJson[] =>
  text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as OverviewJson)
const ended = ({ incoming }: Stream): Promise<unknown> =>
  new Promise((resolve) => (incoming.closed ? resolve(true) : incoming.once('close', resolve)))

/** A manager whose clock runs fast. */
async function hasty(t: Test): Promise<ServedApi> {
  const real = new SystemClock()
  const clock: Clock = {
    nowMs: () => real.nowMs() * SPEED,
    wallMs: () => real.wallMs(),
    setTimer: (delayMs, fire) => real.setTimer(delayMs / SPEED, fire),
  }
  const enginePath = join(socketFolder(t), 'no-engine')
  return serveApi(t, { cluster: await ApiCluster.inSwarm(), clock, enginePath })
}

t.test('a follower answers, and a viewer gets only his stacks', async (t) => {
  const { socketOf } = await serveRoles(t)
  const all = (await ask(socketOf('admin', 'follower'), 'GET', '/swarmd/overview')).text
  const own = (await ask(socketOf('viewer', 'follower'), 'GET', '/swarmd/overview')).text
  t.match(all, /blog_web/)
  t.match(linesOf(own), [{ Complete: true, Nodes: [{ ID: NODE_ID, Role: 'leader' }] }])
  t.match(own, /shop_web/)
  t.notMatch(own, /blog/)
})

t.test('changes that come together arrive in one line', async (t) => {
  const { cluster, socket } = await hasty(t)
  const stream = await open(socket, FOLLOW)
  await stream.until(/\n/)
  for (const id of ['a', 'b']) cluster.apply([{ kind: 'create', object: aService(id) }])
  const line = linesOf(await stream.until(/"ID":"a".*\n/)).find(({ Services }) => Services.length > 0)
  t.match(line, { Complete: false, Services: [{ ID: 'a' }, { ID: 'b' }] })
  t.same(line?.Nodes, [])
  cluster.apply([{ kind: 'remove', objectKind: 'service', id: 'a' }])
  await t.resolves(stream.until(/"Removed":\["a"\]/))
})

t.test('a quiet cluster sends empty lines, until the manager loses its cluster', async (t) => {
  const { cluster, socket } = await hasty(t)
  const stream = await open(socket, FOLLOW)
  const [, ...beats] = linesOf(await stream.until(/^(.*\n){3}$/s))
  t.same(beats[0], { Complete: false, Nodes: [], Services: [], Tasks: [], Removed: [] })
  cluster.readIndex = () => Promise.reject(noLeader())
  await ended(stream)
  t.equal(stream.incoming.complete, false)
})

t.test('the overview ends when the manager is demoted', async (t) => {
  const { cluster, socket } = await hasty(t)
  const stream = await open(socket, FOLLOW)
  cluster.current = { kind: 'worker', nodeId: NODE_ID, nodeAddress: '127.0.0.1', managers: [] }
  await t.resolves(ended(stream))
})

t.test('the overview ends when its caller loses or gains a stack', async (t) => {
  const { cluster, socketOf } = await serveRoles(t)
  for (const stacks of [['blog'], ['blog', 'shop']]) {
    const stream = await open(socketOf('viewer'), FOLLOW)
    await stream.until(/\n/)
    const user = cluster.store.byName('user', 'viewer')!
    const rights: Rights = { role: 'viewer', stacks }
    cluster.apply([{ kind: 'update', object: { ...user, rights }, expectedVersion: user.meta.version }])
    await t.resolves(ended(stream), stacks.join())
  }
})

t.test('a reader who has stopped gets the newest state, not every step', async (t) => {
  const { cluster, socket } = await hasty(t)
  const stream = await open(socket, FOLLOW)
  const other = await open(socket, FOLLOW)
  stream.incoming.pause()
  cluster.apply([{ kind: 'create', object: aService('a') }])
  const steps = 20
  for (let step = 0; step < steps; step++) {
    const stored = cluster.store.get('service', 'a')!
    const spec = { Name: 'a', TaskTemplate: { ContainerSpec: { Image: `${'x'.repeat(200_000)}:${step}` } } }
    cluster.apply([{ kind: 'update', object: { ...stored, spec }, expectedVersion: stored.meta.version }])
    while (!other.text().slice(-500).includes(`x:${step}"`)) await once(other.incoming, 'data')
  }
  stream.incoming.resume()
  while (
    !stream
      .text()
      .slice(-500)
      .includes(`x:${steps - 1}"`)
  )
    await once(stream.incoming, 'data')
  t.ok(stream.text().length < other.text().length / 2)
})
