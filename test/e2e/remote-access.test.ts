// From another machine: swarmctl and the docker CLI through a real sshd, and over TLS with a context that was handed out.

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { type LabHost, swarmctlLauncher } from '../../lab/lab-host.ts'
import { projectRoot } from '../../lab/layout.ts'
import type { RunResult } from '../../lab/run.ts'
import type { SwarmdOptions } from '../../lab/state.ts'
import { quickOrFull, quickTest, soakTest } from '../support/soak.ts'
import { freshCluster } from './support/fresh-cluster.ts'
import { startSshServer } from './support/ssh-server.ts'
import { waitFor } from './support/wait-for.ts'

const DEADLINE_MS = 60_000
const INPUT_BYTES = 3 * 1024 * 1024
const CONTAINER = 'remote-cat'

const cluster = await freshCluster(t, { outside: quickOrFull(['n2', 'n3'], []) })
const [near, other, laptop] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const folder = mkdtempSync(join(projectRoot, '.build/remote-'))
t.teardown(() => rmSync(folder, { recursive: true }))

/** On the laptop, whose docker settings are its own. */
function at(argv: readonly string[], environment: Readonly<Record<string, string>> = {}): readonly string[] {
  const variables = Object.entries({ DOCKER_CONFIG: join(folder, 'docker'), ...environment })
  return ['env', ...variables.map(([name, value]) => `${name}=${value}`), ...argv]
}
const far = (argv: readonly string[], input: string | Uint8Array = ''): Promise<RunResult> =>
  laptop.exec(at(argv), { input, timeoutMs: DEADLINE_MS })
const swarmctl = (...args: readonly string[]) => [process.execPath, swarmctlLauncher, ...args]

const socket = near.paths.swarmdSocket
const started = await near.docker(['run', '-d', '--name', CONTAINER, 'busybox'])
if (started.code !== 0) throw new Error(started.stderr)
t.teardown(async () => void (await near.docker(['rm', '-f', CONTAINER])))
const ssh = await startSshServer({
  server: near,
  client: laptop,
  folder,
  environment: { DOCKER_HOST: `unix://${socket}` },
})
t.teardown(() => ssh.stop())
const url = `ssh://root@${near.address}:${ssh.port}`
await waitFor(
  'sshd answers',
  async () => (await far(['ssh', '-p', `${ssh.port}`, near.address, 'true'])).code === 0,
  DEADLINE_MS,
  socket,
)

quickTest('both clients reach swarmd over ssh, each command with one login', async (t) => {
  const before = ssh.logins()
  const ours = await far(swarmctl('-H', url, 'node', 'ls', '--format', '{{.Hostname}}'))
  t.equal(ours.stdout, `${near.name}\n`, ours.stderr)
  t.equal(ssh.logins() - before, 1, 'the requests of a command share a connection')
  const dockers = await far(['docker', '-H', `${url}${socket}`, 'node', 'ls', '--format', '{{.Hostname}}'])
  t.equal(dockers.stdout, `${near.name}\n`, dockers.stderr)
})

soakTest('streams go both ways over ssh, and each side ends its half alone', async (t) => {
  const input = randomBytes(INPUT_BYTES).toString('base64')
  const clients = {
    docker: ['docker', '-H', url, 'exec', '-i', CONTAINER, 'cat'],
    swarmctl: swarmctl('-H', url, 'exec', '-i', CONTAINER, 'cat'),
  }
  for (const [name, argv] of Object.entries(clients)) {
    const { code, stdout, stderr } = await far(argv, input)
    t.ok(code === 0 && stdout === input, `${name}: ${code}, ${stdout.length} characters ${stderr}`)
  }
  const terminal = [
    'python3',
    join(projectRoot, 'test/e2e/support/terminal.py'),
    JSON.stringify([
      { size: [30, 91] },
      { type: 'stty size\n', until: '30 91', again: true },
      { type: 'exit 7\n', until: 'exit' },
    ]),
    ...swarmctl('-H', url, 'exec', '-it', CONTAINER, 'sh'),
  ]
  t.match(await far(terminal), { code: 0, stdout: /"code": 7/ })
})

quickTest('cluster create checks its hosts over ssh, and reports all findings at once', async (t) => {
  const host = `${near.address}:${ssh.port}`
  const logins = [`root@${host}`, host, `stranger@${host}`]
  const { code, stderr } = await far(swarmctl('cluster', 'create', '--dry-run', 'new', ...logins))
  t.equal(code, 1)
  t.match(stderr, /^stranger@\S+ ssh cannot log in:\n.*Permission denied/m)
  t.match(stderr, `root@${host} and ${host} are one host`)
  t.match(stderr, /^No host was changed/m)
})

