// A manager and a worker with the default heartbeat period, whose processors are all taken, or whose disks take no write.

import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { taskContainers } from '../../e2e/support/workload.ts'

/** more than two heartbeat periods */
const LOAD_SECONDS = 12
const name = 'e2eoverload'
t.setTimeout(600_000)
const lab = await namedLab(t, name, { managers: 1, workers: 1 })
const hosts = [lab.host('n1'), lab.host('n2')] as const
const [n1, n2] = hosts

async function shell(host: LabHost, script: string): Promise<void> {
  const { code, stderr } = await host.exec(['sh', '-ec', script])
  if (code !== 0) throw new Error(`${script}: ${stderr}`)
}

for (const host of hosts) {
  const { dir, swarmdData } = host.paths
  await host.stopSwarmd()
  await shell(host, `cd ${dir}; truncate -s 1G disk; mkfs.ext4 -q disk; mkdir -p ${swarmdData}`)
  await shell(host, `mount -o loop ${dir}/disk ${swarmdData}`)
  await host.startSwarmd()
}
const cluster = await Cluster.form(lab)

function createEverywhere(service: string): Promise<string> {
  const flags = ['--no-resolve-image', '--init', '--mode', 'global', '--name', service]
  return cluster.docker(n1, 'service', 'create', ...flags, 'busybox', 'sleep', '9999')
}

async function losesNothing(t: { ok: (fact: boolean, text: string) => void }, load: () => Promise<unknown>) {
  const containers = async () => (await Promise.all(hosts.map(taskContainers))).flat()
  const before = await containers()
  await load()
  const after = await containers()
  t.ok(before.length > 0 && before.every((id) => after.includes(id)), 'the containers run on')
  t.ok(!readFileSync(n1.paths.swarmdLog, 'utf8').includes('"node is down"'), 'no node was down')
}

await createEverywhere('steady')

t.test('containers take all processors', async (t) => {
  t.match(readFileSync(`/proc/${n2.process('swarmd')?.pid}/cgroup`, 'utf8'), `/${name}/n2/swarmd`)
  const loops = `for i in $(seq ${4 * availableParallelism()}); do timeout ${LOAD_SECONDS} sh -c 'while :; do :; done' & done; wait`
  const busy = async (host: LabHost) => {
    t.equal((await host.docker(['run', '--rm', '--pull=never', 'busybox', 'sh', '-c', loops])).code, 0)
  }
  await losesNothing(t, () => Promise.all([n1, n1, n2, n2].map(busy)))
})

for (const host of hosts)
  t.test(`the disk of the ${host.role} hangs while it has to write`, async (t) => {
    const { swarmdData } = host.paths
    await losesNothing(t, async () => {
      await shell(host, `fsfreeze --freeze ${swarmdData}`)
      const thaw = delay(LOAD_SECONDS * 1_000).then(() => shell(host, `fsfreeze --unfreeze ${swarmdData}`))
      // The request itself may time out on the manager's disk.
      await createEverywhere(`during-${host.name}`).catch((error: unknown) => t.comment(String(error)))
      await thaw
      await createEverywhere(`after-${host.name}`)
    })
  })
