// `cluster upgrade` and `cluster reboot` on three Debian machines with systemd and sshd, which begin with the package of the last release,
// installed by hand. Requests arrive all the time.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { createInterface } from 'node:readline'
import t, { type Test } from 'tap'
import { DebianLab } from '../../lab/debian-lab.ts'
import type { DebianMachine } from '../../lab/debian-machine.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { type LoadCounts, steadyLoad } from '../../lab/steady-load.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { poll } from '../../src/lib/async/poll.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { builtVersion } from '../support/built-version.ts'
import { LAST_RELEASE, releasedBuild } from '../support/released-build.ts'

const LIMIT_MS = 900_000
const OLD = builtVersion(await releasedBuild(LAST_RELEASE)).version
/** The first lines of a swarmd say how to run it and which version it is. */
const HEAD_LINES = 2

t.setTimeout(4 * LIMIT_MS)
const folder = mkdtempSync(join(tmpdir(), 'rolling-'))
t.teardown(() => rmSync(folder, { recursive: true }))
const [lab] = await Promise.all([
  DebianLab.up({ name: process.env.SWARMCTL_E2E_NAME ?? 'e2erolling', images: 'base' }),
  must([join(projectRoot, 'test/release-check/released-packages.sh'), LAST_RELEASE, folder], { timeoutMs: LIMIT_MS }),
])
t.teardown(() => lab.down())
const [n1, n2, n3] = lab.machines as [DebianMachine, DebianMachine, DebianMachine]
const released = join(folder, readdirSync(folder).find((name) => name.endsWith('.deb')) ?? '')

const sh = async (machine: DebianMachine, script: string, input?: Uint8Array): Promise<string> =>
  (await must(machine.execArgv(['sh', '-ec', script]), input && { input })).trim()
const onAll = (script: string): Promise<string[]> => Promise.all(lab.machines.map((machine) => sh(machine, script)))
const line = (args: readonly string[]): string[] => ['swarmctl', '-H', 'ssh://root@n1/run/swarmd/swarmd.sock', ...args]
const ctl = async (...args: readonly string[]): Promise<string> => (await must(lab.clientArgv(line(args)))).trim()
const versions = (): Promise<string[]> => onAll('swarmd --version | awk "{ print \\$NF }"')
const containers = (): Promise<string[]> =>
  onAll('docker ps -q | xargs -r docker inspect -f "{{.Id}} {{.State.StartedAt}}" | sort')
const bootIds = (): Promise<string[]> => onAll('cat /proc/sys/kernel/random/boot_id')
const eventually = (look: () => Promise<boolean>): Promise<unknown> =>
  poll(new SystemClock(), { everyMs: 500, withinMs: LIMIT_MS }, look)

/** The cluster's feature level, as a backup tells it. */
async function featureLevel(): Promise<number> {
  const script = `cd "$(mktemp -d)"; echo level >key
    swarmctl swarm backup --passphrase-file key -o state; swarmctl swarm backup inspect --passphrase-file key state`
  return Number(/feature level (\d+)/.exec(await sh(n1, script))?.[1])
}

const install =
  'cat >/tmp/old.deb; apt-get install -qq /tmp/old.deb; rm /tmp/old.deb; echo "# mine" >>/etc/default/swarmd'
await Promise.all(lab.machines.map((machine) => sh(machine, install, readFileSync(released))))
await sh(n1, 'swarmctl swarm init --dispatcher-heartbeat 30s --autolock')
const unlockKey = Buffer.from(await sh(n1, 'swarmctl swarm unlock-key -q'))
const token = await sh(n1, 'swarmctl swarm join-token -q manager')
for (const machine of [n2, n3]) await sh(machine, `swarmctl swarm join --token ${token} ${n1.address}:2377`)
// Both replicas of web begin on n3. The volume of db is on n1, and its copy on n3. n2 gets the broken packages, and runs `only` until then.
await sh(
  n1,
  `swarmctl service create -q --no-resolve-image --name only --constraint node.hostname==n2 -p 8081:8080 hello:1
  for node in n1 n2; do swarmctl node update --availability pause $node; done
  swarmctl service create -q --no-resolve-image --name web --replicas 2 -p 8080:8080 hello:1
  swarmctl node update --availability active n1
  swarmctl service create -q --no-resolve-image --name db --mount src=data,dst=/data,volume-label=io.swarmctl.copies=1 hello:1
  echo kept >"$(docker volume inspect -f '{{.Mountpoint}}' data)/file"
  swarmctl volume copy data n3
  swarmctl node update --label-add io.swarmctl.ssh=deploy@n3 n3`,
)
let before = await containers()
let ports = [8080, 8081]

const load = steadyLoad(lab)
t.teardown(() => load.end())

/** Like a load balancer, the load avoids a machine that is announced to reboot. */
function loadWithout(name?: string): Promise<LoadCounts> {
  const machines = lab.machines.filter((machine) => machine.name !== name)
  return load.aimAt(machines.flatMap(({ address }) => ports.map((port) => `http://${address}:${port}/`)))
}
await loadWithout()

