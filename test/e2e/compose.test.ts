// Stacks with options that Swarm's specs lack: real containers have them, both of Docker's clients preserve them during an update, a
// cluster that forbids them refuses them, and services start in the order of depends_on.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { run } from '../../lab/run.ts'
import { DOCKER_CLIENTS } from '../support/docker-clients.ts'
import { firstOrRest, quickTest, soakTest } from '../support/soak.ts'
import { freshCluster } from './support/fresh-cluster.ts'

const WAIT_MS = 120_000

const cluster = await freshCluster(t, { outside: ['n2', 'n3'] })
const leader = await cluster.leader()
const folder = mkdtempSync(join(tmpdir(), 'swarmctl-e2e-compose-'))
t.teardown(() => rmSync(folder, { recursive: true, force: true }))

const swarmctl = (...args: string[]) => leader.swarmctl(args, { timeoutMs: WAIT_MS })
const deploy = (text: string, stack: string, ...flags: string[]) => {
  const file = join(folder, `${stack}.yml`)
  writeFileSync(file, text)
  return swarmctl('stack', 'deploy', '--resolve-image', 'never', ...flags, '-c', file, stack)
}
const json = async (...args: string[]): Promise<Record<string, unknown>> => {
  const { code, stdout, stderr } = await swarmctl(...args)
  if (code !== 0) throw new Error(`swarmctl ${args.join(' ')}: ${stderr}`)
  return JSON.parse(stdout) as Record<string, unknown>
}
const labelsOf = (service: string) => json('service', 'inspect', '--format', '{{json .Spec.Labels}}', service)

/** The engine's description of the service's newest container, even if that cannot start. */
async function containerOf(
  service: string,
): Promise<{ readonly Config: object; readonly HostConfig: object } | undefined> {
  const { stdout } = await leader.docker(['ps', '-aq', '--filter', `label=com.docker.swarm.service.name=${service}`])
  const [id] = stdout.trim().split('\n')
  if (!id) return undefined
  return JSON.parse((await leader.docker(['inspect', '-f', '{{json .}}', id])).stdout) as ReturnType<
    typeof containerOf
  > & {}
}

const BRIEF = 'deploy: {update_config: {monitor: 1s}}'

const CONTAINED = `services:
  app:
    image: busybox
    ${BRIEF}
    shm_size: 8m
    cpu_shares: 512
    cpuset: "0"
    domainname: example.org
    ipc: shareable
    runtime: runc
    security_opt: [no-new-privileges]
    tmpfs: ["/run/app:noexec,size=1m"]
    mem_limit: 64m
    memswap_limit: 96m
    cpu_quota: 60000
    cpu_period: 100000
    pull_policy: missing
    ports: ["127.0.0.1:7480:80"]
    networks: {default: {ipv4_address: 10.46.0.46}}
networks:
  default: {ipam: {config: [{subnet: 10.46.0.0/24}]}}
`

const POWERFUL = `services:
  tool:
    image: busybox
    ${BRIEF}
    devices: ["/dev/null:/dev/mine:r"]
    pid: host
    uts: host
    cgroup: host
    userns_mode: host
    device_cgroup_rules: ["c 1:3 r"]
  bridged:
    image: busybox
    ${BRIEF}
    network_mode: bridge
    mac_address: 02:42:ac:11:99:43
`

