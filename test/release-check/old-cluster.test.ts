// Two Debian machines with the package of 0.8.0. `cluster upgrade` and this version's packages refuse them, and both ways lead on.

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { DebianLab } from '../../lab/debian-lab.ts'
import type { DebianMachine } from '../../lab/debian-machine.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must, type RunResult, run } from '../../lab/run.ts'
import { ARCHITECTURE } from '../e2e/support/package-machine.ts'
import { builtVersion } from '../support/built-version.ts'
import { LAST_RELEASE, releasedPrograms } from '../support/released-build.ts'
import { LIMIT_MS, type, until } from './shop-cluster.ts'

const LONG = { timeout: 2 * LIMIT_MS }
const LIMIT = { timeoutMs: LIMIT_MS }
const TWO_WAYS =
  /Nothing was changed\.\sThere are two ways:\n- .*--finish.*\n- Run "systemctl stop swarmd" on all nodes/
const REFUSED = { code: 1, stderr: TWO_WAYS }

t.setTimeout(6 * LIMIT_MS)
const folder = mkdtempSync(join(tmpdir(), 'old-cluster-'))
t.teardown(() => rmSync(folder, { recursive: true }))
const [lab, last] = await Promise.all([
  DebianLab.up({ name: process.env.SWARMCTL_E2E_NAME ?? 'e2eoldcluster', count: 2, images: 'base' }),
  releasedPrograms(LAST_RELEASE),
  must([join(projectRoot, 'test/release-check/released-packages.sh'), 'ce13072', join(folder, 'old')], LIMIT),
  must([join(projectRoot, 'scripts/package.sh'), '--into', join(folder, 'new'), ARCHITECTURE], LIMIT),
])
t.teardown(() => lab.down())
const [n1, n2] = lab.machines as [DebianMachine, DebianMachine]

const packageOf = (age: string, ending: string): string =>
  join(folder, age, readdirSync(join(folder, age)).find((name) => name.endsWith(ending)) ?? '')
const onAll = (lines: string): Promise<string[]> => Promise.all(lab.machines.map((machine) => type(machine, lines)))
const tryOn = (machine: DebianMachine, line: string): Promise<RunResult> =>
  run(machine.execArgv(['sh', '-c', line]), LIMIT)
const ctl = (line: string, program = ['swarmctl']): Promise<RunResult> =>
  lab.client([...program, '-H', 'ssh://root@n1/run/swarmd/swarmd.sock', ...line.split(' ')], LIMIT)
const containers = (): Promise<string[]> =>
  onAll('docker ps -q | xargs docker inspect -f "{{.Id}} {{.State.StartedAt}}"')
const daemons = (): Promise<string[]> =>
  onAll('dpkg -s swarmctl | grep -E "^(Status|Version):"; swarmd --version; systemctl show -p MainPID swarmd')

for (const machine of lab.machines) {
  await type(machine, 'cat >/old.deb', readFileSync(packageOf('old', '.deb')))
  await type(machine, 'cat >/new.deb; dpkg-deb --control /new.deb /control', readFileSync(packageOf('new', '.deb')))
}

/** Whether the package would be installed now. */
async function passes(machine: DebianMachine): Promise<boolean> {
  return (await tryOn(machine, '/control/preinst upgrade')).code === 0
}

async function beginWithOneNode(): Promise<void> {
  await onAll('apt-get install -qq /old.deb')
  await type(n1, 'swarmctl swarm init --dispatcher-heartbeat 2m')
}

async function addWorker(): Promise<readonly string[]> {
  await type(n2, `swarmctl swarm join --token ${await type(n1, 'swarmctl swarm join-token -q worker')} ${n1.address}`)
  await type(n1, 'swarmctl service create -q --no-resolve-image --name web --mode global -p 8080:8080 hello:1')
  return until('web runs on both nodes', containers)
}

