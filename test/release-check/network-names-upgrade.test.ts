// 0.6.0 has named a project's networks `NAME.ID` on the engine. Its tasks run on, and the names return with `down` and `up`.

import { join } from 'node:path'
import t from 'tap'
import { type LabHost, swarmctlLauncher } from '../../lab/lab-host.ts'
import { readState } from '../../lab/state.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { ComposeInstallation } from '../e2e/support/compose-installation.ts'
import { ASK_WEB, NAMES, twoNetworks, UP } from '../e2e/support/two-networks.ts'
import { ownLab } from '../soak/support/own-lab.ts'
import { releasedBuild } from '../support/released-build.ts'

const lab = await ownLab(t, { workers: 2 })
const [n1, n2] = lab.hosts as [LabHost, LabHost]
const current = readState(lab.dir)?.hosts[0]?.swarmd ?? {}
const released = await releasedBuild(t, 'f0481de')
for (const host of lab.hosts) await host.restartSwarmd({ ...current, program: join(released, 'swarmd.mjs') })
const cluster = await Cluster.form(lab)
const user = new ComposeInstallation(t, 'shop', n2, n1)

const CONTAINERS = "docker inspect -f '{{.Id}} {{.State.StartedAt}}' $(docker ps -q) | sort"
const OWN_ADDRESS = "swarmctl exec shop_web -- hostname -i | cut -d ' ' -f 1"
const ETH0 = 'swarmctl exec shop_web -- ip -o -4 address show eth0'

t.test('tasks run on in the networks of 0.6.0, and new ones join them', { timeout: 900_000 }, async (t) => {
  const checkHostName = async (when: string) => {
    const [own, ofLink] = [await user.type(OWN_ADDRESS), await user.type(ETH0)]
    t.ok(ofLink.includes(` inet ${own}/`), `the host name has the address of eth0: ${when}`, { own, ofLink })
  }
  user.write(twoNetworks('n2'))
  // On a busy machine, a restart of swarmd can take so long that its node counts as down.
  await user.type(`swarmctl swarm update --dispatcher-heartbeat 2m; ${UP}`)
  t.match(await user.attempt('swarmctl down'), { code: 0, stderr: /^$/ }, '`down` works with an old manager')
  await cluster.waitFor('the sweep', async () => (await user.type(NAMES)) === '', 300_000)
  user.program = join(released, 'swarmctl.mjs')
  await user.type(UP)
  const [names, containers] = [await user.type(NAMES), await user.type(CONTAINERS)]
  t.match(names, /^shop_app-db\.\w+ shop_app\.\w+$/)

  user.program = swarmctlLauncher
  for (const host of [n1, n2]) await host.restartSwarmd(current)
  await cluster.waitFor(
    'the session of n2',
    async () => (await user.attempt('swarmctl exec shop_web true')).code === 0,
    180_000,
  )
  t.match(await user.type(UP), /is unchanged/)
  t.equal(await user.type(CONTAINERS), containers, 'no container has restarted')

  await user.type('swarmctl service update -q --force shop_web')
  t.equal(await user.type(NAMES), names)
  await checkHostName('both networks are from 0.6.0')
  await user.type('swarmctl network create -d overlay shop_app-cache')
  await user.type('swarmctl service update -q --network-add shop_app-cache shop_web')
  await checkHostName('a network with a plain name was added')
  await user.type('swarmctl service update -q --network-rm shop_app-cache shop_web; swarmctl network rm shop_app-cache')
  await cluster.waitFor('the sweep', async () => (await user.type(NAMES)) === names, 300_000)

  t.comment(await user.type('time swarmctl down'))
  t.equal(await user.type(NAMES), '', '`down` works beside an old worker')
  await user.type(UP)
  t.equal(await user.type(NAMES), 'shop_app shop_app-db')
  await checkHostName('both networks have plain names')
  t.equal(await user.type(ASK_WEB), 'ok')
})