t.test('containers have the options in the file, and Docker’s own clients preserve them', async (t) => {
  const ran = await deploy(CONTAINED, 'contained')
  t.equal(ran.code, 0, ran.stderr)
  const wanted = {
    Config: { Domainname: 'example.org' },
    HostConfig: {
      ShmSize: 8 * 2 ** 20,
      CpuShares: 512,
      CpusetCpus: '0',
      IpcMode: 'shareable',
      Runtime: 'runc',
      SecurityOpt: ['no-new-privileges'],
      Tmpfs: { '/run/app': 'noexec,size=1m' },
      Memory: 64 * 2 ** 20,
      MemorySwap: 96 * 2 ** 20,
      CpuQuota: 60_000,
      CpuPeriod: 100_000,
    },
  }
  t.match(await containerOf('contained_app'), wanted)
  const before = await labelsOf('contained_app')
  t.match(before, {
    'io.swarmctl.publish.7480/tcp': '127.0.0.1',
    'io.swarmctl.network.contained_default.ip': '10.46.0.46',
    'io.swarmctl.pull-policy': 'missing',
  })
  for (const [i, client] of firstOrRest(DOCKER_CLIENTS).entries()) {
    const argv = [client, 'service', 'update', '--env-add', `X=${i}`, '--no-resolve-image', 'contained_app']
    const { code, stderr } = await run(argv, { env: leader.clientEnv('swarmd'), timeoutMs: WAIT_MS })
    t.equal(code, 0, stderr)
    t.same(await labelsOf('contained_app'), before, client)
    const after = await containerOf('contained_app')
    t.match(after, wanted)
    t.match(after, { Config: { Env: new RegExp(`X=${i}`) } })
  }
  const { stdout } = await swarmctl('service', 'inspect', '--format', '{{json .Endpoint.VirtualIPs}}', 'contained_app')
  t.match(stdout, '"Addr":"10.46.0.46/24"', 'its own address stays')
})

t.test('what a running task writes to a mounted file outlives it, and up does not overwrite it', async (t) => {
  const file = join(folder, 'written.yml')
  const app = `{image: busybox, pull_policy: never, stop_signal: SIGKILL, volumes: ["./users:/users"], ${BRIEF}}`
  writeFileSync(file, `services: {app: ${app}}`)
  writeFileSync(join(folder, 'users'), 'ann\n')
  const project = ['-p', 'written', '-f', file]
  t.teardown(() => swarmctl('down', '--volumes', ...project))
  await swarmctl('up', ...project)
  await swarmctl('exec', 'written_app', '--', 'sh', '-c', 'echo bob >> /users')
  writeFileSync(join(folder, 'users'), 'zed\n')
  t.match(await swarmctl('up', ...project), { code: 1, stderr: /written_app has changed \.\/users/ })
  t.match(await swarmctl('up', '--use-volume', 'written_app.written.1', ...project), { code: 0 })
  t.match(await swarmctl('exec', 'written_app', '--', 'cat', '/users'), { stdout: /^ann\s+bob\s*$/ })
})

soakTest('options with access to the host need the cluster’s permission', async (t) => {
  const refused = await deploy(POWERFUL, 'powerful', '-d', '--strict')
  t.not(refused.code, 0)
  t.match(refused.stderr, /Ignoring options that give access to the hosts .*host-access=allow\)/)
  t.notMatch((await swarmctl('network', 'ls')).stdout, /powerful/, 'and nothing of the stack is made')
  await cluster.swarmctl(leader, 'swarm', 'update', '--label-add', 'io.swarmctl.host-access=allow')
  const ran = await deploy(POWERFUL, 'powerful')
  t.equal(ran.code, 0, ran.stderr)
  t.match(await containerOf('powerful_tool'), {
    HostConfig: {
      Devices: [{ PathOnHost: '/dev/null', PathInContainer: '/dev/mine', CgroupPermissions: 'r' }],
      PidMode: 'host',
      UTSMode: 'host',
      CgroupnsMode: 'host',
      UsernsMode: 'host',
      DeviceCgroupRules: ['c 1:3 r'],
    },
  })
  t.match(await containerOf('powerful_bridged'), {
    HostConfig: { NetworkMode: 'bridge' },
    NetworkSettings: { Networks: { bridge: { MacAddress: '02:42:ac:11:99:43' } } },
  })
})

soakTest('a container is privileged as its file says, whether or not this machine can run it', async (t) => {
  const text = `services: {tool: {image: busybox, privileged: true, restart: on-failure:1, ${BRIEF}}}`
  const ran = await deploy(text, 'privileged', '-d')
  t.equal(ran.code, 0, ran.stderr)
  await cluster.waitFor('its container', async () => (await containerOf('privileged_tool')) !== undefined, WAIT_MS)
  t.match(await containerOf('privileged_tool'), { HostConfig: { Privileged: true } })
})