/** Runs `swarmctl cluster`, and kills it at the first line for which `kills` is true. The code is then null. */
async function cluster(
  t: Test,
  words: readonly string[],
  kills: (line: string) => boolean = () => false,
): Promise<{ readonly code: number | null; readonly output: string }> {
  const [file = '', ...rest] = lab.clientArgv(line(['cluster', ...words]))
  const child = spawn(file, rest, { stdio: ['ignore', 'pipe', 'pipe'] })
  const lines: string[] = []
  for (const pipe of [child.stdout, child.stderr]) {
    createInterface(pipe).on('line', (text) => {
      lines.push(text)
      t.comment(`${new Date().toISOString().slice(11, 23)} ${text}`)
      const [, name, what] = /^(n\d): (rebooting|done)/.exec(text) ?? []
      if (what) void loadWithout(what === 'done' ? undefined : name)
      if (kills(text)) child.kill('SIGKILL')
    })
  }
  const [code] = (await once(child, 'close')) as [number | null]
  return { code, output: lines.join('\n') }
}

/**
 * Kills the client at each kind of step once, and starts it again. It could not start while n1 is away, through which it talks.
 * @returns how often
 */
async function withKills(t: Test, words: readonly string[]): Promise<number> {
  const seen = new Set<string>()
  const isNewStep = (text: string): boolean => {
    const [step] = /^Backup|(?<=^n[23]: )(waiting: \w+ \w+|\w+$|rebooting|installing)/.exec(text) ?? []
    return step !== undefined && seen.size < seen.add(step).size
  }
  for (let kills = 0; ; kills++) {
    let isKilled = false
    const { code, output } = await cluster(t, words, (text) => (isKilled ||= isNewStep(text)))
    if (code === 0) return kills
    if (code !== null) throw new Error(output)
  }
}

/** Kills the client as soon as a host installs, and waits until that host has finished alone. */
async function leaveHostAlone(t: Test, words: readonly string[]): Promise<void> {
  const { code, output } = await cluster(t, words, (text) => text.includes('is being installed'))
  t.equal(code, null)
  const host = lab.machine(/(n\d): waiting: the package/.exec(output)?.[1] ?? '')
  const places = '/proc/[0-9]*/cmdline /proc/[0-9]*/environ /run/s* /tmp /var/log /var/backups'
  const search = `grep -rlsF -D skip -f - ${places} || :`
  t.equal(await sh(host, search, unlockKey), '', 'no file or command line has the unlock key')
  const left = 'systemctl list-units --quiet swarmctl-upgrade.service; find /run -maxdepth 1 -name "swarmctl-up*"'
  t.ok(await eventually(async () => (await sh(host, left)) === ''), 'the unit and its pipe are gone')
  t.equal(await sh(host, 'swarmctl info --format {{.Swarm.LocalNodeState}}'), 'active', 'the host has unlocked swarmd')
}

async function isUndisturbed(t: Test): Promise<void> {
  t.same(await containers(), before, 'no task has restarted')
  const { answered, lost } = await loadWithout()
  t.same(lost, [], `none of ${answered} requests is lost`)
}

t.test('a dry run and a wrong login change nothing', async (t) => {
  t.match(await cluster(t, ['upgrade', '--dry-run']), { code: 0, output: /n2: from 0\.\d.*\n.*n3: .*\n.*n1: / })
  t.match(await cluster(t, ['upgrade', '--ssh', 'n3=root@n2']), { code: 1, output: /this is another node/ })
  t.match(await cluster(t, ['upgrade', '--rollback']), { code: 1, output: /nothing to roll back/ })
  t.same(await onAll('ls /var/backups /var/cache | grep swarmctl || :'), ['', '', ''])
})

/** Packs the released package again, with another program as its swarmd. */
async function packageWith(name: string, program: string): Promise<string> {
  const [tree, file] = [join(folder, name), join(folder, `${name}.deb`)]
  await must(['dpkg-deb', '--raw-extract', released, tree])
  const swarmd = (await must(['find', tree, '-name', 'swarmd.mjs', '-type', 'f'])).trim()
  const head = readFileSync(swarmd, 'utf8').split('\n', HEAD_LINES)
  writeFileSync(swarmd, [...head, program, ''].join('\n'))
  await must(['dpkg-deb', '--root-owner-group', '-Znone', '--build', tree, file])
  return file
}

t.test('a node whose new swarmd does not start gets the old one back, also without the client', async (t) => {
  const failsLate = "console.error('starting\\n'.repeat(20) + 'a broken build'); process.exit(1)"
  const upgrade = ['upgrade', '--package', await packageWith('broken', failsLate)]
  await leaveHostAlone(t, upgrade)
  t.same(await versions(), [OLD, OLD, OLD])
  t.match(await cluster(t, upgrade), {
    code: 1,
    output: /at node n2: the new swarmd does not start:.*a broken build.*previous version again(?!.*by hand)/s,
  })
  await isUndisturbed(t)
})

