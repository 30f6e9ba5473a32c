// Tasks that share a network namespace or volumes, and health checks by the service's own name, on real processes.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'

const LONG = { timeout: 300_000 }
const BOX = 'image: busybox, pull_policy: never, stop_grace_period: 1s, deploy: {update_config: {monitor: 1s}'

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2epods'
const dir = defaultLabDir(name)
t.setTimeout(900_000)
t.teardown(() => Lab.down({ name, dir }))
const folder = mkdtempSync(join(projectRoot, `.build/${name}-`))
t.teardown(() => rmSync(folder, { recursive: true }))
const lab = await Lab.up({ name, dir, managers: 1, workers: 1 })
const n1 = lab.host('n1')
const cluster = await Cluster.form(lab)
const swarmctl = (...words: string[]): Promise<string> => cluster.swarmctl(n1, ...words)
const exec = (service: string, script: string): Promise<string> => swarmctl('exec', service, '--', 'sh', '-c', script)
const nodeOf = async (service: string): Promise<string> =>
  (await swarmctl('service', 'ps', '-f', 'desired-state=running', '--format', '{{.Node}}', service)).trim()

function fileWith(text: string): string {
  const file = join(folder, 'compose.yaml')
  writeFileSync(file, text)
  return file
}

/** What the joiner serves on the owner's port: one line for each of its starts. */
async function starts(): Promise<number> {
  const { stdout } = await lab.client(['curl', '-s', '-m2', `http://${n1.address}:8080/starts`])
  return stdout.split('\n').filter((line) => line === 'started').length
}

async function hasStarted(times: number): Promise<void> {
  await cluster.waitFor(`start ${times} of the joiner`, async () => (await starts()) === times, 120_000)
}

function up(version: number): Promise<string> {
  const file = fileWith(`services:
  vpn: {${BOX}}, command: [sleep, ${version}d], ports: ["8080:80"], volumes: [/state],
    healthcheck: {test: "true", interval: 1s}}
  app: {${BOX}}, network_mode: "service:vpn", volumes: [/data], depends_on: {vpn: {condition: service_healthy}},
    command: [sh, -c, "echo started >> /data/starts; exec httpd -f -h /data"]}
  reader: {${BOX}}, command: [sleep, 1d], volumes_from: ["app:ro"]}
`)
  return swarmctl('up', '--resolve-image=never', '-f', file, '-p', 'pod')
}

async function namespaces(): Promise<number> {
  const both = await Promise.all(['pod_vpn', 'pod_app'].map((service) => exec(service, 'readlink /proc/self/ns/net')))
  return new Set(both).size
}

t.test('a health check passes by every name of its own service', LONG, async (t) => {
  const check = 'for n in api own_api www; do wget -qO- http://$$n/ || exit 1; done'
  const file = fileWith(`services:
  api: {${BOX}}, command: [sh, -c, "echo ok > /tmp/index.html; exec httpd -f -h /tmp"],
    networks: {default: {aliases: [www]}}, healthcheck: {test: '${check}', interval: 1s, retries: 20}}
`)
  await swarmctl('stack', 'deploy', '--resolve-image=never', '--timeout=90s', '-c', file, 'own')
  const virtual = await swarmctl('service', 'inspect', '-f', '{{(index .Endpoint.VirtualIPs 0).Addr}}', 'own_api')
  const isVirtual = async (): Promise<boolean> =>
    (await exec('own_api', 'ping -c1 -W1 api; true')).includes(`(${virtual.split('/')[0]})`)
  t.ok(await cluster.waitFor('the healthy task gets the virtual address', isVirtual, 30_000))
  await swarmctl('stack', 'rm', 'own')
})

t.test("a joiner serves its owner's port, and shares its namespace and volumes", LONG, async (t) => {
  await up(1)
  await hasStarted(1)
  t.equal(await namespaces(), 1)
  t.match(await exec('pod_app', 'ping -c1 reader'), /1 packets received/, "it has the owner's names")
  t.match(await exec('pod_reader', 'cat /data/starts; touch /data/x 2>&1; true'), /^started\n.*Read-only/)
  t.match(
    await swarmctl('run', 'pod_app', '--', 'wget', '-qO-', 'http://127.0.0.1/starts'),
    /^started/,
    'run joins too',
  )
})

t.test('the joiner follows its owner through an update, a crash and a drain, with its data', LONG, async (t) => {
  await up(2)
  await hasStarted(2)
  const host = lab.host(await nodeOf('pod_vpn'))
  await cluster.docker(host, 'kill', (await cluster.docker(host, 'ps', '-qf', 'name=pod_vpn')).trim())
  await hasStarted(3)
  await swarmctl('node', 'update', '--availability=drain', host.name)
  await hasStarted(4)
  t.not(await nodeOf('pod_app'), host.name)
  t.equal(await namespaces(), 1)
  t.notMatch(await swarmctl('service', 'ps', 'pod_app'), /Failed|Rejected/)
})

t.test('a joiner without an owner stops, and says why', LONG, async (t) => {
  await swarmctl('service', 'scale', '-d', 'pod_vpn=0')
  const waits = async (): Promise<boolean> =>
    /waiting for service pod_vpn to start/.test(await swarmctl('why', 'pod_app'))
  await cluster.waitFor('the joiner waits', waits, 60_000)
  for (const host of lab.hosts) t.equal(await cluster.docker(host, 'ps', '-qf', 'name=pod_app'), '')
})

t.test('a joiner that never listens holds its update, and its pod gets no requests', LONG, async (t) => {
  const deploy = (command: string, ...flags: readonly string[]): Promise<string> => {
    const file = fileWith(`services:
  vpn: {${BOX}, replicas: 2}, command: [sleep, 1d], ports: ["8081:80"]}
  app: {${BOX}, replicas: 2, labels: {io.swarmctl.network-of: deaf_vpn}}, command: ${command}}
`)
    return swarmctl('stack', 'deploy', '--resolve-image=never', ...flags, '-c', file, 'deaf')
  }
  await deploy('httpd -f -h /etc', '--timeout=120s')
  await deploy('sleep 1d', '--detach')
  const holds = async (): Promise<boolean> =>
    /update holds: .* does not listen on port 80/.test(await swarmctl('why', 'deaf_app'))
  await cluster.waitFor('the update holds', holds, 120_000)
  const ask = `for i in $(seq 20); do curl -fsS -m5 http://${n1.address}:8081/hostname || exit 1; done`
  t.match(await lab.client(['sh', '-c', ask]), { code: 0 })
})
