// The programs of the arm64 package, with its Node.js and its LevelDB, as the only manager of a cluster whose worker is this machine's build.
// qemu-user emulates only these programs: the kernel, the engine, the containers, `ip` and `nft` are this machine's.
// Runs alone: an emulated program needs seconds to start, and swarmd-net gives its helpers thirty.

import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import t from 'tap'
import { withDaemonShare } from '../../lab/cgroups.ts'
import { startInHost } from '../../lab/host-process.ts'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import { type ProcessId, signal, waitGone } from '../../lab/processes.ts'
import { must } from '../../lab/run.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { addressesOf, fetchFrom, type Inside, insideOf } from '../e2e/support/inside.ts'
import { shell } from '../e2e/support/network-lab.ts'
import { ask } from '../e2e/support/outside.ts'
import { newestRaftFile } from '../e2e/support/raft-log.ts'
import { LAB_NAME } from '../e2e/support/shared-lab.ts'
import { waitFor } from '../e2e/support/wait-for.ts'

const WAIT_MS = 300_000
const LONG = { timeout: 1_200_000 }
const PORT = 8080
const SECRET = 'written on arm64'
/** The emulator is linked statically, so it needs nothing else of its release. */
const EMULATION = ['qemu-user', 'libc6-arm64-cross', 'libstdc++6-arm64-cross', 'libgcc-s1-arm64-cross']

t.setTimeout(3_600_000)
const tools = join(projectRoot, '.build/tools/qemu-arm64')
const unpack = ['bash', join(projectRoot, 'lab/unpack-release.sh'), 'trixie', tools, 'usr/bin/qemu-aarch64']
t.comment(await must([...unpack, ...EMULATION], { timeoutMs: LONG.timeout }))

const folder = mkdtempSync(join(tmpdir(), 'arm64-'))
const dir = defaultLabDir(LAB_NAME)
t.teardown(async () => {
  await Lab.down({ name: LAB_NAME, dir })
  rmSync(folder, { recursive: true, force: true })
})
// Not into dist/packages, from which other files install whatever they find.
await must([join(projectRoot, 'scripts/package.sh'), '--quick', '--into', folder, 'arm64'])
await must(['sh', '-c', 'dpkg-deb -x swarmctl_*_arm64.deb root'], { cwd: folder })
const bin = join(folder, 'root/usr/bin')
const libexec = join(folder, 'root/usr/libexec/swarmctl')

// The programs name their Node.js in their first line, and start each other with `process.execPath`. Both lead to a script that starts the
// emulator, because a handler in binfmt_misc would apply to the whole machine.
const NODE = '/usr/libexec/swarmctl/node'
const emulator = `'${tools}/usr/bin/qemu-aarch64' -L '${tools}/usr/aarch64-linux-gnu'`
mkdirSync(join(folder, 'layer/swarmctl'), { recursive: true })
writeFileSync(join(folder, 'exec-path.cjs'), `process.execPath = '${NODE}'\n`)
writeFileSync(
  join(folder, 'layer/swarmctl/node'),
  `#!/bin/sh\nexec ${emulator} '${libexec}/node' --require '${folder}/exec-path.cjs' "$@"\n`,
  { mode: 0o755 },
)

const lab = await Lab.up({ name: LAB_NAME, dir, managers: 1, workers: 1, swarmd: false })
const [arm, worker] = lab.hosts as [LabHost, LabHost]
const env = { ...arm.clientEnv('swarmd'), HOME: folder }

const mountEmulator = (): Promise<string> =>
  shell(arm, `mount -t overlay overlay -o 'ro,lowerdir=${folder}/layer:/usr/libexec' /usr/libexec`)

function startSwarmd(): Promise<ProcessId> {
  const [, , ...flags] = arm.swarmdArgv()
  return startInHost({
    title: 'the swarmd for arm64',
    initPid: arm.process('init')?.pid ?? 0,
    argv: [...withDaemonShare(lab.name, arm.name), join(bin, 'swarmd'), ...flags],
    env,
    logFile: arm.paths.swarmdLog,
    socketPath: arm.paths.swarmdSocket,
    readyMs: WAIT_MS,
    onExit: (how) => t.comment(`swarmd: ${how}`),
  })
}

async function swarmctl(line: string, input = ''): Promise<string> {
  return (await must(arm.execArgv([join(bin, 'swarmctl'), ...line.split(' ')]), { env, input })).trim()
}

/** The files of the package that each process with this name has mapped. */
async function loadedBy(name: string): Promise<readonly (readonly string[])[]> {
  const pids = (await shell(arm, `pgrep -x ${name}`)).trim().split('\n')
  const maps = await Promise.all(pids.map(async (pid) => (await arm.exec(['cat', `/proc/${pid}/maps`])).stdout))
  return maps
    .filter((text) => text !== '') // a helper that has ended meanwhile
    .map((text) => text.split(/\s+/).filter((word) => word.startsWith(libexec)))
    .map((paths) => [...new Set(paths.map((path) => basename(path)))].toSorted())
}