t.test('a node whose new swarmd hangs gets the old one back before its tasks are replaced', async (t) => {
  const hangs = "if (process.argv.includes('-H')) { process.on('SIGTERM', () => {}); setInterval(() => {}, 1000) }"
  t.match(await cluster(t, ['upgrade', '--package', await packageWith('hanging', hangs)]), {
    code: 1,
    output: /at node n2: the new swarmd does not start within 30 s.*previous version again.*by hand/s,
  })
  await isUndisturbed(t)
  ports = [8080]
  await loadWithout()
  await ctl('service', 'rm', 'only')
  await eventually(async () => (await containers())[1] === '')
  before = before.with(1, '')
})

t.test('an upgrade unlocks the managers, and pins the feature level', async (t) => {
  await leaveHostAlone(t, ['upgrade'])
  t.match(await cluster(t, ['upgrade']), { code: 0, output: /Upgraded 3 nodes/ })
  const own = (await must(lab.clientArgv(['swarmctl', '--version']))).trim().split(' ').at(-1)
  t.same(await versions(), [own, own, own])
  t.ok((await featureLevel()) < OWN_FEATURE_LEVEL)
  t.match(await ctl('status'), /cluster upgrade --finish/)
  await isUndisturbed(t)
})

t.test('a rollback loses nothing, and the old version reads the backup', async (t) => {
  await sh(n1, 'echo later | swarmctl config create written-meanwhile -')
  t.match(await cluster(t, ['upgrade', '--rollback']), { code: 0, output: /Rolled back 3 nodes/ })
  const version = await must(['dpkg-deb', '--field', released, 'Version'])
  t.same(
    await onAll('dpkg -s swarmctl | grep -E "^(Status|Version):"'),
    Array(3).fill(`Status: install ok installed\nVersion: ${version.trim()}`),
  )
  t.match(await ctl('config', 'ls'), /written-meanwhile/)
  const keys = join(lab.dir, 'client/.docker/swarmctl/backup-keys')
  const inspect =
    'cat >/tmp/key; for file in /var/backups/swarmctl/*.age; do swarmctl swarm backup inspect -i /tmp/key $file; done'
  t.match(await sh(n3, inspect, readFileSync(join(keys, readdirSync(keys)[0] ?? ''))), /Whole: +yes.*Whole: +yes/s)
  await isUndisturbed(t)
})

t.test('an upgrade whose client is killed at each step finishes', async (t) => {
  const cache = join(n1.disk, 'var/cache/swarmctl')
  const built = join(cache, readdirSync(cache).find((name) => /^swarmctl_.*\.deb$/.test(name)) ?? '')
  t.ok((await withKills(t, ['upgrade', '--package', built])) >= 4)
  t.equal(new Set([...(await versions()), OLD]).size, 2)
  t.same(await onAll('tail -n 1 /etc/default/swarmd'), Array(3).fill('# mine'))
  t.match(await cluster(t, ['upgrade', '--package', released]), { code: 1, output: /is newer than/ })
  t.same(await onAll('ls /var/cache/swarmctl'), Array(3).fill(`install.log\n${basename(built)}`), 'one package stays')
  t.equal((await cluster(t, ['upgrade', '--finish'])).code, 0)
  t.ok(await eventually(async () => (await featureLevel()) === OWN_FEATURE_LEVEL))
  await isUndisturbed(t)
})

t.test(
  'a reboot of all nodes loses no request, although both replicas are on one, and the client is killed',
  async (t) => {
    t.match(await cluster(t, ['reboot', '--if-required', '--force']), { code: 0, output: 'No node needs a reboot.' })
    await sh(n3, 'touch /run/reboot-required')
    t.match(await cluster(t, ['reboot', '--if-required', '--dry-run']), {
      code: 0,
      output: /order:\n {2}n3; only this node runs web($|\n(?! ))/,
    })
    t.match(await cluster(t, ['reboot', '--dry-run']), { code: 0, output: /Warning: with autolock.*swarm unlock/ })
    const earlier = await bootIds()
    t.ok((await withKills(t, ['reboot', '--timeout', '10m'])) >= 4)
    t.equal(new Set([...earlier, ...(await bootIds())]).size, 6)
    t.same(
      await onAll('journalctl --list-boots --quiet | grep -c "^ *-\\?[0-9]"'),
      ['2', '2', '2'],
      'each has rebooted once',
    )
    t.equal(
      await ctl('node', 'ls', '--format', '{{.Status}} {{.Availability}}'),
      'Ready Active\nReady Pause\nReady Active',
    )
    t.same(
      (await containers()).map((ids) => ids.split('\n').filter(Boolean).length),
      [2, 0, 1],
    )
    const db = '$(docker ps -qf "name=^db[.]")'
    t.equal(await sh(n1, `docker cp ${db}:/data/file - | tar -xO`), 'kept', 'db runs with its data')
    const [volume] = JSON.parse(await sh(n1, 'swarmctl volume inspect data')) as VolumeJson[]
    t.match(volume, { Node: 'n1', Copies: [{ Node: 'n3' }] })
    const { answered, lost } = await loadWithout()
    t.same(lost, [], `none of ${answered} requests is lost`)
  },
)
