// DockerExecutor with a real engine: the conformance tests of all executors, and everything that only Docker shows.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { createServer as createHttpServer, type IncomingMessage } from 'node:http'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { firstOutput } from '../../lab/first-output.ts'
import type { Task } from '../../src/api/objects.ts'
import type { ContainerSpec, TaskSpec } from '../../src/api/spec.ts'
import { encodePack } from '../../src/api/stacks/file-pack.ts'
import { errorCode, errorMessage } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemRandom } from '../../src/lib/random.ts'
import { compareVersions } from '../../src/lib/text/compare-versions.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { DockerExecutor } from '../../src/worker/docker/docker-executor.ts'
import type { EngineRequest } from '../../src/worker/docker/docker-over.ts'
import { EngineClient } from '../../src/worker/docker/engine-client.ts'
import { TaskFiles } from '../../src/worker/docker/task-files.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { VolumeContainers } from '../../src/worker/volumes/volume-containers.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import {
  executorConformance,
  FIXTURE_MEMORY_BYTES,
  type Fixture,
  type Workbench,
} from '../worker/executor-conformance.ts'
import { makeConfig, makeResolvedTask, makeSecret, makeTask } from '../worker/task-factory.ts'
import { BOX_IMAGE, WorkerEngine } from './worker-engine.ts'

const NODE_ID = 'node1'
const STEADY = 'trap "exit 0" TERM; while :; do sleep 60 & wait $!; done'
/** Doubles a text up to 256 MiB, so that it also ends where no limit works. */
const EAT = 'x=x; for i in $(seq 28); do x=$x$x; done'
const HANGING_REGISTRY_PORT = 5999

const clock = new SystemClock()
const random = new SystemRandom()
const engine = await WorkerEngine.up('swarmctl-worker')
t.teardown(() => engine.down())
const newExecutor = (): DockerExecutor =>
  new DockerExecutor({
    nodeId: NODE_ID,
    engine: `unix://${engine.socket}`,
    execRoot: engine.execRoot,
    engineProc: engine.proc,
    clock,
    log: silentLog,
    dockerSocket: () => Promise.resolve({ path: join(engine.dir, 'swarmd.sock'), isShared: false }),
  })
const executor = newExecutor()

const shell = (script: string, over: ContainerSpec = {}): ContainerSpec => ({
  Image: BOX_IMAGE,
  Command: ['/bin/sh', '-c'],
  Args: [script],
  ...over,
})

const check = (test: string) => ({ Test: ['CMD-SHELL', test], Interval: 200e6, Timeout: 5e9, Retries: 1 })

const FIXTURES: Readonly<Record<Fixture, ContainerSpec>> = {
  steady: shell(STEADY),
  listens: shell('httpd -p 127.0.0.1:81; exec httpd -f -p 8080'),
  'exits-0': shell('exit 0'),
  'exits-3': shell('exit 3'),
  prints: shell('echo one; echo two'),
  'no-image': { Image: 'localhost:1/nowhere:7' },
  'start-fails': { Image: BOX_IMAGE, Command: ['/no/such/program'] },
  'turns-healthy': shell(STEADY, { Healthcheck: check('true') }),
  'turns-unhealthy': shell(STEADY, { Healthcheck: check('echo no database; exit 1') }),
  'stays-starting': shell(STEADY, {
    Healthcheck: { ...check('echo not ready; exit 1'), Interval: 1e9, StartPeriod: 900e9 },
  }),
  'eats-memory': shell(`sleep 0.2; ${EAT}`),
  'child-eats-memory': shell(`sleep 0.2; (${EAT}); exit 3`),
  stubborn: shell('trap "" TERM; while :; do sleep 1; done', { StopGracePeriod: 1e9 }),
  'slow-pull': { Image: `127.0.0.1:${HANGING_REGISTRY_PORT}/slow:1` },
}

async function until(condition: () => boolean, what: string): Promise<void> {
  for (let waitedMs = 0; !condition(); waitedMs += 10) {
    if (waitedMs > 60_000) throw new Error(`${what} was not reached`)
    await delay(10)
  }
}

const bench: Workbench = {
  executor,
  former: newExecutor(),
  clock,
  task: (fixture) =>
    taskOf(
      FIXTURES[fixture],
      fixture.endsWith('eats-memory') ? { Resources: { Limits: { MemoryBytes: FIXTURE_MEMORY_BYTES } } } : {},
    ),
  until,
  wait: (promise) => promise,
  elapse: (durationMs) => delay(durationMs),
}

const never = new AbortController().signal

function taskOf(spec: ContainerSpec, over: Partial<TaskSpec> = {}, facts: Partial<Task> = {}): Task {
  return { ...makeTask({ id: random.id(), nodeId: NODE_ID, spec: { ContainerSpec: spec, ...over } }), ...facts }
}