async function isUpgraded(t: Test, before: readonly string[]): Promise<void> {
  const nodes = () => type(n1, 'swarmctl node ls --format "{{.Status}} {{.SwarmdVersion}}" | uniq')
  await until('both nodes are back', async () => (await nodes()) === `Ready ${builtVersion().version}`)
  for (const { address } of lab.machines) t.match(await lab.client(['curl', '-fsm5', `${address}:8080`]), { code: 0 })
  t.same(await containers(), before, 'no container has restarted')
}

t.test('a fresh machine, a node in no cluster and the only node pass, also with swarmd stopped', LONG, async (t) => {
  t.ok(await passes(n1))
  await beginWithOneNode()
  for (const verb of ['stop', 'start']) {
    await onAll(`systemctl ${verb} swarmd`)
    t.same([await passes(n1), await passes(n2)], [true, true], verb)
  }
})

t.test('the cluster is refused, and upgraded with swarmd stopped on all nodes', LONG, async (t) => {
  const before = await addWorker()
  const old = await daemons()
  const refusal = await ctl('cluster upgrade')
  t.comment(refusal.stderr)
  t.match(refusal, REFUSED)
  t.same(await onAll('ls /var/backups /var/cache | grep swarmctl || :'), ['', ''])
  for (const machine of [n1, n2])
    t.match(await tryOn(machine, 'apt-get install -qq /new.deb >&2'), { stderr: TWO_WAYS })
  await type(n2, 'mkdir /archive; tar -C /archive -xz --strip-components=1', readFileSync(packageOf('new', '.tar.gz')))
  t.match(await tryOn(n2, '/archive/install.sh'), REFUSED)
  const rpm = 'rpm --force-debian --nodeps'
  await type(
    n2,
    `cat >/old.rpm; apt-get install -qq rpm; ${rpm} --install --justdb /old.rpm`,
    readFileSync(packageOf('old', '.rpm')),
  )
  await type(n2, 'cat >/new.rpm', readFileSync(packageOf('new', '.rpm')))
  t.match(await tryOn(n2, `${rpm} --upgrade /new.rpm`), { stderr: TWO_WAYS })
  t.match(await type(n2, `rpm -qa; ${rpm} --erase --justdb swarmctl`), /^swarmctl-0\.8\.0\S+$/)
  t.same(await daemons(), old, 'the old version is installed, and has run all the time')

  for (const machine of [n1, n2]) await type(machine, 'systemctl stop swarmd')
  t.same([await passes(n1), await passes(n2)], [false, false], 'a stopped swarmd is not enough')
  await onAll('SWARMCTL_FORCE=1 apt-get install -qq /new.deb')
  t.same(await onAll('systemctl is-active swarmd || :'), ['inactive', 'inactive'])
  for (const machine of [n2, n1]) await type(machine, 'systemctl start swarmd')
  await isUpgraded(t, before)
  t.same([await passes(n1), await passes(n2)], [true, true], 'a reinstallation passes')
  t.match(await ctl(`cluster upgrade --package ${packageOf('old', '.deb')}`), { code: 1, stderr: /is newer than/ })
})

t.test('the way through 0.9.0 needs --finish, and a rollback ends there', LONG, async (t) => {
  await onAll('swarmctl swarm leave --force; apt-get purge -qq swarmctl')
  await beginWithOneNode()
  const before = await addWorker()
  t.match(await ctl('cluster upgrade', [process.execPath, last.client]), { code: 0 })
  const refusal = await ctl('cluster upgrade')
  t.match(refusal, REFUSED)
  t.match(refusal.stderr, 'the feature level is 16')
  t.match(await ctl('cluster upgrade --rollback'), { code: 1, stderr: /would return to a version before 0\.9\.0/ })
  t.match(await ctl('cluster upgrade --finish'), { code: 0 })
  const released = await onAll('swarmd --version')
  t.match(await ctl('cluster upgrade'), { code: 0 })
  await isUpgraded(t, before)
  t.match(await ctl('cluster upgrade --rollback'), { code: 0, stdout: /Rolled back 2 nodes/ })
  t.same([await onAll('swarmd --version'), await containers()], [released, before])
})
