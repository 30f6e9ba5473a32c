// The cluster's settings through swarmctl and the API: no command drops them by accident, and a stored one never blocks an unrelated command.

import t from 'tap'
import type { Labels } from '../../src/api/spec.ts'
import { newAgeKey } from '../../src/lib/crypto/age-file.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { swarmctl } from '../cli/compose-run.ts'
import { ask } from '../support/api-client.ts'
import { type serveApi, serveSwarm } from '../support/served-api.ts'

async function start(test: Parameters<typeof serveApi>[0], Labels: Labels) {
  const { folder, socket, cluster } = await serveSwarm(test)
  const stored = () => cluster.store.cluster()!
  cluster.apply([updateTo({ ...stored(), spec: { ...stored().spec, Labels } })])
  const run = (line: string) => swarmctl(line.split(' '), { HOME: folder, DOCKER_HOST: `unix://${socket}` })
  return { socket, cluster, stored, run }
}

const ACCEPTED = { stderr: '' }

t.test('a stored setting that this version cannot read blocks no other command', async (t) => {
  const strange = { 'io.swarmctl.future': 'on', 'io.swarmctl.rebalance': 'always', 'io.swarmctl.backup.every': '1h' }
  const { run, stored } = await start(t, strange)
  for (const line of ['swarm join-token --rotate worker', 'swarm update --task-history-limit 2 --label-add a=b'])
    t.has(await run(line), ACCEPTED, line)
  t.same(stored().spec.Labels, { ...strange, a: 'b' })
  t.match(await run('swarm update --label-add io.swarmctl.future=off'), { stderr: /there is no such setting/ })
  t.match(await run('swarm update --backup-every 2h'), { stderr: /is necessary as well/ })
  t.has(await run('swarm update --label-rm io.swarmctl.future'), ACCEPTED)
})

t.test('an update without labels keeps settings and accesses; empty labels remove them', async (t) => {
  const ours = { 'io.swarmctl.rebalance': 'on-join', 'io.swarmctl-access.alice': 'x' }
  const { socket, stored } = await start(t, { ...ours, site: 'a' })
  const update = (body: object) => ask(socket, 'POST', `/swarm/update?version=${stored().meta.version}`, { body })
  t.equal((await update({ Name: 'default' })).status, 200)
  t.same(stored().spec.Labels, ours)
  t.equal((await update({ Name: 'default', Labels: {} })).status, 200)
  t.same(stored().spec.Labels, {})
})

t.test('a forced cluster checks the given labels together with the stored ones', async (t) => {
  const { recipient } = await newAgeKey()
  const { run, cluster } = await start(t, { 'io.swarmctl.backup.to': '/b', 'io.swarmctl.backup.recipient': recipient })
  const subnet = await run('swarm init --force-new-cluster --label-add io.swarmctl.ingress-subnet=172.31.0.0/16')
  t.match(subnet, { stderr: /only swarm init accepts it/ })
  t.equal(cluster.inits.length, 1, 'refused before the manager stops')
  await run('swarm init --force-new-cluster --backup-every 1h')
  t.same(cluster.inits[1]?.given.Labels, { 'io.swarmctl.backup.every': '1h' })
})

t.test('the command that turns the clean-up on says that it deletes stopped containers', async (t) => {
  const { run } = await start(t, {})
  const set = (label: string) => run(`swarm update --label-add ${label}`)
  for (const label of ['io.swarmctl.clean-up=1h', 'io.swarmctl.clean-up.on-pressure=true'])
    t.match(await set(label), { stderr: /deletes stopped containers/ }, label)
  for (const label of ['site=a', 'io.swarmctl.clean-up=off']) t.has(await set(label), ACCEPTED, label)
})
