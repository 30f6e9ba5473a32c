// 0.6.0 has named a project's networks `NAME.ID` on the engine. Its tasks run on, and the names return with `down` and `up`.

import { join } from 'node:path'
import t from 'tap'
import { ComposeInstallation } from '../e2e/support/compose-installation.ts'
import { ASK_WEB, NAMES, UP } from '../e2e/support/two-networks.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { storedLab } from './stored-disks.ts'

const CONTAINERS = "docker inspect -f '{{.Id}} {{.State.StartedAt}}' $(docker ps -q) | sort"
const OWN_ADDRESS = "swarmctl exec shop_web -- hostname -i | cut -d ' ' -f 1"
const ETH0 = 'swarmctl exec shop_web -- ip -o -4 address show eth0'

t.setTimeout(900_000)
t.test('tasks run on in the networks of 0.6.0, and new ones join them', { timeout: 900_000 }, async (t) => {
  const lab = await storedLab(t, { file: 'f0481de-networks-disks.tgz', name: 'e2ekeptnet', workers: 0 })
  const user = new ComposeInstallation(t, 'shop', lab.host('n1'), lab.host('n1'))
  user.folder = join(lab.dir, 'shop')
  const checkHostName = async (when: string) => {
    const [own, ofLink] = [await user.type(OWN_ADDRESS), await user.type(ETH0)]
    t.ok(ofLink.includes(` inet ${own}/`), `the host name has the address of eth0: ${when}`, { own, ofLink })
  }
  const [names, containers] = [await user.type(NAMES), await user.type(CONTAINERS)]
  t.match(names, /^shop_app-db\.\w+ shop_app\.\w+$/)

  await waitFor('the session of n1', () => user.type('swarmctl exec shop_web hostname'), 180_000)
  t.match(await user.type(UP), /is unchanged/)
  t.equal(await user.type(CONTAINERS), containers, 'no container has restarted')
  t.equal(await user.type('swarmctl stack ps -q shop | wc -l'), '2', 'nor was a task replaced')

  await user.type('swarmctl service update -q --force shop_web')
  t.equal(await user.type(NAMES), names)
  await checkHostName('both networks are from 0.6.0')
  await user.type('swarmctl network create -d overlay shop_app-cache')
  await user.type('swarmctl service update -q --network-add shop_app-cache shop_web')
  await checkHostName('a network with a plain name was added')
  await user.type('swarmctl service update -q --network-rm shop_app-cache shop_web; swarmctl network rm shop_app-cache')
  await waitFor('the sweep', async () => (await user.type(NAMES)) === names, 300_000)

  await user.type('swarmctl down')
  t.equal(await user.type(NAMES), '')
  await user.type(UP)
  t.equal(await user.type(NAMES), 'shop_app shop_app-db')
  await checkHostName('both networks have plain names')
  t.equal(await user.type(ASK_WEB), 'ok')
})
