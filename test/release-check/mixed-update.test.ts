// Updates and drains lose no request while the cluster is upgraded from the last release, one node at a time.

import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { readState } from '../../lab/state.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { bareLab } from '../e2e/support/fresh-cluster.ts'
import { ask, startLoad } from '../e2e/support/outside.ts'
import { LAST_RELEASE, releasedBuild } from '../support/released-build.ts'

const WAIT_MS = 180_000
const LONG = { timeout: 600_000 }
const PORT = 8080
const RATE = 20

t.setTimeout(1_800_000)
const lab = await bareLab(t)
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
const current = readState(lab.dir)?.hosts[0]?.swarmd ?? {}
const released = { ...current, program: join(await releasedBuild(LAST_RELEASE), 'swarmd.mjs') }
for (const host of lab.hosts) await host.restartSwarmd(released)
const cluster = await Cluster.form(lab, 'swarmd', (host) => (host === n1 ? 'manager' : 'worker'))

const swarmctl = (line: string): Promise<string> => cluster.swarmctl(n1, ...line.split(' '))
// On a busy machine, a restart of swarmd can take so long that its node counts as down.
await swarmctl('swarm update --dispatcher-heartbeat 2m')
const HEALTH = '--health-cmd healthy --health-interval 2s --health-start-period 2m'
const OFFLINE = '--no-resolve-image -l io.swarmctl.pull-policy=never'
await swarmctl(`service create -q --name web --replicas 3 -p ${PORT}:8080 ${OFFLINE} ${HEALTH} hello:1`)
for (const { address } of lab.hosts)
  await cluster.waitFor('an answer', () => ask(lab, address, PORT).catch(() => undefined), WAIT_MS)

const STAGES = [
  { title: 'one new worker under a manager of the last release', host: n2, version: '2' },
  { title: 'one worker of the last release under a new manager', host: n1, version: '1' },
]

for (const { title, host, version } of STAGES) {
  t.test(title, LONG, async (t) => {
    const clients = startLoad(
      lab,
      RATE,
      lab.hosts.map(({ address }) => `http://${address}:${PORT}/`),
    )
    await host.restartSwarmd(current)
    await cluster.waitFor(
      'all nodes are ready',
      async () => (await n1.swarmctl(['node', 'ls', '--format', '{{.Status}}'])).stdout === 'Ready\n'.repeat(3),
      WAIT_MS,
    )
    await swarmctl(`service update -q --no-resolve-image --image hello:${version} web`)
    await swarmctl(`node update --detach=false --availability drain ${n3.name}`)
    await swarmctl(`node update --detach=false --availability active ${n3.name}`)
    await swarmctl('service update -q --no-resolve-image --force web')
    const { failures, sent } = await clients.stop()
    t.strictSame(failures, [], `none of ${sent} was lost`)
    for (const { address } of lab.hosts) t.match(await ask(lab, address, PORT), { version })
  })
}