async function runToEnd(task: Task, given: Parameters<typeof makeResolvedTask>[1] = {}): Promise<string> {
  const container = await executor.start(await executor.prepare(makeResolvedTask(task, given), never))
  const chunks: Buffer[] = []
  const all = { follow: true, tail: undefined, since: '', until: '', stdout: true, stderr: true }
  for await (const chunk of executor.logs(container, all, never)) chunks.push(Buffer.from(chunk))
  await executor.remove(container, never)
  return payloads(Buffer.concat(chunks))
}

/** The text of a multiplexed log without timestamps. */
function payloads(log: Buffer): string {
  let text = ''
  for (let at = 0; at < log.length; ) {
    const size = log.readUInt32BE(at + 4)
    text += log
      .subarray(at + 8, at + 8 + size)
      .toString()
      .replace(/^\S+ /, '')
    at += 8 + size
  }
  return text
}

async function inspected(container: ObservedContainer): Promise<Record<string, unknown>> {
  return (JSON.parse(await engine.docker('inspect', container.containerId)) as Record<string, unknown>[])[0]!
}

async function listedBy(lister: DockerExecutor): Promise<readonly ObservedContainer[]> {
  const abort = new AbortController()
  let listed: readonly ObservedContainer[] = []
  const onList = (containers: readonly ObservedContainer[]) => {
    listed = containers
    abort.abort()
  }
  await lister.watch({ onList, onChange: () => {}, onGone: () => {}, onLost: () => {} }, abort.signal)
  return listed
}

async function failure(promise: Promise<unknown>): Promise<string> {
  return promise.then(() => 'it succeeded', errorMessage)
}

quickTest('the Docker executor passes the conformance tests', async (t) => {
  // It accepts connections and never answers.
  const script = `require('net').createServer().listen(${HANGING_REGISTRY_PORT}, () => console.log('listening'))`
  const [program = '', ...args] = engine.inNetwork([process.execPath, '-e', script])
  const registry = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  t.teardown(() => registry.kill('SIGKILL'))
  await firstOutput(registry, registry.stdout)
  await executorConformance(t, bench)
})

soakTest(
  'hooks share the task’s volumes and secrets, and another process continues one without repeating it',
  async (t) => {
    const sh = (script: string, more = {}) => ({ command: ['/bin/sh', '-c', script], ...more })
    const step = sh('echo "step $KEY $OWN" >> /data/log', { per_replica: true, environment: { OWN: 'own' } })
    const waiting = sh('echo "post $(pwd)" >> /data/log; until [ -e /data/go ]; do sleep 0.1; done; seq 100000', {
      working_dir: '/tmp',
    })
    const serviceLabels = {
      'io.swarmctl.pre-start': JSON.stringify([step]),
      'io.swarmctl.post-start': JSON.stringify([waiting, sh('cat /data/log; ls /run/secrets; exit 5')]),
    }
    const Secrets = [{ SecretID: 'key', SecretName: 'key', File: { Name: 'env:KEY' } }]
    const Mounts = [
      { Type: 'volume', Target: '/data' },
      { Type: 'tmpfs', Target: '/scratch' },
    ] as const
    const spec = shell(STEADY, { Secrets, Env: ['KEY=plain'], Mounts })
    const resolved = makeResolvedTask(taskOf(spec, {}, { serviceLabels }), {
      secrets: [makeSecret('key', 'hunter2\n')],
    })
    const created = await executor.prepare(resolved, never)
    await executor.runHooks(created, 'pre_start', never)
    const running = await executor.start(created)
    const inside = (script: string) => engine.docker('exec', running.containerId, 'sh', '-c', script)
    const ended = new AbortController()
    const first = failure(executor.runHooks(running, 'post_start', ended.signal))
    await inside('until grep -q post /data/log; do sleep 0.1; done')
    ended.abort()
    t.equal(await first, 'the step was aborted')
    const options = {
      nodeId: NODE_ID,
      engine: `unix://${engine.socket}`,
      execRoot: engine.execRoot,
      clock,
      log: silentLog,
    }
    const second = failure(new DockerExecutor(options).runHooks(running, 'post_start', never))
    await inside('echo > /data/go')
    t.match(await second, /^post_start step 2 exited with 5; last output: .*step \*\*\* own post \/tmp/)
    t.match(await second, '/run/secrets: No such file')
    t.equal((await inside('cat /data/log')).trim(), 'step hunter2 own\npost /tmp')
    await executor.remove(running, never)
  },
)

