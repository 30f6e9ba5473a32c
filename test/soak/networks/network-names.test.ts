// A project's networks have their names on the engine while it runs, and `down` frees them for Docker Compose.

import t from 'tap'
import { ComposeInstallation, WITHOUT_COMPOSE } from '../../e2e/support/compose-installation.ts'
import { ASK_WEB, NAMES, twoNetworks, UP } from '../../e2e/support/two-networks.ts'
import { ownCluster } from '../support/own-lab.ts'

const cluster = await ownCluster(t, { workers: 2 })
const user = new ComposeInstallation(t, 'shop', cluster.lab.host('n2'), cluster.manager())

t.test(
  'Compose cannot start beside the project, but right after `down`',
  { skip: WITHOUT_COMPOSE, timeout: 900_000 },
  async (t) => {
    user.write(twoNetworks('n2'))
    // The node that freezes below must still count as ready.
    await user.type(`swarmctl swarm update --dispatcher-heartbeat 2m; ${UP}`)
    t.equal(await user.type(NAMES), 'shop_app shop_app-db')
    t.equal(await user.type(ASK_WEB), 'ok')
    t.match(await user.attempt('docker compose up -d'), {
      code: 1,
      stderr: /the cluster allocates this network's addresses/,
    })
    t.equal(await user.type('docker ps -q -f volume=shop_data | wc -l'), '1', 'the volume has one writer')

    await user.type('swarmctl down; docker compose up -d')
    t.equal(await user.type('docker compose ps -q | wc -l'), '2')

    await user.type(`docker compose down; ${UP}`)
    const silent = cluster.lab.host('n3')
    silent.pause('swarmd')
    t.teardown(() => silent.resume('swarmd'))
    t.comment(await user.type('time swarmctl compose down'))
    t.equal(await user.type(NAMES), '', 'a silent node does not hold up the others')
  },
)
