// A project that 0.4.0 has deployed keeps its tasks and its data under this version's `up`.

import { join } from 'node:path'
import t from 'tap'
import { swarmctlLauncher } from '../../lab/lab-host.ts'
import { readState } from '../../lab/state.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { ComposeInstallation } from '../e2e/support/compose-installation.ts'
import { ownLab } from '../soak/support/own-lab.ts'
import { releasedBuild } from '../support/released-build.ts'

const lab = await ownLab(t, { workers: 2 })
const current = readState(lab.dir)?.hosts[0]?.swarmd ?? {}
const released = await releasedBuild(t, '6c5a123')
for (const host of lab.hosts) await host.restartSwarmd({ ...current, program: join(released, 'swarmd.mjs') })
const cluster = await Cluster.form(lab)
const manager = cluster.manager()
const user = new ComposeInstallation(t, 'shop', manager, manager)

const composeFile = (version: number): string => `services:
  db: {build: ., environment: {VERSION: ${version}}, volumes: [./db:/folder, named:/named], deploy: {update_config: {monitor: 1s}}}
  web: {image: busybox, pull_policy: never, deploy: {update_config: {monitor: 1s}}}
volumes: {named: }
`
const UP = 'swarmctl up --resolve-image never'
const READ = `swarmctl exec shop_db -- sh -c 'echo $VERSION $(cat /folder/rows /named/rows /of-image/rows)'`
const tasks = (): Promise<string> => user.type('swarmctl stack ps -q shop | sort')

t.test('the next up restarts nothing, and the next replacement adopts the volume of the image', async (t) => {
  t.setTimeout(900_000)
  user.write({ 'compose.yaml': composeFile(1), Dockerfile: 'FROM busybox\nVOLUME /of-image\n', 'db/rows': 'first\n' })
  user.program = join(released, 'swarmctl.mjs')
  // On a busy machine, a restart of swarmd can take so long that its node counts as down.
  await user.type(`swarmctl swarm update --dispatcher-heartbeat 2m; ${UP}`)
  await user.type(`swarmctl exec shop_db -- sh -c 'echo row | tee /folder/rows /named/rows /of-image/rows'`)
  const before = await tasks()

  user.program = swarmctlLauncher
  t.match(await user.type(UP), /is unchanged/, 'a new client with the old cluster')
  for (const host of lab.hosts) await host.restartSwarmd(current)
  const isUpgraded = async (): Promise<boolean> =>
    (await user.attempt('swarmctl compose run --no-deps --pull never web true')).code === 0
  await cluster.waitFor('the new feature level', isUpgraded, 180_000)
  const output = await user.type(UP)
  t.match(output, /shop_db keeps the data in \/of-image from its next update on/)
  t.notMatch(output, /lacks changes/)
  t.equal(await tasks(), before)

  user.write({ 'compose.yaml': composeFile(2) })
  await user.type(UP)
  t.equal(await user.type(READ), '2 row row row')
  user.program = join(released, 'swarmctl.mjs')
  user.write({ 'compose.yaml': composeFile(3) })
  await user.type(UP)
  user.program = swarmctlLauncher
  await user.type(UP)
  t.equal(await user.type(READ), '3 row row row', "the old client's up has deleted nothing")
})