quickTest('a container has all options of its service', async (t) => {
  const task = taskOf(
    shell(STEADY, {
      Labels: { own: 'label' },
      Hostname: '{{.Service.Name}}-{{.Task.Slot}}',
      Env: ['NODE={{.Node.Hostname}}', 'TASK={{.Task.Name}}', 'TIER={{index .Service.Labels "tier"}}'],
      Dir: '/tmp',
      User: '1000:1001',
      Groups: ['1002'],
      TTY: true,
      OpenStdin: true,
      ReadOnly: true,
      Init: true,
      StopSignal: 'SIGINT',
      StopGracePeriod: 7e9,
      Healthcheck: { Test: ['CMD', 'true'], Interval: 9e9, Retries: 4 },
      Hosts: ['10.1.2.3 db database'],
      DNSConfig: { Nameservers: ['10.9.9.9'], Search: ['example.org'], Options: ['ndots:3'] },
      Sysctls: { 'net.core.somaxconn': '512' },
      CapabilityAdd: ['CAP_NET_ADMIN'],
      CapabilityDrop: ['CAP_MKNOD'],
      Ulimits: [{ Name: 'nofile', Soft: 100, Hard: 200 }],
      OomScoreAdj: 50,
      Privileges: { NoNewPrivileges: true, Seccomp: { Mode: 'unconfined' } },
      Mounts: [
        { Type: 'bind', Source: '/tmp', Target: '/host', ReadOnly: true },
        { Type: 'volume', Source: 'vol-{{.Service.Name}}', Target: '/data', VolumeOptions: { Labels: { a: 'b' } } },
        { Type: 'tmpfs', Target: '/scratch', TmpfsOptions: { SizeBytes: 1_048_576, Mode: 0o700 } },
        { Type: 'bind', Source: '/var/run/docker.sock', Target: '/var/run/docker.sock' },
      ],
    }),
    {
      Resources: {
        Limits: { NanoCPUs: 500_000_000, MemoryBytes: 64 << 20, Pids: 50 },
        Reservations: { MemoryBytes: 1 << 20 },
        SwapBytes: 16 << 20,
        MemorySwappiness: 10,
      },
      LogDriver: { Name: 'local', Options: { 'max-size': '1m' } },
    },
    { serviceLabels: { tier: 'front' } },
  )
  // stands for this node's API socket
  const server = createServer().listen(join(engine.dir, 'swarmd.sock'))
  t.teardown(() => server.close())
  await once(server, 'listening')
  const container = await executor.prepare(makeResolvedTask(task), never)
  const all = await inspected(container)
  t.match(all, {
    Name: `/web.1.${task.id}`,
    Config: {
      Hostname: 'web-1',
      Env: ['NODE=host1', `TASK=web.1.${task.id}`, 'TIER=front'],
      WorkingDir: '/tmp',
      User: '1000:1001',
      Tty: true,
      OpenStdin: true,
      Entrypoint: ['/bin/sh', '-c'],
      Cmd: [STEADY],
      StopSignal: 'SIGINT',
      StopTimeout: 7,
      Healthcheck: { Test: ['CMD', 'true'], Interval: 9e9, Retries: 4 },
      Labels: {
        own: 'label',
        'com.docker.swarm.task': '',
        'com.docker.swarm.task.id': task.id,
        'com.docker.swarm.task.name': `web.1.${task.id}`,
        'com.docker.swarm.node.id': NODE_ID,
        'com.docker.swarm.service.id': 'service1',
        'com.docker.swarm.service.name': 'web',
      },
    },
    HostConfig: {
      GroupAdd: ['1002'],
      ReadonlyRootfs: true,
      Init: true,
      ExtraHosts: ['db:10.1.2.3'],
      Dns: ['10.9.9.9'],
      DnsSearch: ['example.org'],
      DnsOptions: ['ndots:3'],
      Sysctls: { 'net.core.somaxconn': '512' },
      CapAdd: ['CAP_NET_ADMIN'],
      CapDrop: ['CAP_MKNOD'],
      Ulimits: [{ Name: 'nofile', Soft: 100, Hard: 200 }],
      OomScoreAdj: 50,
      SecurityOpt: ['seccomp=unconfined', 'no-new-privileges=true'],
      NanoCpus: 500_000_000,
      Memory: 64 << 20,
      MemoryReservation: 0,
      MemorySwap: 80 << 20,
      MemorySwappiness: 10,
      PidsLimit: 50,
      LogConfig: { Type: 'local', Config: { 'max-size': '1m' } },
      NetworkMode: /^(default|bridge)$/, // later engines store what `default` means
    },
  })
  const mounts = (all.Mounts as { Type: string; Source: string; Destination: string; RW: boolean }[]).map(
    ({ Type, Source, Destination, RW }) => `${Type} ${Type === 'volume' ? '' : Source} ${Destination} ${RW}`,
  )
  t.strictSame(mounts.sort(), [
    'bind /tmp /host false',
    `bind ${join(engine.dir, 'swarmd.sock')} /var/run/docker.sock true`,
    'tmpfs  /scratch true',
    'volume  /data true',
  ])
  t.match(JSON.parse(await engine.docker('volume', 'inspect', 'vol-web')), [{ Labels: { a: 'b' } }])
  await executor.remove(container, never)
})

