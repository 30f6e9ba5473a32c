// The cluster's settings through swarmctl and the API: no command drops them by accident, a new one waits for the oldest manager, and a
// stored one never blocks an unrelated command.

import t from 'tap'
import { settingsIn } from '../../src/api/settings/table.ts'
import type { Labels } from '../../src/api/spec.ts'
import { newAgeKey } from '../../src/lib/crypto/age-file.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { swarmctl } from '../cli/compose-run.ts'
import { ask } from '../support/api-client.ts'
import { type serveApi, serveSwarm } from '../support/served-api.ts'

async function start(test: Parameters<typeof serveApi>[0], Labels: Labels, featureLevel = OWN_FEATURE_LEVEL) {
  const { folder, socket, cluster } = await serveSwarm(test)
  const stored = () => cluster.store.cluster()!
  const setLevel = (level: number, labels = stored().spec.Labels ?? {}): void => {
    const object = { ...stored(), featureLevel: level, spec: { ...stored().spec, Labels: labels } }
    cluster.apply([{ kind: 'update', object, expectedVersion: object.meta.version }])
  }
  setLevel(featureLevel, Labels)
  const run = (line: string) => swarmctl(line.split(' '), { HOME: folder, DOCKER_HOST: `unix://${socket}` })
  return { socket, cluster, stored, setLevel, run }
}

const ACCEPTED = { stderr: '' }
const needs = (level: number) => ({ stderr: new RegExp(`needs feature level ${level} and the cluster is at`) })

t.test('a setting is refused until every manager knows it', async (t) => {
  const { run, setLevel } = await start(t, {}, 4)
  const lines = [
    'swarm update --backup-to /backups',
    'swarm update --label-add io.swarmctl.volumes=stay',
    'swarm update --label-add io.swarmctl.http=off',
    'swarm update --label-add io.swarmctl.clean-up=.5h',
    'service create -d --no-resolve-image --name a --label io.swarmctl.volumes=stay busybox',
    'service create -d --no-resolve-image --name b --mount src=v,dst=/v,volume-label=io.swarmctl.copies=1 busybox',
  ]
  for (const line of lines) t.match(await run(line), needs(5), line)
  t.has(await run('swarm update --label-add io.swarmctl.clean-up=1.5h --label-add site=a'), { exitCode: 0 })
  setLevel(5)
  for (const line of lines) t.has(await run(line), line.includes('clean-up') ? { exitCode: 0 } : ACCEPTED, line)
  setLevel(4)
  for (const line of [
    'swarm join-token --rotate worker',
    'service scale -d b=0',
    'swarm update --label-rm io.swarmctl.http',
  ])
    t.has(await run(line), ACCEPTED, `stored settings do not block ${line}`)
})

t.test('each level has only the settings that its released managers know', (t) => {
  const upTo = (level: number): string =>
    settingsIn('cluster')
      .filter((setting) => setting.level <= level)
      .map(({ label }) => label.replace('io.swarmctl.', ''))
      .join(' ')
  t.equal(
    upTo(4),
    'rebalance rebalance.after rebalance.at-once task-docker-socket host-access clean-up clean-up.on-pressure ingress-subnet',
  )
  t.equal(upTo(5).split(' ').length, 23)
  t.end()
})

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
