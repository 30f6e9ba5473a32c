// Five hosts that lose their power together. SEED chooses the order of their return, ROUNDS how often they do.

import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { ask } from '../../e2e/support/outside.ts'
import { settled } from '../../e2e/support/workload.ts'
import { startWriters, storedSecrets } from '../../e2e/support/writers.ts'
import { seconds } from '../support/seconds.ts'

const WAIT_MS = 600_000
const PORT = 8080
const WRITE_PAUSE_MS = 50
const seed = Number(process.env.SEED ?? 1)
const rounds = Number(process.env.ROUNDS ?? 1)
const random = new SeededRandom(seed)

t.setTimeout(3_600_000)
t.comment(`SEED=${seed} ROUNDS=${rounds}`)
const lab = await namedLab(t, 'e2esoak', { managers: 3, workers: 2, liveRestore: true, log: (line) => t.comment(line) })
const cluster = await Cluster.form(lab)
const [n1] = lab.managers as [LabHost]

const create = ['service', 'create', '-d', '--no-resolve-image', '--restart-delay', '100ms']

t.test('five hosts that lose power together return in any order with the complete state', async (t) => {
  await cluster.docker(n1, 'network', 'create', '-d', 'overlay', 'soak-net')
  const front = ['--name', 'front', '--network', 'soak-net', '--replicas', '6', '--publish', `${PORT}:8080`]
  await cluster.docker(n1, ...create, ...front, 'hello:1')
  await settled(cluster, n1, 'front', 6, WAIT_MS)
  const answers = async () => {
    await Promise.all(lab.hosts.map((host) => ask(lab, host.address, PORT)))
    return true
  }
  await cluster.waitFor('every node serves the port', answers, WAIT_MS)
  for (let round = 1; round <= rounds; round++) {
    const prefix = `reboot-${round}`
    const stream = startWriters(lab.managers, prefix, 6)
    await stream.more(50, WAIT_MS)
    const offMs = performance.now()
    await Promise.all(lab.hosts.map((host) => host.powerOff()))
    await stream.stop()
    const order = lab.hosts.map((host) => ({ host, at: random.below(5_000) })).toSorted((a, b) => a.at - b.at)
    const onMs = performance.now()
    const boots = order.map(async ({ host, at }) => {
      await delay(at)
      await host.boot()
    })
    const again = startWriters(lab.managers, `after-${prefix}`, 3, WRITE_PAUSE_MS)
    await again.more(1, WAIT_MS)
    const writeMs = performance.now() - onMs
    await Promise.all(boots)
    await again.stop()
    await settled(cluster, n1, 'front', 6, WAIT_MS)
    const runMs = performance.now() - onMs
    await cluster.waitFor('every node serves the port', answers, WAIT_MS)
    const serveMs = performance.now() - onMs
    for (const host of lab.managers) {
      const stored = await storedSecrets(cluster, host, prefix)
      const lost = [...stream.acknowledged].filter(([secret, id]) => stored.get(secret) !== id)
      t.strictSame(lost, [], `all ${stream.acknowledged.size} acknowledged writes are on ${host.name}`)
    }
    t.comment(
      `off for ${seconds(onMs - offMs)}, then ${order.map(({ host, at }) => `${host.name} after ${at} ms`).join(', ')}`,
    )
    t.comment(
      `five hosts without power, on again within ${seconds(order.at(-1)?.at ?? 0)} as ${order.map(({ host }) => host.name).join(' ')}:` +
        ` a write after ${seconds(writeMs)}, all tasks after ${seconds(runMs)}, the published port on every node after` +
        ` ${seconds(serveMs)}; ${stream.acknowledged.size} acknowledged writes, none lost`,
    )
  }
  await cluster.docker(n1, 'service', 'rm', 'front')
})