quickTest('secrets and configs are files in memory with the requested owner and mode', async (t) => {
  const task = taskOf(
    shell(
      'cd /run/secrets; stat -c "%n %u:%g %a" * /etc/app.conf /plain; cat password /etc/app.conf /plain; touch password 2>/dev/null || echo read-only',
      {
        Env: ['COLOUR=blue'],
        Secrets: [
          { SecretID: 's1', SecretName: 'password', File: { Name: 'password', UID: '1000', GID: '1001', Mode: 0o440 } },
        ],
        Configs: [
          { ConfigID: 'c1', ConfigName: 'app', File: { Name: '/etc/app.conf', UID: '0', GID: '0', Mode: 0o444 } },
          { ConfigID: 'c2', ConfigName: 'plain', File: { Name: 'plain', Mode: 0o600 } },
        ],
      },
    ),
  )
  const given = {
    secrets: [makeSecret('s1', 'hush\n')],
    configs: [
      makeConfig(
        'c1',
        '{{ env "COLOUR" }} {{ secret "password" | printf "%s" }}{{ if eq .Task.Slot "1" }}first{{ end }}\n',
        'golang',
      ),
      makeConfig('c2', 'as {{it}} is\n'),
    ],
  }
  const directory = join(engine.execRoot, 'task-files', task.id)
  const container = await executor.prepare(makeResolvedTask(task, given), never)
  t.equal(readFileSync(join(directory, '0'), 'utf8'), 'hush\n')
  t.equal(statSync(directory).mode & 0o777, 0o700)
  await executor.remove(container, never)
  t.notOk(existsSync(directory), 'they go with the task')
  const output = await runToEnd(task, given)
  t.strictSame(output.trim().split('\n'), [
    'password 1000:1001 440',
    '/etc/app.conf 0:0 444',
    '/plain 0:0 600',
    'hush',
    'blue hush',
    'first',
    'as {{it}} is',
    'read-only',
  ])
  t.strictSame(readdirSync(join(engine.execRoot, 'task-files')), [])
})

quickTest('project files keep their owners and modes, can be run, and are writable on request', async (t) => {
  const owner = { uid: 1000, gid: 1001 }
  const pack = String(
    encodePack([
      { kind: 'folder', path: '', mode: 0o750, ...owner },
      { kind: 'link', path: 'link', mode: 0o777, ...owner, target: 'run.sh' },
      { kind: 'file', path: 'run.sh', mode: 0o700, ...owner, content: Buffer.from('#!/bin/sh\necho runs\n') },
    ]),
  )
  const Secrets = ['ro', 'rw'].flatMap((access) =>
    [2, 1].map((part) => ({
      SecretID: `s${part}`,
      SecretName: 'conf',
      File: { Name: `files:${part}/2:${access}:/${access}` },
    })),
  )
  const secrets = [makeSecret('s1', pack.slice(0, 50)), makeSecret('s2', pack.slice(50))]
  const [spec, execRoot] = [shell('', { Secrets }), t.testdir()]
  // The engine of this file has its own mounts and would not see the task's, so soak/projects/project-files starts the containers.
  const files = new TaskFiles(execRoot)
  try {
    const resolved = makeResolvedTask(taskOf(spec), { secrets })
    const mounts = await files.write(resolved, spec, { rootUid: 100, rootGid: 100 })
    t.match(mounts, [
      { target: '/ro', isWritable: false },
      { target: '/rw', isWritable: true },
    ])
    const output = execFileSync('sh', ['-c', 'stat -c "%n %u:%g %a" . run.sh; ./link'], { cwd: mounts[0]!.source })
    t.equal(String(output), '. 1100:1101 750\nrun.sh 1100:1101 700\nruns\n')
    await files.remove(resolved.task.id)
    t.strictSame(readdirSync(join(execRoot, 'task-files')), [])
  } finally {
    await files.unmount()
  }
})

quickTest('a folder on a disk gets a file system in memory, which containers see as Docker’s', async (t) => {
  const execRoot = t.testdir()
  const files = new TaskFiles(execRoot)
  await files.put('task', 'file', '')
  const mounts = readFileSync('/proc/self/mounts', 'utf8')
  await files.unmount()
  t.match(mounts, `\ntmpfs ${execRoot}/task-files tmpfs `)
})

