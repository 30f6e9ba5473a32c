// `reboot` on Debian workers while their only manager is off. systemd stops swarmd, the engine and its containers in order, and none of
// that counts as a stop by hand. test/soak/failures/power-cut.test.ts has the same site in a power cut.
// Runs alone: beside other labs, the engines need more than the 30 s in which the site must answer.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { DebianLab } from '../../lab/debian-lab.ts'
import type { DebianMachine } from '../../lab/debian-machine.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { OrderSite } from '../soak/backups/order-site.ts'

const LIMIT_MS = 900_000
const SERVES_WITHIN_MS = 30_000

t.setTimeout(2 * LIMIT_MS)
const lab = await DebianLab.up({ name: 'lonereboot', images: 'compose' })
t.teardown(() => lab.down())
await lab.loadImages('https')
const [n1, n2, n3] = [lab.machine('n1'), lab.machine('n2'), lab.machine('n3')]
const workers = [n2, n3]

const sh = async (machine: DebianMachine, script: string, input?: Uint8Array): Promise<string> =>
  (await must(machine.execArgv(['sh', '-ec', script]), { timeoutMs: LIMIT_MS, ...(input && { input }) })).trim()
const ENGINE = 'docker -H unix:///run/docker.sock'
const containers = (): Promise<readonly string[]> =>
  Promise.all(
    workers.map((machine) => sh(machine, `${ENGINE} inspect -f '{{.Id}} {{.State.StartedAt}}' $(${ENGINE} ps -q)`)),
  )
const engineStartMs = async (machine: DebianMachine): Promise<number> =>
  Number(await sh(machine, 'date -d "$(systemctl show --value -p ExecMainStartTimestamp docker)" +%s000'))

const packages = join(projectRoot, 'dist/packages')
const deb = readFileSync(join(packages, readdirSync(packages).find((file) => file.endsWith('.deb'))!))
await Promise.all(
  lab.machines.map((machine) => sh(machine, 'cat >/tmp/new.deb; apt-get install -qq /tmp/new.deb wireguard-go', deb)),
)
await sh(n1, 'swarmctl swarm init; swarmctl swarm update --label-add io.swarmctl.resume=true')
const token = await sh(n1, 'swarmctl swarm join-token -q worker')
for (const machine of workers) await sh(machine, `swarmctl swarm join --token ${token} ${n1.address}:2377`)
const site = new OrderSite({
  swarmctl: (args, options) => n1.exec(['swarmctl', ...args], options),
  client: (argv, options) => lab.client(argv, options),
})
await site.deploy(await sh(n1, `${ENGINE} inspect -f {{.Id}} haproxy:lab`))
await site.settled()

t.test('the workers serve after their reboot, and the manager finds nothing to restart', async (t) => {
  const earlierMs = await Promise.all(workers.map(engineStartMs))
  const reboot = async (machine: DebianMachine, at: number): Promise<number> => {
    await machine.exec(['reboot'])
    const laterStart = async () => {
      const startMs = await engineStartMs(machine)
      return startMs > earlierMs[at]! && startMs
    }
    return waitFor(`the engine of ${machine.name} has started again`, laterStart, LIMIT_MS)
  }
  await n1.powerOff()
  let startsMs: readonly number[] = []
  await site.whileOrdering(n3, async () => {
    startsMs = await Promise.all(workers.map(reboot))
  })
  await Promise.all(workers.map((machine) => site.answers(machine)))
  const tookMs = Date.now() - Math.max(...startsMs)
  t.ok(tookMs <= SERVES_WITHIN_MS, `the site answers at both workers ${tookMs} ms after the engines' start`)
  for (const machine of workers) t.ok(await site.answers(machine, 'port'))

  const allRun = async () => {
    const found = await containers()
    return found.join('\n').split('\n').length === 5 && found
  }
  const before = await waitFor('the database, two sites and two proxies run', allRun, LIMIT_MS)
  await n1.powerOn()
  await site.settled()
  t.same(await site.lostOrders(n1), [], `none of ${site.committed.length} orders is lost`)
  t.same(await containers(), before, 'no task restarts')
})
