// The release before users meets a cluster that has them. It knows no roles and would serve everybody as an admin, so it must not become or
// stay a manager, and must refuse the cluster's log, snapshots and backups as a whole.

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { readState } from '../../lab/state.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { releasedBuild } from '../support/released-build.ts'

const WAIT_MS = 120_000
const TOO_OLD = /supports feature level 5, the cluster is at \d+: upgrade swarmd on this node/
const UNKNOWN_FORMAT = /format 3.*: upgrade swarmd on this node/

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2ereleased'
const dir = defaultLabDir(name)
t.setTimeout(1_200_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({ name, dir, managers: 2, workers: 0 })
const [n1, n2] = lab.hosts as [LabHost, LabHost]
const current = readState(dir)?.hosts[0]?.swarmd ?? {}
const programs = await releasedBuild('57b85b2')
const released = { ...current, program: join(programs, 'swarmd.mjs') }
const [passphrase, backup] = [join(n1.paths.dir, 'passphrase'), join(n1.paths.dir, 'swarm.age')]
const stateOf = (host: LabHost): string => join(host.paths.swarmdData, 'swarm')
const runReleased = (host: LabHost) => host.exec(['timeout', '60', ...host.swarmdArgv(released)])
const users = (host: LabHost): Promise<string> => cluster.swarmctl(host, 'user', 'ls', '--quiet')

for (const host of lab.hosts) await host.restartSwarmd(released)
const cluster = await Cluster.form(lab)
writeFileSync(passphrase, 'secret')
await cluster.swarmctl(n1, 'secret', 'create', 'kept', passphrase)

t.test('after an upgrade, the cluster has its data and takes users', async (t) => {
  await n1.restartSwarmd(current)
  await cluster.waitFor('a leader', async () => (await n1.swarmctl(['node', 'ls'])).code === 0, WAIT_MS)
  const create = ['user', 'create', 'ci', '--role', 'deployer', '--stack', 'shop']
  t.match(await n1.swarmctl(create), { code: 1 }, 'not while one manager is old')
  await n2.restartSwarmd(current)
  await cluster.waitFor('the level has risen', async () => (await n1.swarmctl(create)).code === 0, WAIT_MS)
  t.match(await cluster.swarmctl(n2, 'secret', 'ls'), 'kept')
  t.equal((await users(n2)).trim(), 'ci')
})

t.test('a manager does not come back with the release', async (t) => {
  await n2.stopSwarmd()
  t.match(await runReleased(n2), { code: 1, stderr: UNKNOWN_FORMAT })
  await n2.startSwarmd(current)
  await cluster.waitFor('a leader', async () => (await n2.swarmctl(['node', 'ls'])).code === 0, WAIT_MS)
  t.equal((await users(n2)).trim(), 'ci', 'the attempt has damaged nothing')
})

t.test('a worker of the release works, and ends when it is promoted', async (t) => {
  await cluster.swarmctl(n1, 'node', 'demote', 'n2')
  await cluster.waitFor('n2 is a worker', async () => !(await cluster.swarmState(n2)).ControlAvailable, WAIT_MS)
  await n2.stopSwarmd()
  const worker = runReleased(n2)
  await cluster.waitFor('it is ready', async () => (await n2.swarmctl(['info'])).stdout.includes('active'), WAIT_MS)
  await cluster.swarmctl(n1, 'node', 'promote', 'n2')
  t.match(await worker, { code: 1, stderr: TOO_OLD })
  t.equal((await users(n1)).trim(), 'ci', 'the cluster keeps its quorum')
})

t.test('the release does not join as a manager', async (t) => {
  rmSync(stateOf(n2), { recursive: true })
  await n2.startSwarmd(released)
  const token = (await cluster.swarmctl(n1, 'swarm', 'join-token', '-q', 'manager')).trim()
  t.match(await n2.swarmctl(['swarm', 'join', '--token', token, `${n1.address}:2377`]), { code: 1, stderr: TOO_OLD })
})

t.test('its programs refuse a backup with users, and this build restores it and names them', async (t) => {
  await cluster.swarmctl(n1, 'swarm', 'backup', '--passphrase-file', passphrase, '-o', backup)
  const refusal = { code: 1, stderr: /the backup has format 3 .* knows format 2, so install a newer one/ }
  const inspect = ['swarm', 'backup', 'inspect', '--passphrase-file', passphrase, backup]
  t.match(await n2.exec([process.execPath, join(programs, 'swarmctl.mjs'), ...inspect]), refusal)
  const restore = ['swarm', 'init', '--from-backup', backup, '--passphrase-file', passphrase]
  await n1.stopSwarmd()
  t.match(await n2.swarmctl([...restore, '--advertise-addr', n2.address]), refusal)
  t.match(await cluster.swarmState(n2), { LocalNodeState: 'inactive' })
  await n2.restartSwarmd(current)
  t.match(await n2.swarmctl([...restore, '--advertise-addr', n2.address]), {
    code: 0,
    stderr: /ci: a deployer of the stack shop/,
  })
})

t.test('the release does not open the snapshot of a restored cluster', async (t) => {
  await n2.stopSwarmd()
  t.match(await runReleased(n2), { code: 1, stderr: /the snapshot has format 3, .* knows format 2/ })
  await n2.startSwarmd(current)
})