soakTest('a host-mode port without a number gets a free one, which is reported', async (t) => {
  const task = taskOf(
    shell(STEADY),
    {},
    {
      endpoint: {
        spec: {},
        virtualIps: [],
        ports: [
          { Protocol: 'tcp', TargetPort: 80, PublishMode: 'host' },
          { Protocol: 'udp', TargetPort: 53, PublishedPort: 5353, PublishMode: 'host' },
          { Protocol: 'tcp', TargetPort: 81, PublishedPort: 30_001, PublishMode: 'ingress' },
        ],
      },
    },
  )
  const container = await executor.start(await executor.prepare(makeResolvedTask(task), never))
  const ports = [...container.ports].sort((a, b) => a.TargetPort! - b.TargetPort!)
  t.match(ports, [
    { Protocol: 'udp', TargetPort: 53, PublishedPort: 5353, PublishMode: 'host' },
    { Protocol: 'tcp', TargetPort: 80, PublishMode: 'host' },
  ])
  t.equal(ports.length, 2, 'ingress ports are not the container engine’s')
  t.ok(ports[1]!.PublishedPort! > 1024)
  const clash = taskOf(shell(STEADY), {}, { endpoint: task.endpoint })
  const refused = await executor.prepare(makeResolvedTask(clash), never)
  t.match(await failure(executor.start(refused)), /^starting container failed: .*port is already allocated/)
  await executor.remove(container, never)
  await executor.remove(refused, never)
})

soakTest(
  "the engine's own networks can be used by name, and a task without cluster networks uses the default bridge",
  async (t) => {
    for (const name of ['host', 'none', 'bridge']) {
      const container = await executor.prepare(
        makeResolvedTask(taskOf(shell(STEADY), { Networks: [{ Target: name }] })),
        never,
      )
      t.match(await inspected(container), { HostConfig: { NetworkMode: name } })
      await executor.remove(container, never)
    }
    const container = await executor.prepare(makeResolvedTask(taskOf(shell(STEADY))), never)
    t.match(await inspected(container), { HostConfig: { NetworkMode: 'default' } })
    await executor.remove(container, never)
  },
)

quickTest(
  'an option that the engine does not support, or an invalid spec, fails the task with the reason',
  async (t) => {
    const message = (spec: ContainerSpec) => failure(executor.prepare(makeResolvedTask(taskOf(spec)), never))
    const api = (await engine.docker('version', '--format', '{{.Server.APIVersion}}')).trim()
    const newer = shell(STEADY, {
      Mounts: [
        { Type: 'bind', Source: '/tmp', Target: '/t', ReadOnly: true, BindOptions: { ReadOnlyNonRecursive: true } },
      ],
    })
    if (compareVersions(api, '1.44') < 0) {
      t.equal(
        await message(newer),
        `Mounts.BindOptions.ReadOnlyNonRecursive needs a Docker Engine with API 1.44 or later: this node's has ${api}`,
      )
    } else {
      const container = await executor.prepare(makeResolvedTask(taskOf(newer)), never)
      const format = '{{(index .HostConfig.Mounts 0).BindOptions.ReadOnlyNonRecursive}}'
      t.equal(
        await engine.docker('inspect', '--format', format, container.containerId),
        'true\n',
        'a newer one gets it',
      )
      await executor.remove(container, never)
    }
    t.match(
      await message(shell(STEADY, { Mounts: [{ Type: 'bind', Source: '/no/such', Target: '/x' }] })),
      /bind source path does not exist: \/no\/such/,
    )
    t.match(
      await message(shell(STEADY, { Env: ['A={{.Service.Nmae}}'] })),
      /^expanding env failed: expanding env "A=.*": template: .*Nmae/,
    )
    t.match(
      await message(shell(STEADY, { Hostname: '{{.Task.Slot' })),
      /^expanding hostname failed: template: .*unclosed/,
    )
    t.equal(await message({}), 'dockerexec: image required')
    const onOverlay = taskOf(
      shell(STEADY),
      {},
      { attachments: [{ networkId: 'n', addresses: ['10.0.1.2/24'], aliases: [] }] },
    )
    t.match(await failure(executor.prepare(makeResolvedTask(onOverlay), never)), /this node has no data plane/)
  },
)

soakTest("with a plugin's volume only the image is prepared, also if the mount names no driver", async (t) => {
  const verbs: string[] = []
  const plugin = createHttpServer((request, response) => {
    verbs.push(request.url?.split('.').pop() ?? '')
    let body = ''
    request.on('data', (chunk) => (body += chunk))
    request.on('end', () => {
      const found = body.includes('"rows"')
        ? { Volume: { Name: 'rows' } }
        : body.includes('"Name"') && { Err: 'no such volume' }
      response.end(JSON.stringify({ Implements: ['VolumeDriver'], Capabilities: { Scope: 'global' }, ...found }))
    })
  })
  const folder = join(engine.proc, '../run/docker/plugins')
  mkdirSync(folder, { recursive: true })
  await once(plugin.listen(join(folder, 'disk.sock')), 'listening')
  plugin.unref()
  await engine.docker('volume', 'create', '-d', 'disk', 'rows')
  const defers = (Source: string, Image = BOX_IMAGE) => {
    const task = taskOf(shell(STEADY, { Image, Mounts: [{ Type: 'volume', Source, Target: '/bin' }] }))
    return executor.prepareWithoutContainer(makeResolvedTask(task), never)
  }
  t.equal(await defers('rows'), true)
  t.equal(await defers('new'), false)
  t.match(await failure(defers('rows', 'localhost:1/nowhere:7')), 'No such image')
  t.notOk(verbs.includes('Mount'))
  await engine.docker('volume', 'rm', 'rows')
})

