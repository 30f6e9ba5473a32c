// A port from Compose beside nodes of the last release: the plan says exactly where it will be open.

import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { readState } from '../../lab/state.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { ComposeInstallation, WITHOUT_COMPOSE } from '../e2e/support/compose-installation.ts'
import { bareLab } from '../e2e/support/fresh-cluster.ts'
import { LAST_RELEASE, releasedBuild } from '../support/released-build.ts'

const OPTIONS = { timeout: 600_000, skip: WITHOUT_COMPOSE }
const SERVER = 'image: busybox, pull_policy: never, init: true, command: httpd -f -h /etc'

t.setTimeout(1_800_000)
const lab = await bareLab(t)
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
const current = readState(lab.dir)?.hosts[0]?.swarmd ?? {}
const released = { ...current, program: join(await releasedBuild(LAST_RELEASE), 'swarmd.mjs') }
for (const host of lab.hosts) await host.restartSwarmd(released)
const cluster = await Cluster.form(lab, 'swarmd', (host) => (host === n1 ? 'manager' : 'worker'))
const user = new ComposeInstallation(t, 'shop', n2, n1)

function untilOpenOn(names: string): Promise<unknown> {
  const answers = async ({ name, address }: LabHost): Promise<readonly string[]> =>
    (await lab.client(['curl', '-sf', '-m2', `http://${address}:5432/passwd`])).code === 0 ? [name] : []
  const isSo = async (): Promise<boolean> => (await Promise.all(lab.hosts.map(answers))).flat().join() === names
  return cluster.waitFor(`the port is open on ${names}`, isSo, 120_000)
}

t.test('the port closes on each node as soon as the versions allow it', OPTIONS, async (t) => {
  user.write({
    'compose.yaml': `services: {db: {${SERVER}, ports: ["5432:80"], deploy: {update_config: {monitor: 1s}}}}`,
  })
  await user.type('docker compose up -d; docker compose stop')
  const up = (): Promise<string> => user.type('swarmctl up --resolve-image never')
  t.match(await up(), /below feature level 18 every node opens[\s\S]*and on every other node/)
  await n1.restartSwarmd(current)
  const plan = (): Promise<string> => user.type('swarmctl up --dry-run --resolve-image never').catch(() => '')
  await cluster.waitFor('n1 leads', plan, 120_000)
  t.notMatch(await up(), 'only on', 'a project that was moved earlier stays as it is')
  await untilOpenOn('n1,n2,n3')
  await user.type('swarmctl down')
  t.match(await up(), 'on n2, and also on n3 while they run swarmd 0.9.0')
  await untilOpenOn('n2,n3')
  await n2.restartSwarmd(current)
  await untilOpenOn('n2')
  await n3.restartSwarmd(current)
  await user.type('swarmctl down; docker compose down')
})