quickTest('what ssh says of a refusal reaches the user', async (t) => {
  const refused = await far(swarmctl('-H', url.replace('root', 'nobody'), 'node', 'ls'))
  t.equal(refused.code, 1)
  t.match(refused.stderr, /error during connect/)
  const closed = await far(swarmctl('-H', `ssh://root@${near.address}:1`, 'node', 'ls'))
  t.match(closed.stderr, /has exited with exit status 255, .*Connection refused/)
})

soakTest(
  'a context that was handed out works at every manager until it is revoked, open connections too',
  async (t) => {
    const tls = { args: ['--tlsverify', '--host=tcp://0.0.0.0:2376'], env: { DOCKER_CERT_PATH: '/nonexistent' } }
    // one after the other: two of three are a majority
    const restart = async (options: SwarmdOptions) => {
      for (const host of [near, other]) await host.restartSwarmd(options)
    }
    await restart(tls)
    t.teardown(() => restart({}))
    const file = join(folder, 'alice.dockercontext')
    const exported = await near.swarmctl(['context', 'export', 'alice', file])
    t.equal(exported.code, 0, exported.stderr)
    await far(['docker', 'context', 'import', 'prod', file])
    const listed = await far(['docker', '--context', 'prod', 'node', 'ls', '-q'])
    t.equal(listed.stdout.trim().split('\n').length, cluster.lab.hosts.length, listed.stderr)
    t.match(await far(swarmctl('--context', 'prod', 'node', 'ls', '-q')), { code: 0 })
    const input = randomBytes(INPUT_BYTES).toString('base64')
    const echoed = await far(['docker', '--context', 'prod', 'exec', '-i', CONTAINER, 'cat'], input)
    t.ok(echoed.code === 0 && echoed.stdout === input, `${echoed.stdout.length} characters ${echoed.stderr}`)

    // the same certificate at the other manager, on a connection that goes on
    const [folderOfTls = ''] = (
      await far(['find', join(folder, 'docker/contexts/tls'), '-name', 'docker'])
    ).stdout.split('\n')
    const elsewhere = ['docker', '-H', `tcp://${other.address}:2376`, '--tlsverify']
    const [program = '', ...args] = laptop.execArgv(at([...elsewhere, 'events'], { DOCKER_CERT_PATH: folderOfTls }))
    const events = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    let shown = ''
    for (const stream of [events.stdout, events.stderr])
      stream.on('data', (chunk: Buffer) => (shown += chunk.toString()))
    const ended = new Promise<void>((resolve) => events.once('close', () => resolve()))
    await waitFor(
      'an event comes through the other manager',
      async () => {
        await other.docker(['volume', 'create', 'remote-event'])
        await other.docker(['volume', 'rm', 'remote-event'])
        return shown.includes('remote-event')
      },
      DEADLINE_MS,
      socket,
    )
    t.match(await near.swarmctl(['context', 'revoke', 'alice']), { code: 0, stdout: 'alice\n', stderr: '' })
    await ended
    const refused = await laptop.exec(at([...elsewhere, 'node', 'ls'], { DOCKER_CERT_PATH: folderOfTls }))
    t.match(refused, { code: 1, stderr: /the access of "alice" was revoked/ })
  },
)

soakTest('an engine that enters a swarm of its own is named, and swarmd starts beside it', async (t) => {
  const address = ['--advertise-addr', laptop.address, '--listen-addr', `${laptop.address}:3377`]
  const begun = await laptop.docker(['swarm', 'init', ...address, '--data-path-port', '7789'])
  t.equal(begun.code, 0, begun.stderr)
  t.teardown(async () => {
    await laptop.docker(['swarm', 'leave', '--force'])
    await laptop.docker(['network', 'rm', 'docker_gwbridge'])
  })
  const isNamed = async () => (await near.swarmctl(['status'])).stdout.includes('with a Swarm of its own')
  await waitFor('status says so', isNamed, DEADLINE_MS)
  await laptop.stopSwarmd()
  await laptop.startSwarmd()
  t.match((await laptop.swarmctl(['info'])).stderr, /WARNING: The Docker Engine at .* is part of a swarm of its own/)
})