soakTest('a plugin on the manager gives each task its secret, and its error if it has none', async (t) => {
  const socket = join(folder, 'vault.sock')
  const plugin = createServer((request, response) => {
    let text = ''
    request.on('data', (chunk: Buffer) => {
      text += chunk
    })
    request.on('end', () => {
      if (request.url === '/Plugin.Activate') return response.end('{"Implements":["secretprovider"]}')
      const { SecretName, TaskName, SecretLabels } = JSON.parse(text) as Record<string, unknown>
      if (String(SecretName).endsWith('locked')) return response.end('{"Err":"the vault is locked"}')
      const value = `${SecretName} ${TaskName} ${JSON.stringify(SecretLabels)}`
      return response.end(JSON.stringify({ Value: Buffer.from(value).toString('base64') }))
    })
  })
  plugin.listen(socket)
  t.teardown(async () => {
    // with the file of a plugin that does not answer, an engine takes 15 s for each list of its volumes
    await leader.exec(['rm', '-f', '/etc/docker/plugins/vault.spec'])
    plugin.close()
  })
  await leader.exec(['sh', '-c', `mkdir -p /etc/docker/plugins; echo unix://${socket} >/etc/docker/plugins/vault.spec`])
  const file = `services:
  app: {image: busybox, command: [sleep, "1000"], secrets: [word], ${BRIEF}}
  shut: {image: busybox, command: [sleep, "1000"], secrets: [locked], ${BRIEF}}
secrets:
  word: {driver: vault, labels: {a: b}}
  locked: {driver: vault}
`
  const { code, stderr } = await deploy(file, 'vaulted', '--detach')
  t.equal(code, 0, stderr)
  t.equal((await swarmctl('secret', 'ls', '-f', 'name=vaulted_word', '--format', '{{.Driver}}')).stdout, 'vault\n')
  const read = await cluster.waitFor(
    'the secret is read',
    async () => {
      const { code, stdout } = await swarmctl('exec', 'vaulted_app', 'cat', '/run/secrets/word')
      return code === 0 ? stdout : undefined
    },
    WAIT_MS,
  )
  t.match(read, /^vaulted_word vaulted_app\.1\.[0-9a-z]{25} \{.*"a":"b".*\}$/)
  await cluster.waitFor(
    'the other task is rejected',
    async () => {
      const { stdout } = await swarmctl(
        'service',
        'ps',
        '--no-trunc',
        '--format',
        '{{.CurrentState}} {{.Error}}',
        'vaulted_shut',
      )
      return /^Rejected .*"secret vaulted_locked: driver vault: the vault is locked"$/m.test(stdout)
    },
    WAIT_MS,
  )
  await swarmctl('stack', 'rm', 'vaulted')
})

quickTest('up starts services in the order of their dependencies, and they show what they wait for', async (t) => {
  const file = (release: boolean) => `services:
  web:
    image: busybox
    pull_policy: never
    ${BRIEF}
    depends_on: {db: {condition: service_healthy}, job: {condition: service_completed_successfully}}
  db:
    image: busybox
    pull_policy: never
    ${BRIEF}
    healthcheck: {test: "${release ? 'true' : 'false'}", interval: 1s, start_period: 60s}
  job:
    image: busybox
    pull_policy: never
    command: "true"
    deploy: {mode: replicated-job}
`
  const up = (text: string, ...flags: string[]) => {
    writeFileSync(join(folder, 'compose.yaml'), `name: ordered\n${text}`)
    return leader.swarmctl(['up', ...flags], { cwd: folder, timeoutMs: WAIT_MS })
  }
  const first = await up(file(false), '--detach')
  t.equal(first.code, 0, first.stderr)
  const task = async () => (await swarmctl('service', 'ps', '--no-trunc', 'ordered_web')).stdout
  await cluster.waitFor(
    'web waits for db alone',
    async () => /Pending .*"waiting for service ordered_db to be healthy"/.test(await task()),
    WAIT_MS,
  )
  t.equal(await containerOf('ordered_web'), undefined)
  const second = await up(file(true))
  t.equal(second.code, 0, second.stderr)
  t.match(await task(), /Running/)
  t.ok(await containerOf('ordered_web'))
})
