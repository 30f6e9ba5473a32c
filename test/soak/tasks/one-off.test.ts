// `swarmctl run` and `swarmctl port-forward` on three managers: over the socket, ssh and TLS, with lost clients and a killed leader.

import { type ChildProcess, spawn } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { buffer, text } from 'node:stream/consumers'
import t from 'tap'
import { type LabHost, swarmctlProgram } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { type RunResult, run } from '../../../lab/run.ts'
import { freshCluster } from '../../e2e/support/fresh-cluster.ts'
import { startSshServer } from '../../e2e/support/ssh-server.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'

const DEADLINE_MS = 120_000
const BYTES = randomBytes(8 * 1024 * 1024)
const SWARMCTL = [process.execPath, swarmctlProgram]
/** Greets first, and answers with the input when that has ended. It listens only on the container's loopback address. */
const ECHO = `require('net').createServer({ allowHalfOpen: true }, (socket) => {
  const all = []
  socket.write(require('os').hostname() + ' ')
  socket.on('error', () => {}).on('data', (chunk) => all.push(chunk)).on('end', () => socket.end(Buffer.concat(all)))
}).listen(7000, '127.0.0.1')`

/** Writes until every buffer on the way to the reader is full, and exits with the number of bytes on its standard error. */
const FLOOD = `let [bytes, refusals] = [0, 0]
const write = () => {
  try { for (;;) [bytes, refusals] = [bytes + fs.writeSync(process.stdout.fd, Buffer.alloc(65536)), 0] } catch {}
  if (++refusals < 100) setTimeout(write, 10)
  else console.error(String(bytes))
}
write()`

const cluster = await freshCluster(t)
await cluster.lab.loadImages('voting-app')
const [near, other, laptop] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const folder = mkdtempSync(join(projectRoot, '.build/one-off-'))
const children: ChildProcess[] = []
t.teardown(async () => {
  for (const child of children) child.kill('SIGKILL')
  await cluster.reset('shop')
  await other.docker(['volume', 'rm', '--force', 'shop_data'])
  rmSync(folder, { recursive: true })
})

await near.restartSwarmd({
  args: ['--tlsverify', '--host=tcp://0.0.0.0:2376'],
  env: { DOCKER_CERT_PATH: '/nonexistent' },
})
t.teardown(() => near.restartSwarmd({}))
const common = { pull_policy: 'never', stop_grace_period: '1s' }
const deploy = { update_config: { monitor: '1ms' } }
const onOther = { ...deploy, placement: { constraints: [`node.hostname==${other.name}`] } }
const stack = {
  services: {
    web: {
      ...common,
      image: 'hello:1',
      command: ['node', '-e', ECHO],
      environment: { COLOUR: 'red' },
      secrets: ['key'],
      configs: ['conf'],
      deploy: onOther,
    },
    db: { ...common, image: 'postgres:15-alpine', environment: { POSTGRES_HOST_AUTH_METHOD: 'trust' }, deploy },
    files: {
      ...common,
      image: 'busybox',
      command: ['sh', '-c', 'echo mine >/data/row; exec sleep 3600'],
      volumes: ['data:/data'],
      deploy: onOther,
    },
  },
  volumes: { data: { labels: { 'io.swarmctl.writers': '1' } } },
  secrets: { key: { file: './content' } },
  configs: { conf: { file: './content' } },
}
writeFileSync(join(folder, 'content'), 'text\n')
writeFileSync(join(folder, 'stack.yml'), JSON.stringify(stack))
await cluster.swarmctl(
  near,
  'stack',
  'deploy',
  '--detach=false',
  '--resolve-image=never',
  '-c',
  join(folder, 'stack.yml'),
  'shop',
)

const onLaptop = (...argv: readonly string[]): string[] => ['env', `DOCKER_CONFIG=${join(folder, 'docker')}`, ...argv]
await cluster.api(near, 'POST', '/swarmd/users/create', { Name: 'ann', Role: 'deployer', Stacks: ['shop'] })
await cluster.api(near, 'POST', '/swarmd/users/create', { Name: 'otto', Role: 'operator', Stacks: ['shop'] })
await cluster.swarmctl(near, 'context', 'export', 'ann', join(folder, 'ann'))
await laptop.exec(onLaptop('docker', 'context', 'import', 'ann', join(folder, 'ann')))

const sh = (service: string, script: string): Promise<RunResult> =>
  near.swarmctl(['run', service, '--', 'sh', '-c', script])
const digest = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex')

interface Started {
  readonly child: ChildProcess
  readonly firstLine: string
  readonly output: () => string
  readonly code: Promise<unknown>
}

