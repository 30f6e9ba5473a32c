// Names inside containers through an upgrade of all nodes at once from 0.2.0, on an old and a new engine. ENGINES as in
// soak/compatibility/twin.test.ts.

import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { type Inside, insideOf } from '../e2e/support/inside.ts'
import { releasedPrograms } from '../support/released-build.ts'
import { upgradeAtOnce } from './upgrade-at-once.ts'

const RELEASED = '57b85b2'
const WAIT_MS = 180_000

const name = 'e2eoldnames'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
t.teardown(() => Lab.down({ name, dir }))
const releases = (process.env.ENGINES ?? 'machine,sid').split(',')
const engines = Object.fromEntries(
  releases.flatMap((one, at) => (one === 'machine' ? [] : [[`n${at + 1}`, one] as const])),
)
const swarmd = await releasedPrograms(RELEASED)
const lab = await Lab.up({ name, dir, managers: 1, workers: 1, engines, liveRestore: true, swarmd })
const cluster = await Cluster.form(lab)
const n1 = cluster.manager()

const docker = async (host: LabHost, line: string, ...more: string[]): Promise<string> =>
  (await cluster.docker(host, ...line.split(' '), ...more)).trim()

function running(service: string, count: number): Promise<readonly Inside[]> {
  const found = async () => {
    const tasks = await insideOf(cluster, service)
    return tasks.length === count && tasks
  }
  return cluster.waitFor(`${count} tasks of ${service} run`, found, WAIT_MS)
}

const create = (line: string, ...more: string[]): Promise<string> =>
  docker(n1, `service create -d --no-resolve-image --name ${line}`, ...more)

const addressesIn = (printed: string): readonly string[] =>
  [...printed.matchAll(/^Name:.*\nAddress: (\S+)/gm)].map(([, address = '']) => address).toSorted()

/** @param server empty: the one in resolv.conf */
async function resolved(host: LabHost, container: string, wanted: string, server = ''): Promise<readonly string[]> {
  return addressesIn(
    (await host.docker(['exec', container, 'sh', '-c', `nslookup -type=a ${wanted}. ${server}`])).stdout,
  )
}

await docker(n1, 'network create -d overlay --attachable --subnet 10.62.1.0/24 front')
await docker(n1, 'network create -d overlay --attachable --subnet 10.62.2.0/24 --ipv6 --subnet fd00:62::/64 back')
await docker(n1, 'network create -d overlay --internal closed')
await create('web --mode global --network front busybox')
await create('inner --mode global --network closed busybox')
const [web, inner] = [await running('web', 2), await running('inner', 2)]
const virtual = await resolved(web[0]!.host, web[0]!.containerId, 'web')

t.test('containers of 0.2.0 keep resolving through the upgrade, and gain 127.0.0.11', async (t) => {
  t.setTimeout(600_000)
  t.equal(virtual.length, 1)
  for (const host of lab.hosts) await docker(host, `run -d --name old-${host.name} --network front busybox`)
  await upgradeAtOnce(cluster, {})
  for (const upgraded of lab.hosts) {
    const own = web.find(({ host }) => host === upgraded)?.containerId ?? ''
    const answers = async () => (await resolved(upgraded, own, 'tasks.web', '127.0.0.11')).length === 2
    await cluster.waitFor(`127.0.0.11 answers on ${upgraded.name}`, answers, WAIT_MS)
    await docker(upgraded, `run -d --name new-${upgraded.name} --network front busybox`)
    t.same(await resolved(upgraded, `new-${upgraded.name}`, 'web'), virtual)
  }
  for (const { host, containerId } of web) t.same(await resolved(host, containerId, 'web'), virtual)
  for (const { host, containerId } of inner) t.equal((await resolved(host, containerId, 'inner')).length, 1)
  for (const host of lab.hosts) t.same(await resolved(host, `old-${host.name}`, 'web'), virtual)
  for (const host of lab.hosts) {
    await docker(host, `restart old-${host.name}`)
    t.same(await resolved(host, `old-${host.name}`, 'web'), virtual, 'an old container starts again')
    t.equal((await resolved(host, `old-${host.name}`, 'new-n2')).length, 1)
    await docker(host, `rm -f old-${host.name} new-${host.name}`)
  }
  t.same(
    (await running('web', 2)).map(({ taskId }) => taskId),
    web.map(({ taskId }) => taskId),
  )
})
