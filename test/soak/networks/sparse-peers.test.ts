// Real kernels in a cluster so large that its workers do not know each other until they share a network or a published port.
// Simulated workers join only to make it large.

import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { Crowd } from '../../../bench/managers/crowd.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { NetworkCheckJson } from '../../../src/api/networks/network-check.ts'
import { SMALL_UP_TO } from '../../../src/manager/dispatcher/peer-directory.ts'
import { freshCluster } from '../../e2e/support/fresh-cluster.ts'
import { fetchFrom, type Inside, insideOf } from '../../e2e/support/inside.ts'
import { ask } from '../../e2e/support/outside.ts'

const WAIT_MS = 180_000
const LOOK_EVERY_MS = 1_000
const PORT = 8080

const cluster = await freshCluster(t, { workers: ['n2', 'n3'] })
t.setTimeout(900_000)
const { lab } = cluster
const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]

const { JoinTokens } = await cluster.api<{ JoinTokens: { Worker: string } }>(n1, 'GET', '/swarm')
const workers = SMALL_UP_TO + 1 - lab.hosts.length
const manager = `${n1.address}:2377`
const crowd = new Crowd(lab, { manager, token: JoinTokens.Worker, first: 1, workers, hasNormalPriority: true })
try {
  await Promise.race([untilRegistered(), crowd.failure()])
} finally {
  await crowd.close()
}

/**
 * On a busy machine the crowd needs minutes, and its first workers may be down before the last have joined. They count all the same, so
 * each must register only once, and the time limit is for the next one.
 */
async function untilRegistered(): Promise<void> {
  const countAbove = async (before: number): Promise<number | false> => {
    const nodes = await cluster.api<readonly { Description: { Hostname?: string } }[]>(n1, 'GET', '/nodes')
    const count = nodes.filter(({ Description }) => Description.Hostname).length
    return count > before && count
  }
  for (let count = 0; count <= SMALL_UP_TO; ) {
    const before = count
    count = await cluster.waitFor(`more than ${before} nodes have registered`, () => countAbove(before), WAIT_MS)
    await delay(LOOK_EVERY_MS)
  }
}

async function knows(host: LabHost, other: LabHost): Promise<boolean> {
  const { stdout } = await host.exec(['nft', 'list', 'set', 'inet', 'swarmctl', 'nodes4'])
  return stdout.split(/[\s,]+/).includes(other.address)
}

function workersKnowEachOther(wanted: boolean): Promise<unknown> {
  const isSo = async () => (await knows(n2, n3)) === wanted && (await knows(n3, n2)) === wanted
  return cluster.waitFor(`n2 and n3 ${wanted ? 'know' : 'do not know'} each other`, isSo, WAIT_MS)
}

async function start(service: string, host: LabHost, ...flags: readonly string[]): Promise<Inside> {
  const where = ['--constraint', `node.hostname==${host.name}`, '--stop-grace-period', '1s']
  const create = ['service', 'create', '-d', '--no-resolve-image', '--name', service]
  await cluster.docker(n1, ...create, ...where, ...flags, 'hello:1')
  return cluster.waitFor(`${service} runs`, async () => (await insideOf(cluster, service))[0], WAIT_MS)
}

async function problems(): Promise<readonly string[]> {
  return (await cluster.api<NetworkCheckJson>(n1, 'GET', '/swarmd/network-check')).Problems
}

await cluster.docker(n1, 'network', 'create', '-d', 'overlay', '--attachable', 'plain')
await cluster.docker(n1, 'network', 'create', '-d', 'overlay', '--opt', 'encrypted', 'secret')
await workersKnowEachOther(false)

for (const network of ['plain', 'secret'])
  t.test(`workers know each other while they share the network ${network}`, async (t) => {
    const near = await start(`near-${network}`, n2, '--network', network)
    const far = await start(`far-${network}`, n3, '--network', network)
    const answer = await cluster.waitFor('an answer', () => fetchFrom(near, `far-${network}`), WAIT_MS)
    t.equal(answer.hostname, far.containerId.slice(0, 12))
    t.equal((await fetchFrom(far, `near-${network}`)).hostname, near.containerId.slice(0, 12))
    await cluster.docker(n1, 'service', 'rm', `far-${network}`)
    await workersKnowEachOther(false)
  })

t.test('a plain container makes its node known', async (t) => {
  await cluster.docker(n3, 'run', '-d', '--name', 'guest', '--network', 'plain', 'hello:1')
  const [near] = await insideOf(cluster, 'near-plain')
  t.ok(await cluster.waitFor('an answer', () => fetchFrom(near!, 'guest'), WAIT_MS))
  await cluster.docker(n3, 'rm', '-f', 'guest')
  await workersKnowEachOther(false)
})

t.test('a container reaches no tunnel port of a node that its own node does not know', async (t) => {
  const [near] = await insideOf(cluster, 'near-plain')
  const guarded = async () => {
    const { stdout } = await n2.exec(['nft', 'list', 'counter', 'inet', 'swarmctl', 'guarded'])
    return Number(/packets (\d+)/.exec(stdout)?.[1])
  }
  const before = await guarded()
  const send = `require('dgram').createSocket('udp4').send('x', 4789, '${n3.address}', () => process.exit())`
  await near!.exec('node', '-e', send)
  t.equal((await guarded()) - before, 1)
})

t.test('`network check` tries only nodes that know each other', async (t) => {
  const isRest = async () => {
    const nodes = await cluster.api<readonly { Status: { State: string } }[]>(n1, 'GET', '/nodes')
    return nodes.filter(({ Status }) => Status.State === 'ready').length === lab.hosts.length
  }
  await cluster.waitFor('the crowd is down', isRest, WAIT_MS)
  t.strictSame(await problems(), [])
})

t.test('a published port works at a worker that shares no network with the task', async (t) => {
  const web = await start('web', n3, '--publish', `${PORT}:8080`)
  const answer = await cluster.waitFor('an answer', () => ask(lab, n2.address, PORT), WAIT_MS)
  t.equal(answer.hostname, web.containerId.slice(0, 12))
  await workersKnowEachOther(true)
  await cluster.docker(n1, 'service', 'rm', 'web')
  await workersKnowEachOther(false)
})