/** Starts a client, and waits for the first line of its output. */
async function started([program = '', ...args]: readonly string[], host: LabHost = near): Promise<Started> {
  const child = spawn(program, args, { env: host.clientEnv('swarmd') })
  children.push(child)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()))
  const code = once(child, 'close').then(([exitCode]) => exitCode as unknown)
  const firstLine = await waitFor('the first line', async () => /^.*\n/.exec(output)?.[0], DEADLINE_MS)
  return { child, firstLine, output: () => output, code }
}

function nothingLeft(): Promise<boolean> {
  const isClean = async (): Promise<boolean> => {
    const lists = cluster.lab.hosts.map((host) =>
      host.docker(['ps', '-aq', '--filter', 'name=-run-'], { to: 'engine' }),
    )
    const names = await cluster.swarmctl(near, 'service', 'ls', '--format', '{{.Name}}')
    return !names.includes('-run-') && (await Promise.all(lists)).every(({ stdout }) => stdout === '')
  }
  return waitFor('no one-off command is left', isClean, DEADLINE_MS)
}

t.test('a command has what its service has, gets no traffic, and returns its exit code', async (t) => {
  const script = `echo $COLOUR; cat /run/secrets/key /conf; echo problem >&2
    node -e 'require("dns").resolve4("tasks.web", (_, all) => console.log(all.length, all.includes(process.argv[1])))' $(hostname -i)
    exit 3`
  t.same(await sh('shop_web', script), { code: 3, stdout: 'red\ntext\ntext\n1 false\n', stderr: 'problem\n' })
  t.match(await near.swarmctl(['run', '--entrypoint', '', 'shop_web', 'absent']), { code: 127, stderr: /not found/ })
  t.match(await near.swarmctl(['run', 'shop_none', 'true']), { code: 125, stderr: /service shop_none not found/ })
  t.notMatch(await cluster.swarmctl(near, 'stack', 'history', 'shop'), /^\s*2\s/m, 'it makes no release')
  t.ok(await nothingLeft())
})

t.test('piped input and output are complete, and a terminal has its size', async (t) => {
  const child = spawn(process.execPath, [swarmctlProgram, 'run', '-i', 'shop_web', 'cat'], {
    env: near.clientEnv('swarmd'),
  })
  child.stdin.end(BYTES)
  t.equal(digest(await buffer(child.stdout)), digest(BYTES))
  const piped = await run(['sh', '-c', 'yes | "$@"', 'sh', ...SWARMCTL, 'run', '-i', 'shop_web', 'head', '-n1'], {
    env: near.clientEnv('swarmd'),
  })
  t.same(piped, { code: 0, stdout: 'y\n', stderr: '' }, 'unread input does no harm')
  const slow = spawn(process.execPath, [swarmctlProgram, 'run', 'shop_web', 'node', '-e', FLOOD], {
    env: near.clientEnv('swarmd'),
  })
  slow.stdout.pause()
  const hasExited = async (): Promise<boolean> =>
    (await cluster.swarmctl(near, 'service', 'ls')).includes('1/1 completed')
  await waitFor('the command has exited', hasExited, DEADLINE_MS)
  const [output, written] = await Promise.all([buffer(slow.stdout), text(slow.stderr)])
  t.equal(`${output.length}\n`, written, 'a reader that begins after the exit gets all')
  t.ok(output.length > 2 * 1024 * 1024, `${output.length} bytes have filled the buffers`)
  const steps = [
    { size: [31, 97] },
    { type: 'stty size\n', again: true, until: '31 97' },
    { size: [40, 121] },
    { type: 'stty size\n', again: true, until: '40 121' },
    { type: 'exit 7\n', until: 'exit 7' },
  ]
  const terminal = ['python3', join(projectRoot, 'test/e2e/support/terminal.py'), JSON.stringify(steps)]
  const shell = [...SWARMCTL, 'run', '-it', 'shop_web', 'sh']
  const { stdout } = await run([...terminal, ...shell], { env: near.clientEnv('swarmd') })
  t.match(JSON.parse(stdout), { code: 7, restored: true })
})

t.test("a volume's single writer is respected, and a stopped service lends its data", async (t) => {
  t.match(await sh('shop_files', 'cat /data/row'), { code: 125, stderr: /one writer.*service scale shop_files=0/ })
  await cluster.swarmctl(
    near,
    'service',
    'update',
    '--quiet',
    '--replicas=0',
    `--constraint-rm=node.hostname==${other.name}`,
    'shop_files',
  )
  const script = 'trap "echo bye; exit" TERM; cat /data/row; sleep 600 & wait'
  const first = await started([...SWARMCTL, 'run', 'shop_files', 'sh', '-c', script])
  await waitFor('it reads the data', async () => first.output().includes('mine'), DEADLINE_MS)
  t.match(await sh('shop_files', 'true'), { code: 125, stderr: /which is shop_files-run-\w+: wait until/ })
  first.child.kill('SIGINT')
  t.equal(await first.code, 130)
  t.match(first.output(), /bye\n$/)
  t.ok(await nothingLeft())
})

