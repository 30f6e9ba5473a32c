// How many streams and connections one user may hold at a manager.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import { ADMIN } from '../../src/api/rbac/rights.ts'
import { ask } from '../support/api-client.ts'
import { swarmctlAt } from '../support/rbac-api.ts'
import { serveAuthorizer, setUser } from '../support/served-authorizer.ts'

async function twoViewers(t: Test) {
  const { leader } = await serveAuthorizer(t)
  for (const name of ['ann', 'bob']) setUser(leader.cluster, name, { role: 'viewer', stacks: ['shop'] })
  return { leader, ann: await leader.socketOf('ann'), bob: await leader.socketOf('bob') }
}

/** Connects one at a time, because a socket's backlog is short. Without a request, the connections stay idle. */
async function hold(t: Test, path: string, count: number, request?: string): Promise<readonly Socket[]> {
  const sockets: Socket[] = []
  t.teardown(() => {
    for (const socket of sockets) socket.destroy()
  })
  while (sockets.length < count) {
    const socket = connect({ path })
    sockets.push(socket)
    if (request) socket.write(`${request} HTTP/1.1\r\nHost: docker\r\n\r\n`)
    await once(socket, request ? 'data' : 'connect')
    await setImmediate()
  }
  return sockets
}

const statusAt = async (socket: string): Promise<number> => (await ask(socket, 'GET', '/services')).status

async function untilServed(socket: string): Promise<void> {
  while ((await statusAt(socket)) !== 200) await setImmediate()
}

t.test('a user with too many streams is refused until he ends one; others and admins are served', async (t) => {
  const { leader, ann, bob } = await twoViewers(t)
  await hold(t, ann, LIMITS.userRequests - 1, 'GET /events')
  t.equal(await statusAt(ann), 200)
  const [last] = await hold(t, ann, 1, 'GET /events')
  t.equal(await statusAt(ann), 429)
  t.match(await swarmctlAt(ann, ['service', 'ls']), { code: 1, stderr: /user ann has 2000 open requests .* the limit/ })
  t.same([await statusAt(bob), await statusAt(leader.socket)], [200, 200])
  last?.destroy()
  await t.resolves(untilServed(ann))
})

t.test('a user with too many connections is refused until he closes one; others and admins are served', async (t) => {
  const { leader, ann, bob } = await twoViewers(t)
  const [first] = await hold(t, ann, LIMITS.userConnections)
  t.match(await ask(ann, 'GET', '/services'), { status: 429, text: /user ann has 4000 open connections .* the limit/ })
  t.equal(await statusAt(bob), 200)
  setUser(leader.cluster, 'ann', ADMIN)
  t.equal(await statusAt(ann), 200)
  setUser(leader.cluster, 'ann', { role: 'viewer' })
  first?.destroy()
  await t.resolves(untilServed(ann))
})