/** Waits until the task on each node reaches the other task and the service's name, and each node answers on the published port. */
async function serving(version: string): Promise<readonly Inside[]> {
  const reached = async (): Promise<readonly Inside[] | false> => {
    const tasks = (await insideOf(cluster, 'web')).toSorted((a, b) => a.host.plan.number - b.host.plan.number)
    if (tasks.length !== lab.hosts.length) return false
    for (const task of tasks) {
      const other = tasks.find((each) => each !== task) ?? task
      const overlayAddress = (await addressesOf(other)).find((address) => address.startsWith('10.0.'))
      if (!overlayAddress) return false
      const answers = [
        await fetchFrom(task, overlayAddress),
        await fetchFrom(task, 'web'),
        await ask(lab, task.host.address, PORT),
      ]
      if (answers.some((answer) => answer.version !== version)) return false
    }
    return tasks
  }
  return waitFor(`version ${version} answers on the overlay and on the published port`, reached, WAIT_MS)
}

const containersOf = (tasks: readonly Inside[]): readonly string[] => tasks.map(({ containerId }) => containerId)

await mountEmulator()
let [swarmd] = await Promise.all([startSwarmd(), worker.startSwarmd()])
await swarmctl(`swarm init --advertise-addr ${arm.address}`)
const cluster = await Cluster.form(lab)
// Emulated programs can be late on a busy machine, which must not cost a node its tasks.
await swarmctl('swarm update --dispatcher-heartbeat 2m')

t.test('a service runs on an encrypted overlay', LONG, async (t) => {
  await swarmctl('network create -d overlay --opt encrypted front')
  await swarmctl('secret create note -', SECRET)
  const flags = '--mode global --network front --secret note --no-resolve-image -l io.swarmctl.pull-policy=never'
  await swarmctl(`service create -q --name web -p ${PORT}:8080 ${flags} hello:1`)
  for (const task of await serving('1')) t.equal((await task.exec('cat', '/run/secrets/note')).stdout, SECRET)
})

t.test('swarmd starts no second swarmd-net beside one that is slow to start', async (t) => {
  const events = readFileSync(arm.paths.swarmdLog, 'utf8').match(/(?<="msg":"swarmd-net )(started|exited)(?=")/g)
  t.match(events?.join(' '), /^(started exited )*started$/)
})

t.test("the programs run on the package's Node.js and LevelDB", LONG, async (t) => {
  t.equal(await swarmctl('version --format {{.Client.Arch}}'), 'arm64')
  t.same(await loadedBy('swarmd'), [['classic-level-arm64.node', 'node']])
  const dataPlane = await loadedBy('swarmd-net')
  t.ok(dataPlane.length >= 2, 'a holder and a server')
  for (const files of dataPlane) t.same(files, ['node'])
  t.ok(statSync(newestRaftFile(arm, '.log')).size > 0)
})

for (const by of ['SIGTERM', 'SIGKILL'] as const) {
  t.test(`after ${by}, the manager has its last write and keeps the containers`, LONG, async (t) => {
    const before = containersOf(await serving('1'))
    const id = await swarmctl(`config create ${by} -`, by)
    signal(swarmd, by)
    t.ok(await waitGone([swarmd], WAIT_MS, { reaped: true }))
    t.match(await ask(lab, arm.address, PORT), { version: '1' }, 'traffic continues meanwhile')
    swarmd = await startSwarmd()
    await cluster.leader()
    t.equal(await swarmctl(`config inspect --format {{.ID}} ${by}`), id)
    t.same(containersOf(await serving('1')), before)
  })
}

t.test('after a power loss, the service returns and can be updated', LONG, async (t) => {
  await arm.powerOff()
  await arm.powerOn()
  await mountEmulator()
  // Before the engine, which asks its network driver at its start. systemd's socket units do the same.
  const net = `'${bin}/swarmd-net' start --state-dir='${arm.paths.swarmdData}/net' --run-dir=/run/swarmd/net`
  await shell(arm, `mkdir -p /run/swarmd/net; setsid ${net} </dev/null >/run/swarmd/net/swarmd-net.log 2>&1 &`)
  const listens = async () => (await arm.exec(['test', '-S', '/run/swarmd/net/control.sock'])).code === 0
  await waitFor('swarmd-net listens', listens, WAIT_MS)
  await arm.startEngine()
  swarmd = await startSwarmd()
  await serving('1')
  await swarmctl('service update -q --no-resolve-image --image hello:2 web')
  for (const task of await serving('2')) t.equal((await task.exec('cat', '/run/secrets/note')).stdout, SECRET)
  const isWell = async () => (await swarmctl('status')).includes('No problems')
  t.ok(await waitFor('status finds no problem', isWell, WAIT_MS))
})
