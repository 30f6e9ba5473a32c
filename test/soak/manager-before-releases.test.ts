// The version before releases meets a cluster that has them. As the leader it would not carry one out, so it must not become or stay a
// manager. Its own data opens whole.

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { readState } from '../../lab/state.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { ask } from '../support/api-client.ts'
import { releasedBuild } from '../support/released-build.ts'

const WAIT_MS = 120_000
const RELEASES = '/swarmd/stacks/shop/releases'
const STACK =
  'services:\n  web:\n    image: busybox\n    command: sleep 1000\n    secrets: [key]\nsecrets:\n  key:\n    file: passphrase\n'

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2elevel9'
const dir = defaultLabDir(name)
t.setTimeout(1_200_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({ name, dir, managers: 2, workers: 0 })
const [n1, n2] = lab.hosts as [LabHost, LabHost]
const current = readState(dir)?.hosts[0]?.swarmd ?? {}
const programs = await releasedBuild(t, 'f7471cdb')
const released = { ...current, program: join(programs, 'swarmd.mjs') }
const [passphrase, backup, file] = ['passphrase', 'swarm.age', 'shop.yml'].map((one) => join(n1.paths.dir, one)) as [
  string,
  string,
  string,
]
const history = (host: LabHost) => ask(host.paths.swarmdSocket, 'GET', RELEASES)
const tasks = (): Promise<string> => cluster.swarmctl(n1, 'stack', 'ps', '--quiet', 'shop')
const untilLed = (host: LabHost) =>
  cluster.waitFor('a leader', async () => (await host.swarmctl(['node', 'ls'])).code === 0, WAIT_MS)

for (const host of lab.hosts) await host.restartSwarmd(released)
const cluster = await Cluster.form(lab)
writeFileSync(passphrase, 'secret')
writeFileSync(file, STACK)
await cluster.swarmctl(n1, 'user', 'create', 'ci', '--role', 'deployer', '--stack', 'shop')
await cluster.swarmctl(n1, 'stack', 'deploy', '--resolve-image', 'never', '-c', file, 'shop')

t.test('a stack gets its first release when the last manager is upgraded, and keeps its task', async (t) => {
  const before = await tasks()
  await n1.restartSwarmd(current)
  await untilLed(n1)
  t.equal((await history(n1)).status, 501)
  await n2.restartSwarmd(current)
  await untilLed(n2)
  await cluster.waitFor('a release', async () => (await history(n2)).text.includes('"State":"live"'), WAIT_MS)
  t.match((await history(n1)).json, [{ Number: 1, Cause: 'found' }])
  t.equal(await tasks(), before)
  t.equal((await cluster.swarmctl(n2, 'user', 'ls', '--quiet')).trim(), 'ci')
})

t.test('a manager does not come back with the old version', async (t) => {
  await n2.stopSwarmd()
  t.match(await n2.exec(['timeout', '60', ...n2.swarmdArgv(released)]), {
    code: 1,
    stderr: /format 4.*: upgrade swarmd on this node/,
  })
  await n2.startSwarmd(current)
  await untilLed(n2)
  t.match((await history(n2)).json, [{ Number: 1 }], 'the attempt has damaged nothing')
})

t.test('the old version does not join as a manager', async (t) => {
  await cluster.swarmctl(n1, 'node', 'demote', 'n2')
  await cluster.waitFor('n2 is a worker', async () => !(await cluster.swarmState(n2)).ControlAvailable, WAIT_MS)
  await n2.stopSwarmd()
  rmSync(join(n2.paths.swarmdData, 'swarm'), { recursive: true })
  await n2.startSwarmd(released)
  const token = (await cluster.swarmctl(n1, 'swarm', 'join-token', '-q', 'manager')).trim()
  t.match(await n2.swarmctl(['swarm', 'join', '--token', token, `${n1.address}:2377`]), {
    code: 1,
    stderr: /supports feature level 9, the cluster is at \d+: upgrade swarmd on this node/,
  })
})

t.test('the old version refuses a backup with releases, and this build restores them', async (t) => {
  const before = (await ask(n1.paths.swarmdSocket, 'GET', `${RELEASES}/1?specs=1`)).json
  await cluster.swarmctl(n1, 'swarm', 'backup', '--passphrase-file', passphrase, '-o', backup)
  await n1.stopSwarmd()
  const restore = [
    'swarm',
    'init',
    '--from-backup',
    backup,
    '--passphrase-file',
    passphrase,
    '--advertise-addr',
    n2.address,
  ]
  t.match(await n2.swarmctl(restore), { code: 1, stderr: /the backup has format 4 .* knows format 3/ })
  await n2.restartSwarmd(current)
  t.match(await n2.swarmctl(restore), { code: 0 })
  t.match(before, { Services: [{ Name: 'shop_web', Secrets: ['shop_key'] }] })
  t.same((await ask(n2.paths.swarmdSocket, 'GET', `${RELEASES}/1?specs=1`)).json, before)
})
