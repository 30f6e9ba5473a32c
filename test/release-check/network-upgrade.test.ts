// Running containers keep their network and their connections while a cluster is upgraded: node by node from the last release, and all
// nodes at once from 0.2.0, which had other rules and ranges.

import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { readState, type SwarmdOptions } from '../../lab/state.ts'
import { bareLab, leaveAll } from '../e2e/support/fresh-cluster.ts'
import { addressesOf, fetchFrom, type Inside } from '../e2e/support/inside.ts'
import { NetworkLab, shell } from '../e2e/support/network-lab.ts'
import { beside, type Steady, steady } from '../e2e/support/steady.ts'
import { LAST_RELEASE, releasedPrograms } from '../support/released-build.ts'
import { upgradeAtOnce } from './upgrade-at-once.ts'

const OLDER = '57b85b2'

const lab = await bareLab(t)
t.setTimeout(3_600_000)
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
const current: SwarmdOptions = readState(lab.dir)?.hosts[0]?.swarmd ?? {}
const MOVE = ['swarm', 'update', '--label-add', 'io.swarmctl.node-subnet=10.238.0.0/15']

/** From each task to the next node's, to its virtual address and to a published port; and from outside to each node. */
async function connections(net: NetworkLab): Promise<ReadonlyMap<string, Steady>> {
  const all = new Map<string, Steady>()
  const overlayAddress = async (task: Inside) => (await addressesOf(task)).find((one) => one.startsWith('10.0.')) ?? ''
  for (const service of ['plain', 'sealed']) {
    const tasks = await net.tasks(service)
    const virtual = /"Addr": "(10\.0\.[\d.]+)/.exec(await net.swarmctl(`service inspect ${service}`))?.[1] ?? ''
    for (const [at, task] of tasks.entries()) {
      const next = tasks[(at + 1) % tasks.length] ?? task
      const targets = service === 'plain' ? [virtual] : [await overlayAddress(next), next.host.address]
      for (const address of targets) {
        all.set(`${service} on ${task.host.name} to ${address}`, steady(await beside(task), 'tcp', address, 8080))
      }
    }
  }
  for (const { name, address } of lab.hosts)
    all.set(`outside to ${name}`, steady(lab.clientArgv([]), 'tcp', address, 8080))
  return all
}

for (const commit of [LAST_RELEASE, OLDER]) {
  t.test(`from ${commit}`, async (t) => {
    t.setTimeout(1_200_000)
    t.teardown(async () => {
      await leaveAll(lab)
      for (const host of lab.hosts) await host.restartSwarmd(current)
    })
    const released = await releasedPrograms(commit)
    for (const host of lab.hosts) await host.restartSwarmd({ ...current, ...released })
    const net = await NetworkLab.form(lab, 'worker')
    await net.whole()
    const containers = await net.containerIds()
    const open = await connections(net)
    for (const { end } of open.values()) t.teardown(end)
    const goOn = async (when: string): Promise<void> => {
      for (const [name, connection] of open) {
        const before = connection.answers()
        await net.until(`${name} answers or ends`, async () => connection.answers() > before || !connection.isOpen())
      }
      t.same(
        [...open].flatMap(([name, { isOpen }]) => (isOpen() ? [] : [name])),
        [],
        `no connection has ended ${when}`,
      )
    }
    await goOn('at the start')

    if (commit === OLDER) await upgradeAtOnce(net.cluster, current, () => goOn('while no swarmd runs'))
    for (const host of [n3, n1, n2]) {
      if (commit !== OLDER) await host.restartSwarmd(current)
      await net.until(`${host.name} has the new rules`, async () =>
        (await shell(host, 'nft list table inet swarmctl')).includes('gateway_bridge'),
      )
      t.ok(await net.whole(), `every link works after the upgrade of ${host.name}`)
      await goOn(`after the upgrade of ${host.name}`)
      for (const task of await net.tasks('sealed'))
        t.ok(await fetchFrom(task, 'sealed'), `names resolve on ${task.host.name}`)
      await net.swarmctl('service create -d --name fresh --mode global --network sealed hello:1')
      for (const task of await net.tasks('fresh'))
        t.ok(await fetchFrom(task, 'tasks.sealed'), `a new task works on ${task.host.name}`)
      await net.cluster.reset('fresh')
    }

    if (commit === OLDER) t.match(await shell(n2, 'ip route'), '100.97.0.1 dev swc-wg', 'the cluster keeps its ranges')
    t.match(await n1.swarmctl(MOVE), { code: 0 })
    for (const host of lab.hosts)
      await net.until(`${host.name} has moved`, async () => (await shell(host, 'ip route')).includes('10.239.0.'))
    t.ok(await net.whole())
    await goOn('after a move to another node subnet')
    t.same(await net.containerIds(), containers, 'no container is replaced')
  })
}