soakTest('a pre_start step runs once, whichever container is removed', async (t) => {
  const Secrets = [{ SecretID: 'key', SecretName: 'key', File: { Name: 'key' } }]
  const begun = async (Source: string | undefined) => {
    const script = 'echo ran >> /data/log; until [ -e /data/go ]; do sleep 0.1; done'
    const steps = [{ command: ['/bin/sh', '-c', script], per_replica: true }]
    const spec = shell(STEADY, { Secrets, Mounts: [{ Type: 'volume', ...(Source && { Source }), Target: '/data' }] })
    const task = taskOf(spec, {}, { serviceLabels: { 'io.swarmctl.pre-start': JSON.stringify(steps) } })
    const resolved = { ...makeResolvedTask(task, { secrets: [makeSecret('key', 'x')] }), isFetched: true }
    const created = await executor.prepare(resolved, never)
    const ended = new AbortController()
    const running = failure(executor.runHooks(created, 'pre_start', ended.signal))
    const step = `web.1.${task.id}.pre-start-1`
    while ((await engine.docker('exec', step, 'cat', '/data/log').catch(() => '')) === '') await delay(50)
    ended.abort()
    await running
    await engine.docker('container', 'prune', '-f')
    return { resolved, step }
  }

  const kept = await begun('steps')
  const second = await executor.prepare(kept.resolved, never)
  await engine.docker('exec', '-d', kept.step, 'sh', '-c', 'echo > /data/go')
  await executor.runHooks(second, 'pre_start', never)
  await engine.docker('rm', second.containerId)
  const third = await executor.prepare(kept.resolved, never)
  await executor.runHooks(third, 'pre_start', never)
  await executor.start(third)
  t.equal((await engine.docker('exec', third.containerId, 'cat', '/data/log', '/run/secrets/key')).trim(), 'ran\nx')
  await executor.remove(third, never)

  const lost = await begun('lost-steps')
  await engine.docker('rm', '-f', lost.step)
  const next = await executor.prepare(lost.resolved, never)
  t.match(await failure(executor.runHooks(next, 'pre_start', never)), 'it may have run already')
  await executor.remove(next, never)

  const anonymous = await begun(undefined)
  t.match(await failure(executor.prepare(anonymous.resolved, never)), 'the anonymous volumes that pre_start has filled')
  await engine.docker('rm', '-fv', anonymous.step)
})

soakTest('a container whose creation was interrupted is created again, or removed if nobody needs it', async (t) => {
  const task = bench.task('steady')
  const labels = Object.entries({
    'com.docker.swarm.task.id': task.id,
    'com.docker.swarm.node.id': NODE_ID,
    'io.swarmctl.networks': '2',
  }).flatMap(([key, value]) => ['--label', `${key}=${value}`])
  const leave = async () =>
    (await engine.docker('create', '--name', `web.1.${task.id}`, ...labels, BOX_IMAGE, 'true')).trim()
  const left = await leave()
  const made = await executor.prepare(makeResolvedTask(task), never)
  t.not(made.containerId, left)
  t.equal((await executor.start(made)).state, 'running')
  await executor.remove(made, never)
  const again = await leave()
  t.notOk((await listedBy(executor)).some(({ containerId }) => containerId === again))
  t.match(await failure(engine.docker('inspect', again)), /No such (object|container)/i)
})

soakTest(
  'a container that was not started before a reboot has ended by its node, so it counts as no failure',
  async (t) => {
    const Secrets = [{ SecretID: 's1', SecretName: 'password', File: { Name: 'password' } }]
    const given = { secrets: [makeSecret('s1', 'x')] }
    const prepare = () => executor.prepare(makeResolvedTask(taskOf(shell(STEADY, { Secrets })), given), never)
    const [lost, whole] = [await prepare(), await prepare()]
    await new TaskFiles(engine.execRoot).remove(lost.taskId)
    const listed = await listedBy(newExecutor())
    const seen = ({ taskId }: ObservedContainer) => listed.find((one) => one.taskId === taskId)
    t.match(seen(lost), { state: 'exited', isEndedByNode: true, error: /restarted before/ })
    t.equal(seen(whole)?.state, 'created')
    for (const container of [lost, whole]) await executor.remove(container, never)
  },
)

