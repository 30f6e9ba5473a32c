// Three managers of version 0.2.0 are upgraded at once, and the accesses that they have exported work at every manager. Then a context of
// the upgraded cluster finds a manager when others are cut off, stopped or demoted.

import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import { type LabHost, swarmctlProgram } from '../../lab/lab-host.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import { contextTlsFolder } from '../../src/cli/docker/docker-config.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { releasedPrograms } from '../support/released-build.ts'
import { upgradeAtOnce } from './upgrade-at-once.ts'

const DEADLINE_MS = 120_000
const TLS = { args: ['--tlsverify', '--host=tcp://0.0.0.0:2376'], env: { DOCKER_CERT_PATH: '/nonexistent' } }

const name = 'e2eaccess'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
t.teardown(() => Lab.down({ name, dir }))
const folder = mkdtempSync(join(projectRoot, `.build/${name}-`))
t.teardown(() => rmSync(folder, { recursive: true }))
const older = await releasedPrograms('57b85b2')
const oldSwarmctl = [process.execPath, older.client]
const newSwarmctl = [process.execPath, swarmctlProgram]
const swarmd = { ...TLS, ...older }
const lab = await Lab.up({ name, dir, managers: 3, workers: 0, images: false, swarmd })
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
const cluster = await Cluster.form(lab)
const config = join(folder, 'laptop')

const laptop = (...argv: readonly string[]) =>
  lab.client(['env', '-u', 'DOCKER_HOST', `DOCKER_CONFIG=${config}`, ...argv])

/** Exports a context on `host`, and imports it into the laptop's docker CLI. */
async function handOut(program: readonly string[], host: LabHost, user: string): Promise<void> {
  const file = join(folder, `${user}.dockercontext`)
  const exported = await host.exec([
    ...program,
    '-H',
    `unix://${host.paths.swarmdSocket}`,
    'context',
    'export',
    user,
    file,
  ])
  if (exported.code !== 0) throw new Error(exported.stderr)
  await laptop('docker', 'context', 'import', user, file)
}

/** What each manager says to the user's certificate. */
function answers(user: string): Promise<readonly string[]> {
  const docker = ['env', `DOCKER_CERT_PATH=${contextTlsFolder(config, user)}`, 'docker', '--tlsverify']
  return Promise.all(
    lab.hosts.map(async ({ address }) => {
      const { code, stderr } = await laptop(...docker, '-H', `tcp://${address}:2376`, 'node', 'ls')
      return code === 0 ? 'served' : (/was revoked/.exec(stderr)?.[0] ?? stderr)
    }),
  )
}

const SERVED = ['served', 'served', 'served']
const REVOKED = ['was revoked', 'was revoked', 'was revoked']
const allReachable = () =>
  cluster.waitFor(
    'all managers are reachable',
    async () =>
      /^(?:(?:Leader|Reachable)\n){3}$/.test(await cluster.swarmctl(n3, 'node', 'ls', '--format={{.ManagerStatus}}')),
    DEADLINE_MS,
  )

for (const user of ['alice', 'gone', 'revoked']) await handOut(oldSwarmctl, n1, user)
await cluster.swarmctl(n1, 'context', 'revoke', 'revoked')
const oldLabels = (await cluster.api<{ Spec: { Labels: object } }>(n1, 'GET', '/swarm')).Spec.Labels

t.test('the accesses become admins, and an old spec revives nobody', async (t) => {
  t.setTimeout(900_000)
  await upgradeAtOnce(cluster, TLS)
  const swarm = () => cluster.api<{ Version: { Index: number }; Spec: { Labels?: object } }>(n2, 'GET', '/swarm')
  await cluster.waitFor(
    'the labels are gone',
    async () => !/swarmctl-access/.test(JSON.stringify(await swarm())),
    DEADLINE_MS,
  )
  await allReachable()
  t.equal(await cluster.swarmctl(n1, 'user', 'ls', '--format={{.Name}} {{.Role}}'), 'alice admin\ngone admin\n')
  t.same(await answers('alice'), SERVED)
  t.same(await answers('revoked'), REVOKED)
  t.match(await laptop(...newSwarmctl, '--context=alice', 'context', 'revoke', 'gone'), { code: 0 })
  await cluster.swarmctl(n1, 'user', 'update', '--role=viewer', '--all-stacks', 'alice')
  const { Version, Spec } = await swarm()
  await cluster.api(n2, 'POST', `/swarm/update?version=${Version.Index}`, { ...Spec, Labels: oldLabels })
  t.same(await answers('gone'), REVOKED)
  t.match(await laptop(...newSwarmctl, '--context=alice', 'user', 'whoami', '--format={{.Role}}'), {
    stdout: 'viewer\n',
  })
})

t.test('a context that the docker CLI has imported leads swarmctl to the next manager', async (t) => {
  t.setTimeout(900_000)
  await n1.swarmctl(['user', 'create', '--role=admin', 'bob'])
  await handOut(newSwarmctl, n1, 'bob')
  const asked = async (when: string): Promise<string> => {
    const startMs = performance.now()
    const { stdout, stderr } = await laptop(
      ...newSwarmctl,
      '--context=bob',
      'node',
      'inspect',
      'self',
      '--format={{.Description.Hostname}}',
    )
    t.comment(`${when}: ${Math.round(performance.now() - startMs)} ms`)
    return stdout.trim() || stderr
  }
  t.match(await laptop('docker', '--context=bob', 'node', 'inspect', 'self', '--format={{.Description.Hostname}}'), {
    stdout: 'n1\n',
  })
  t.match(await asked('all managers run'), /^n\d$/)
  await lab.cut('n1')
  await cluster.waitFor('n1 does not lead', async () => (await cluster.leader(n2)) !== n1, DEADLINE_MS, n2)
  t.match(await asked('the packets to the first vanish'), /^n[23]$/)
  t.match(await laptop(...newSwarmctl, '--context=bob', 'user', 'create', '--role=viewer', 'eve'), { code: 0 })
  await lab.heal()
  await allReachable()
  for (const other of ['n2', 'n3']) await lab.cut('n1', other)
  await cluster.waitFor('n1 has no leader', async () => (await n1.swarmctl(['node', 'ls'])).code !== 0, DEADLINE_MS, n2)
  t.match(await asked('the first reaches no other manager'), /^n[23]$/)
  await lab.heal()
  await allReachable()
  await cluster.swarmctl(n2, 'node', 'demote', 'n1')
  await cluster.waitFor('n1 is a worker', async () => !(await cluster.swarmState(n1)).ControlAvailable, DEADLINE_MS, n2)
  t.match(await asked('the first is a worker'), /^n[23]$/)
  for (const host of [n2, n3]) await host.stopSwarmd()
  t.match(await asked('none is left'), /^Cannot connect to any manager of the context:(?:\n {2}tcp:.*){3}\n$/)
})
