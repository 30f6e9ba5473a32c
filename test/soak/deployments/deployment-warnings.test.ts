// Deployments that succeed, but not as their user thinks: what the commands say about them, on real engines.

import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { ComposeInstallation } from '../../e2e/support/compose-installation.ts'
import { FILE_TIMEOUT_MS, LAB_NAME } from '../../e2e/support/shared-lab.ts'

const place = { name: LAB_NAME, dir: defaultLabDir(LAB_NAME) }
t.setTimeout(FILE_TIMEOUT_MS)
t.teardown(() => Lab.down(place))
const cluster = await Cluster.form(await Lab.up({ ...place, managers: 1, workers: 1 }), 'swarmd')
const host = cluster.lab.host('n1')
const OPTIONS = { timeout: 300_000 }
const BOX = 'image: busybox, pull_policy: never, stop_grace_period: 1s'

t.test('the first up says where a program listens, if its published port leads elsewhere', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'ports', host, host)
  const services = Object.entries({ right: '80', other: '81', local: '127.0.0.1:80' }).map(
    ([name, address], at) =>
      `${name}: {${BOX}, ports: ['900${at}:80'], command: 'httpd -f -p ${address}', deploy: {update_config: {monitor: 15s}}}`,
  )
  user.write({ 'compose.yaml': `services: {${services.join()}}` })
  const said = await user.type('swarmctl up -q --resolve-image never')
  t.match(said, 'ports_other at its port 80: so far it listens only on port 81')
  t.match(said, 'ports_local at its port 80: so far it listens only on its loopback address')
  t.notMatch(said, 'not reach ports_right')
})

t.test(
  'a forced update names a tag that only the manager has rebuilt, and its advice ends that',
  OPTIONS,
  async (t) => {
    const user = new ComposeInstallation(t, 'rebuilt', host, host)
    user.write({ 'compose.yaml': 'services: {app: {image: app, pull_policy: never, deploy: {replicas: 0}}}' })
    await user.type(
      'docker tag busybox app; swarmctl image push app; swarmctl up --resolve-image never; docker tag hello:1 app',
    )
    const force = 'swarmctl service update -d --force rebuilt_app'
    await user.type(/`(swarmctl image push \S+)`/.exec(await user.type(force))?.[1] ?? 'false')
    t.equal(await user.type(force), 'rebuilt_app')
  },
)