quickTest('case 18: a volume that a deployer has named is not mounted if it was made with options', async (t) => {
  await engine.docker('volume', 'create', '-o', 'type=none', '-o', 'o=bind', '-o', `device=${engine.dir}`, 'bound-web')
  const mounting = (Source: string, plainVolumes: readonly string[]): Task =>
    taskOf(shell('echo ran', { Mounts: [{ Type: 'volume', Source, Target: '/data' }] }), {}, { plainVolumes })
  const bound = 'bound-{{.Service.Name}}'
  await t.rejects(runToEnd(mounting(bound, [bound])), {
    code: 'TASK_FAILED',
    message: /bound-web has a driver or options/,
  })
  t.equal(await runToEnd(mounting(bound, [])), 'ran\n', 'an admin has named it')
  for (const when of ['new', 'existing']) t.equal(await runToEnd(mounting('plain', ['plain'])), 'ran\n', when)
})

soakTest('an image by id, or an existing one by digest, is not pulled', async (t) => {
  const id = (await engine.docker('image', 'inspect', '-f', '{{.Id}}', BOX_IMAGE)).trim()
  t.equal(await runToEnd(taskOf(shell('echo by id', { Image: id }))), 'by id\n')
})

soakTest('containers of another node on the same engine are ignored', async (t) => {
  const other = new DockerExecutor({
    nodeId: 'node2',
    engine: engine.socket,
    execRoot: engine.execRoot,
    clock,
    log: silentLog,
  })
  const container = await executor.prepare(makeResolvedTask(bench.task('steady')), never)
  const abort = new AbortController()
  let listed: readonly ObservedContainer[] | undefined
  const onList = (containers: readonly ObservedContainer[]) => {
    listed = containers
  }
  const watch = other.watch({ onList, onChange: () => {}, onGone: () => {}, onLost: () => {} }, abort.signal)
  await until(() => listed !== undefined, 'the list')
  t.strictSame(listed, [])
  abort.abort()
  await watch
  await executor.remove(container, never)
})

quickTest('the engine’s description becomes that of the node', async (t) => {
  const description = await executor.describe()
  t.match(description, { Platform: { OS: 'linux', Architecture: /./ }, Engine: { EngineVersion: /^\d+\./ } })
  t.ok((description.Resources?.NanoCPUs ?? 0) >= 1e9)
  t.ok((description.Resources?.MemoryBytes ?? 0) > 1e8)
  t.ok(description.Engine?.Plugins?.some(({ Type, Name }) => Type === 'Network' && Name === 'bridge'))
})

soakTest(
  'a task that ends just before its copy hook or its pause interrupts the copy, and does not fail it',
  async (t) => {
    class StoppingClient extends EngineClient {
      override async send(request: EngineRequest, signal: AbortSignal | undefined): Promise<IncomingMessage> {
        const id = /^\/containers\/(.*)\/(?:exec|pause)$/.exec(request.path)?.[1]
        if (id) await this.docker().getContainer(id).stop({ t: 0 })
        return super.send(request, signal)
      }
    }
    const client = new StoppingClient(engine.socket)
    t.teardown(() => client.close())
    const containers = new VolumeContainers({ engine: client, clock: clock, log: silentLog })
    for (const step of [
      () => containers.runHook('copied', 'true', never),
      () => containers.whileStill(['copied'], 60_000, join(engine.dir, 'paused'), async () => {}),
    ]) {
      const task = taskOf(shell(STEADY, { Mounts: [{ Type: 'volume', Source: 'copied', Target: '/data' }] }))
      const container = await executor.start(await executor.prepare(makeResolvedTask(task), never))
      await t.rejects(step() as Promise<unknown>, { code: 'WRITERS_CHANGED' })
      await executor.remove(container, never)
    }
  },
)

t.test('with a first start, an image’s rare health check passes as soon as the program is ready', async (t) => {
  const base = await executor.prepare(
    makeResolvedTask(
      taskOf(shell(STEADY, { Healthcheck: { ...check('[ -e /tried ] || ! touch /tried'), Interval: 3600e9 } })),
    ),
    never,
  )
  await engine.docker('commit', base.containerId, 'checked:1')
  const seen = new Map<string, ObservedContainer>()
  const abort = new AbortController()
  const onChange = (container: ObservedContainer) => seen.set(container.taskId, container)
  const onList = (containers: readonly ObservedContainer[]) => containers.map(onChange)
  const watched = executor.watch({ onChange, onList, onGone: () => {}, onLost: () => {} }, abort.signal)
  await until(() => seen.has(base.taskId), 'the list')
  const started = async (serviceLabels: Task['serviceLabels']) => {
    const task = taskOf(
      shell(`httpd; ${STEADY}`, { Image: 'checked:1' }),
      {},
      { serviceLabels: { ...serviceLabels, 'io.swarmctl.pull-policy': 'never' } },
    )
    return executor.start(await executor.prepare(makeResolvedTask(task), never))
  }
  const [plain, early] = [await started({}), await started({ 'io.swarmctl.first-start': '10m' })]
  await until(() => seen.get(early.taskId)?.isUnconfirmed === true, 'the early check')
  t.has(seen.get(early.taskId), { health: 'starting', checkWaitMs: 60_000 })
  t.match(await inspected(early), {
    Config: { Healthcheck: { Interval: 3600e9 } },
    State: { Health: { FailingStreak: 0 } },
  })
  t.equal(await engine.docker('exec', plain.containerId, 'find', '/', '-maxdepth', '1', '-name', 'tried'), '')
  abort.abort()
  await watched
  for (const container of [base, plain, early]) await executor.remove(container, never)
})

