// Debian's nginx, HAProxy and RabbitMQ, set up as their makers' guides for Docker Swarm say. The containers get the programs from their
// host's /usr, since no image can be pulled. ENGINES as in twin.test.ts.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { insideOf } from '../../e2e/support/inside.ts'
import { ask } from '../../e2e/support/outside.ts'

const WAIT_MS = 600_000
const DEBIAN = ['/usr:/usr:ro', '/usr/lib:/lib:ro', '/usr/lib64:/lib64:ro']

const name = 'e2ereal'
const dir = defaultLabDir(name)
const folder = mkdtempSync(join(tmpdir(), 'real-programs-'))
t.setTimeout(2_400_000)
t.teardown(async () => {
  await Lab.down({ name, dir })
  rmSync(folder, { recursive: true })
})
const lend = join(projectRoot, 'test/soak/support/lend-packages.sh')
await must([lend, 'unpack', folder, 'nginx', 'haproxy', 'rabbitmq-server'])
await must(['chmod', '755', folder])
const releases = (process.env.ENGINES ?? 'machine,sid').split(',')
const engines = Object.fromEntries(
  releases.flatMap((one, at) => (one === 'machine' ? [] : [[`n${at + 1}`, one] as const])),
)
const lab = await Lab.up({ name, dir, managers: 1, workers: 1, engines })
for (const host of lab.hosts) await must(host.execArgv([lend, 'mount', folder]))
const cluster = await Cluster.form(lab)
const n1 = cluster.manager()

/** Deploys a stack whose service `main` has Debian's programs, and `config` as /main.conf. */
async function deploy(stack: string, config: string, main: object, others: object = {}): Promise<void> {
  writeFileSync(join(folder, `${stack}.conf`), config)
  const own = { image: 'busybox', volumes: DEBIAN, configs: [{ source: 'main', target: '/main.conf' }], ...main }
  const file = join(folder, `${stack}.yml`)
  writeFileSync(
    file,
    JSON.stringify({ services: { main: own, ...others }, configs: { main: { file: `${stack}.conf` } } }),
  )
  await cluster.swarmctl(n1, 'stack', 'deploy', '--resolve-image=never', '-c', file, stack)
}

/** Waits until the proxy on each host spreads its requests over this many tasks, all of this version. */
async function spreads(port: number, count: number, version: string): Promise<void> {
  for (const host of lab.hosts) {
    const isSpread = async () => {
      const answers = []
      for (let number = 0; number < 4 * count; number++) answers.push(await ask(lab, host.address, port))
      return (
        new Set(answers.map(({ hostname }) => hostname)).size === count &&
        answers.every((one) => one.version === version)
      )
    }
    await cluster.waitFor(`${count} tasks of version ${version} answer on ${host.name}`, isSpread, WAIT_MS)
  }
}

const NGINX = `daemon off; user root root; pid /tmp/nginx.pid; error_log stderr;
events {}
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((use) => `${use}_temp_path /tmp/${use};`).join(' ')}
  resolver 127.0.0.11 valid=1s;
  server { listen 80; location / { set $backend app; proxy_pass http://$backend:8080; } }
}
`

const HAPROXY = `resolvers docker
  nameserver engine 127.0.0.11:53
  hold valid 1s
defaults
  mode http
  timeout connect 5s
  timeout client 30s
  timeout server 30s
listen web
  bind :80
  balance roundrobin
  server-template app- 5 app:8080 check resolvers docker init-addr libc,none
`

for (const [stack, port, config, command, mode] of [
  ['nginx', 8081, NGINX, 'nginx -e stderr -c /main.conf', 'vip'],
  ['haproxy', 8082, HAPROXY, 'haproxy -f /main.conf', 'dnsrr'],
] as const) {
  t.test(`${stack} with the resolver 127.0.0.11 follows a service that grows and is updated`, async (t) => {
    t.setTimeout(900_000)
    const proxy = { command, ports: [{ target: 80, published: port, mode: 'host' }], deploy: { mode: 'global' } }
    await deploy(stack, config, proxy, { app: { image: 'hello:1', deploy: { replicas: 2, endpoint_mode: mode } } })
    await t.resolves(spreads(port, 2, '1'))
    await cluster.swarmctl(
      n1,
      'service',
      'update',
      '-d',
      '--no-resolve-image',
      '--replicas=3',
      '--image=hello:2',
      `${stack}_app`,
    )
    await t.resolves(spreads(port, 3, '2'))
    await cluster.swarmctl(n1, 'stack', 'rm', stack)
  })
}

const RABBITS = [1, 2, 3].map((slot) => `rabbit@rabbit-${slot}`)
const RABBITMQ = `cluster_formation.peer_discovery_backend = classic_config
${RABBITS.map((node, at) => `cluster_formation.classic_config.nodes.${at + 1} = ${node}`).join('\n')}
log.console = true
log.file = false
`

t.test('three RabbitMQ nodes find each other by their host names', async (t) => {
  t.setTimeout(1_200_000)
  const environment = {
    HOME: '/tmp',
    LANG: 'C.UTF-8',
    RABBITMQ_CONFIG_FILE: '/main.conf',
    RABBITMQ_MNESIA_BASE: '/tmp/mnesia',
    RABBITMQ_LOG_BASE: '/tmp/log',
    RABBITMQ_ERLANG_COOKIE: 'shared-by-the-three',
    ERL_FLAGS: '+S 1:1 +sbwt none',
  }
  const programs = '/usr/lib/rabbitmq/bin'
  await deploy('queue', RABBITMQ, {
    command: `${programs}/rabbitmq-server`,
    hostname: 'rabbit-{{.Task.Slot}}',
    environment,
  })
  const members = async (count: number) => {
    const tasks = await insideOf(cluster, 'queue_main')
    const logs = await Promise.all(tasks.map(({ host, containerId }) => host.docker(['logs', containerId])))
    return logs.filter(({ stdout }) => stdout.includes('Server startup complete')).length === count && tasks
  }
  // as the guide says: nodes that start at the same moment may each form a cluster
  await cluster.waitFor('the first node has started', () => members(1), WAIT_MS)
  await cluster.swarmctl(n1, 'service', 'scale', '-d', 'queue_main=3')
  const tasks = await cluster.waitFor('all nodes have started', () => members(3), WAIT_MS)
  t.equal(new Set(tasks.map(({ host }) => host)).size, 2, 'on both hosts')
  const { stdout } = await tasks[2]!.exec(`${programs}/rabbitmqctl`, 'cluster_status', '--formatter', 'json')
  // a warning about the cookie comes first
  t.same(
    (JSON.parse(stdout.slice(stdout.indexOf('{"'))) as { running_nodes: string[] }).running_nodes.toSorted(),
    RABBITS,
  )
})