t.test('a forwarded port reaches loopback, passes a half-close, and outlives resets and its task', async (t) => {
  const forward = await started([...SWARMCTL, 'port-forward', 'shop_web', '0:7000'])
  const port = Number(/127\.0\.0\.1:(\d+)/.exec(forward.firstLine)?.[1])
  const open = (): Socket => connect({ host: '127.0.0.1', port, allowHalfOpen: true })
  const reset = open()
  const [greeting] = (await once(reset, 'data')) as [Buffer]
  reset.resetAndDestroy()
  t.equal(digest(await buffer(open().end(BYTES))), digest(Buffer.concat([greeting, BYTES])))
  await cluster.swarmctl(near, 'service', 'update', '--quiet', '--force', 'shop_web')
  const answer = await waitFor('the new task answers', () => text(open().end('again')), DEADLINE_MS)
  t.match(answer, /^\w+ again$/)
  t.not(answer, `${greeting.toString()}again`)
  t.match(await near.swarmctl(['port-forward', 'shop_web', `${port}:7000`]), { code: 1, stderr: /in use.*0:7000/ })
  forward.child.kill('SIGINT')
  t.equal(await forward.code, 0)
})

t.test('psql works over TLS and ssh; both commands need the right of exec, and are audited', async (t) => {
  const environment = { DOCKER_HOST: `unix://${near.paths.swarmdSocket}` }
  const ssh = await startSshServer({ server: near, client: laptop, folder, environment })
  t.teardown(() => ssh.stop())
  const login = ['ssh', '-p', `${ssh.port}`, near.address, 'true']
  await waitFor('sshd answers', async () => (await laptop.exec(login)).code === 0, DEADLINE_MS)
  for (const way of ['--context=ann', `--host=ssh://root@${near.address}:${ssh.port}`]) {
    const script = `mkfifo $0; "$@" port-forward shop_db 15432:5432 >$0 & read line <$0; rm $0
      for n in 1 2; do psql -h 127.0.0.1 -p 15432 -U postgres -Atc "select $n"; done; kill $!
      echo 'select 3' | "$@" run -i shop_db psql -h db -U postgres -At`
    const result = await laptop.exec(onLaptop('sh', '-c', script, join(folder, 'fifo'), ...SWARMCTL, way))
    t.same(result, { code: 0, stdout: '1\n2\n3\n', stderr: '' }, way)
  }
  for (const line of ['run shop_web true', 'port-forward shop_db 0:5432'])
    t.match(await near.swarmctl(['--as=otto', ...line.split(' ')]), { stderr: /may not run commands in tasks/ }, line)
  const audit = await cluster.swarmctl(near, 'audit', '--format', 'json')
  t.match(audit, /"ann".*forward port=5432/)
  t.match(audit, /"ann".*attach.*psql/)
  t.notMatch(audit, /renew/)
})

t.test('a command outlives the leader and its lease; that of a lost client or manager is removed', async (t) => {
  const leader = await cluster.leader()
  const follower = cluster.lab.hosts.find((host) => host !== leader)!
  await cluster.swarmctl(
    near,
    'service',
    'update',
    '--quiet',
    '--replicas=0',
    `--constraint-rm=node.hostname==${other.name}`,
    `--constraint-add=node.hostname==${follower.name}`,
    'shop_web',
  )
  const words = [...SWARMCTL, 'run', '-i', 'shop_web', 'sh', '-c', 'echo up; read line; echo $line']
  const [kept, killed, frozen, orphan] = await Promise.all([
    started(words, follower),
    started(words, follower),
    started(words, follower),
    started([...words.slice(0, -1), 'echo up; sleep 600'], leader),
  ])
  // A frozen client is to the cluster like one whose network is cut: its connection stays open and silent.
  frozen.child.kill('SIGSTOP')
  killed.child.kill('SIGKILL')
  await leader.killSwarmd()
  t.equal(await orphan.code, 125, orphan.output())
  await leader.startSwarmd()
  const count = async (): Promise<number> =>
    (await cluster.swarmctl(follower, 'service', 'ls')).split('-run-').length - 1
  await waitFor('only one is left', async () => (await count()) === 1, DEADLINE_MS)
  kept.child.stdin?.end('still here\n')
  t.equal(await kept.code, 0)
  t.match(kept.output(), /up\nstill here\n$/)
  frozen.child.kill('SIGCONT')
  t.equal(await frozen.code, 125, frozen.output())
  t.ok(await nothingLeft())
})
