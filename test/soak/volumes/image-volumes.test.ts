// The data in an image's `VOLUME` lasts on containerd's store. Before Engine 29.1.2, it shows no configuration for a pulled image that
// shares a layer with a loaded one. The data also outlives an image that has its `VOLUME` at another path.

import t from 'tap'
import { CONTAINERD_STORE } from '../../../lab/engine-releases.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { ComposeInstallation } from '../../e2e/support/compose-installation.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { mustDocker, Registry, trustRegistry } from '../../e2e/support/registry.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'

const name = LAB_NAME
t.setTimeout(1_200_000)
const lab = await namedLab(t, name, {
  managers: 1,
  workers: 1,
  engineArgs: trustRegistry(name),
  engines: { n1: process.env.ENGINE ?? 'sid' },
  engineConfigs: { n1: CONTAINERD_STORE },
})
const [n1, n2] = lab.hosts as [LabHost, LabHost]
const cluster = await Cluster.form(lab)
const registry = await Registry.start(lab, 'secret')

t.test('the data outlives an update, a stack deploy and a drain', { timeout: 900_000 }, async (t) => {
  await mustDocker(n2, ['create', '--name', 'base', 'busybox'])
  await mustDocker(n2, ['commit', '--change', 'VOLUME /data', 'base', 'keeper'])
  const image = await registry.publish(n2, 'db:1', '1', 'keeper')
  const user = new ComposeInstallation(t, 'shop', n1, n1)
  user.env = registry.loggedIn()
  user.write({
    'compose.yaml': `services: {db: {image: "${image}", environment: [V], deploy: {update_config: {monitor: 1s}}}}`,
  })
  await user.type(
    'swarmctl node update --availability pause n2; V=1 swarmctl up --with-registry-auth; swarmctl exec shop_db -- touch /data/rows',
  )
  t.comment(
    await user.type(
      `docker image inspect -f 'the engine shows {{json .Config}}' $(docker inspect -f '{{.Image}}' $(docker ps -q))`,
    ),
  )
  for (const line of [
    'V=2 swarmctl up --with-registry-auth',
    'V=3 swarmctl stack deploy --with-registry-auth -c compose.yaml shop',
    'swarmctl node update --availability active n2; swarmctl node update --availability drain --detach=false n1',
  ]) {
    await user.type(line)
    const files = await cluster.waitFor('a task runs', () => user.type('swarmctl exec shop_db -- ls -a /data'), 180_000)
    t.match(files, 'rows', line)
  }
  t.equal(await user.type('docker ps -aq -f label=swarmd.image-probe'), '', 'no temporary container stays')
})

t.test(
  'an image that moves its VOLUME fails the release, and the old task runs on',
  { timeout: 900_000 },
  async (t) => {
    const publish = async (tag: string, path: string): Promise<string> => {
      await mustDocker(n2, ['create', '--name', `base${tag}`, 'busybox'])
      await mustDocker(n2, ['commit', '--change', `VOLUME ${path}`, `base${tag}`, 'mover'])
      return registry.publish(n2, `store:${tag}`, tag, 'mover')
    }
    const [old, moved] = [await publish('17', '/store/data'), await publish('18', '/store')]
    const user = new ComposeInstallation(t, 'bank', n1, n1)
    user.env = registry.loggedIn()
    user.write({ 'compose.yaml': 'services: {db: {image: "$IMAGE", deploy: {update_config: {monitor: 1s}}}}' })
    const up = (image: string): string => `IMAGE=${image} swarmctl up -q --with-registry-auth`
    const rows = (): Promise<string> => user.type('swarmctl exec bank_db -- find /store -name rows')
    // With --detach, no second release lists the volume.
    await user.type(
      `swarmctl node update --availability active n1; swarmctl node update --availability pause n2; ${up(old)} --detach`,
    )
    await cluster.waitFor(
      'a task runs',
      () => user.type('swarmctl exec bank_db -- touch /store/data/rows; echo ok'),
      180_000,
    )
    const container = await user.type('docker ps -q -f name=bank_db')
    const leave = '--leave-volume bank_anon-db.store.data.1'
    const refusal = {
      code: 1,
      stderr: new RegExp(`would now get the volume bank_anon-db.store.1 at /store[^]*${leave}`),
    }
    t.match(await user.attempt(up(moved)), refusal, 'before a node has the image')
    t.match(await user.attempt(up(moved)), refusal, 'and afterwards')
    t.same([await user.type('docker ps -q -f name=bank_db'), await rows()], [container, '/store/data/rows'])
    await user.type(`${up(moved)} ${leave}`)
    t.equal(await rows(), '', 'the way out works')
    await user.type('swarmctl stack rollback bank 1')
    t.equal(await rows(), '/store/data/rows', 'a rollback returns to the data')
  },
)