t.test('a container has the ports of `expose`, and the cluster sees only those of its image', async (t) => {
  const base = await executor.prepare(makeResolvedTask(taskOf(shell(STEADY))), never)
  await engine.docker('commit', '--change', 'EXPOSE 80', base.containerId, 'exposing:1')
  const serviceLabels = { 'io.swarmctl.expose': '80,9000-9001,53/udp', 'io.swarmctl.pull-policy': 'never' }
  const task = taskOf(shell(STEADY, { Image: 'exposing:1' }), {}, { serviceLabels })
  const container = await executor.start(await executor.prepare(makeResolvedTask(task), never))
  const { Config } = (await inspected(container)) as { Config: { ExposedPorts: object } }
  t.same(Object.keys(Config.ExposedPorts).sort(), ['53/udp', '80/tcp', '9000/tcp', '9001/tcp'])
  t.same(container.exposedPorts, [80])
  for (const one of [base, container]) await executor.remove(one, never)
})

t.test(
  'log options without a driver apply to the default one, and a task runs without those that it refuses',
  async (t) => {
    const sizeWith = async (Options: Record<string, string>): Promise<string | undefined> => {
      const resolved = makeResolvedTask(taskOf(shell(STEADY), { LogDriver: { Options } }))
      const run = async () => executor.start(await executor.prepare(resolved, never))
      const container = await run().catch((error: unknown) =>
        errorCode(error) === 'PREPARATION_LOST' ? run() : Promise.reject(error),
      )
      const { HostConfig } = (await inspected(container)) as {
        HostConfig: { LogConfig: { Config: Record<string, string> } }
      }
      await executor.remove(container, never)
      return HostConfig.LogConfig.Config['max-size']
    }
    t.equal(await sizeWith({ 'max-size': '1m' }), '1m')
    t.equal(await sizeWith({ 'syslog-facility': 'daemon' }), '20m', 'refused at the creation')
    t.equal(await sizeWith({ 'max-size': 'much' }), '20m', 'refused at the start')
  },
)

t.test('the running containers of Compose’s services are listed with what they write to', async (t) => {
  const run = (name: string, oneoff: string) => {
    const labels = ['project=shop', 'service=db', 'config-hash=1', `oneoff=${oneoff}`]
    const flags = [...labels.map((label) => `--label=com.docker.compose.${label}`), '-v=rows:/rows', '-v=seed:/seed:ro']
    return engine.docker('run', '-d', '--network=none', `--name=${name}`, ...flags, BOX_IMAGE, 'sleep', '600')
  }
  await run('shop-db-1', 'False')
  await run('shop-db-run-1', 'True')
  t.same(await executor.composeContainers(), [{ name: 'shop-db-1', project: 'shop', service: 'db', written: ['rows'] }])
  await engine.docker('rm', '-f', 'shop-db-1', 'shop-db-run-1')
})

soakTest('an aborted copy hook ends although the engine hangs', async (t) => {
  const abort = new AbortController()
  class HangingClient extends EngineClient {
    override async send(request: EngineRequest, signal: AbortSignal | undefined): Promise<IncomingMessage> {
      const answer = await super.send(request, signal)
      if (request.path.endsWith('/exec')) {
        await engine.signal('SIGSTOP')
        abort.abort()
      }
      return answer
    }
  }
  const client = new HangingClient(engine.socket)
  const task = taskOf(shell(STEADY, { Mounts: [{ Type: 'volume', Source: 'copied', Target: '/data' }] }))
  const container = await executor.start(await executor.prepare(makeResolvedTask(task), never))
  t.teardown(async () => {
    await engine.signal('SIGCONT')
    await executor.remove(container, never)
    client.close()
  })
  await t.rejects(
    new VolumeContainers({ engine: client, clock: clock, log: silentLog }).runHook('copied', 'true', abort.signal),
    { code: 'STEP_ABORTED' },
  )
})
