// Tasks with a role for the Docker socket: the real Traefik and Prometheus find their targets through it, and it fails closed.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { fromConda } from '../../../lab/image-sources.ts'
import { Lab } from '../../../lab/lab.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'

const DEADLINE_MS = 180_000
const ROLE = 'io.swarmctl.docker-socket.role'
const [traefik, prometheus] = [fromConda('traefik'), fromConda('prometheus')]
const missing = (program: string | undefined) => ({
  skip: !program && 'run "scripts/deps.sh --soak"',
  timeout: 600_000,
})
const LONG = { timeout: 600_000 }

const name = 'e2esocket'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
t.teardown(() => Lab.down({ name, dir }))
const folder = mkdtempSync(join(projectRoot, `.build/${name}-`))
t.teardown(() => rmSync(folder, { recursive: true }))
const lab = await Lab.up({ name, dir, managers: 1, workers: 1 })
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
const cluster = await Cluster.form(lab)
const swarmctl = (...words: string[]) => cluster.swarmctl(n1, ...words)
const until = <T>(what: string, fact: () => Promise<T | false | undefined | ''>) =>
  cluster.waitFor(what, fact, DEADLINE_MS)

function file(fileName: string, text: string): string {
  writeFileSync(join(folder, fileName), text)
  return join(folder, fileName)
}

const deploy = (stack: string, text: string) =>
  swarmctl('stack', 'deploy', '-d', '--resolve-image=never', '-c', file(`${stack}.yml`, text), stack)

/** A service whose task does nothing, as a user without rights. */
function probe(service: string, host: LabHost, ...flags: string[]): Promise<string> {
  const mount = '--mount=type=bind,source=//var/run/./docker.sock,target=/api.sock,readonly'
  const fixed = ['--user=65534', '--stop-grace-period=1s', `--constraint=node.hostname==${host.name}`, mount]
  return swarmctl('service', 'create', '-d', '--no-resolve-image', `--name=${service}`, ...fixed, ...flags, 'hello:1')
}

function containerOf(service: string, host: LabHost): Promise<string> {
  const filter = `label=com.docker.swarm.service.name=${service}`
  return until(`${service} runs`, async () => (await host.docker(['ps', '-q', '--filter', filter])).stdout.trim())
}

const REQUEST = `const [method, path] = process.argv.slice(1)
require('http').request({ socketPath: '/api.sock', method, path }, (answer) => {
  process.stdout.write(answer.statusCode + ' ')
  answer.pipe(process.stdout)
}).on('error', ({ code }) => console.log(code)).end()`

/** The status and the body of a request from inside the container. */
async function ask(host: LabHost, container: string, method: string, path: string): Promise<string> {
  const { stdout, stderr } = await host.docker(['exec', container, 'node', '-e', REQUEST, method, path])
  return stdout + stderr
}

async function curl(url: string, ...flags: string[]): Promise<string> {
  return (await lab.client(['curl', '-s', '-m5', ...flags, url])).stdout
}

await swarmctl('network', 'create', '-d', 'overlay', 'front')
const site = (host: string): string => `
services:
  web:
    image: hello:1
    environment: { VERSION: ${host}, PASSWORD: hunter2 }
    networks: [front]
    deploy:
      placement: { constraints: [node.hostname==n1] }
      labels:
        traefik.http.routers.${host}.rule: Host(\`${host}.test\`)
        traefik.http.services.${host}.loadbalancer.server.port: "8080"
networks:
  front: { external: true }
`
await deploy('shop', site('shop'))

t.test('case 39: a task with a role has that role alone, whatever the cluster gives other tasks', LONG, async (t) => {
  await swarmctl('swarm', 'update', '--label-add=io.swarmctl.task-docker-socket=engine')
  await probe('probe', n1, `--label=${ROLE}=viewer`)
  const container = await containerOf('probe', n1)
  const as = (method: string, path: string) => ask(n1, container, method, path)
  t.match(await as('GET', '/swarmd/whoami'), /^200 .*"Kind":"service","Name":"probe","Role":"viewer"/)
  t.match(await as('GET', '/services/shop_web'), /^200 (?!.*hunter2).*PASSWORD/)
  for (const [method, path] of [
    ['GET', '/swarm/unlockkey'],
    ['POST', '/containers/create'],
    ['DELETE', '/services/shop_web'],
    ['GET', '/services/shop_web/logs?stdout=1'],
  ] as const) {
    t.match(await as(method, path), /^403 /, `${method} ${path}`)
  }
  const asNobody = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', 'ls', '/run/swarmd/role-sockets']
  t.match(await n1.exec(asNobody), { stderr: /Permission denied/ }, 'no user of the node reaches the socket')

  await swarmctl(
    'service',
    'update',
    '-d',
    `--label-add=${ROLE}=operator`,
    '--label-add=io.swarmctl.docker-socket.stacks=blog',
    'probe',
  )
  t.match(await as('GET', '/swarmd/whoami'), /"Role":"operator","AllStacks":false,"Stacks":\["blog"\]/, 'at once')
  t.match(await as('GET', '/services/shop_web'), /^404 /)

  for (const stop of [() => n1.stopSwarmd(), () => n1.killSwarmd()]) {
    await stop()
    await n1.startSwarmd()
    const answer = await until('the socket answers', async () => /^200.*/.exec(await as('GET', '/swarmd/whoami'))?.[0])
    t.match(answer, /"Name":"probe","Role":"operator"/, 'after a restart of swarmd')
  }
  await swarmctl('service', 'rm', 'probe')
  await until('its socket is gone', async () => (await n1.exec(['ls', '/run/swarmd/role-sockets'])).stdout === '')
  t.notMatch((await n1.exec(['cat', '/proc/self/mountinfo'])).stdout, 'role-sockets')
  await swarmctl('swarm', 'update', '--label-rm=io.swarmctl.task-docker-socket')
})

t.test('case 39: a running task that gets a role is replaced', LONG, async (t) => {
  await probe('late', n1)
  const before = await containerOf('late', n1)
  await swarmctl('service', 'update', `--label-add=${ROLE}=viewer`, '--update-monitor=1ms', '--quiet', 'late')
  const after = await containerOf('late', n1)
  t.not(after, before)
  t.match(await ask(n1, after, 'GET', '/swarm/unlockkey'), /^403 /)
  await swarmctl('service', 'rm', 'late')
})

const rejected = (service: string, text: string) =>
  until(`${service} is rejected`, async () => (await swarmctl('service', 'ps', '--no-trunc', service)).includes(text))

t.test('case 39: a link to the engine’s socket rejects the task', LONG, async (t) => {
  await n1.exec(['ln', '-s', '/run/docker.sock', join(folder, 'link')])
  await probe('linked', n1, `--label=${ROLE}=viewer`, `--mount=type=bind,source=${join(folder, 'link')},target=/other`)
  t.ok(await rejected('linked', 'would give the task a socket without its role'))
  await swarmctl('service', 'rm', 'linked')
})

t.test('case 39: a worker answers only ping and version', LONG, async (t) => {
  await probe('far', n2, `--label=${ROLE}=viewer`, '--label=io.swarmctl.restart.max-delay=0s')
  const container = await containerOf('far', n2)
  for (const path of ['/_ping', '/version']) t.match(await ask(n2, container, 'GET', path), /^200 /, path)
  for (const path of ['/services', '/containers/json', '/info', '/events', '/networks', '/images/json']) {
    t.match(await ask(n2, container, 'GET', path), /^503 .*This node is not a swarm manager/, path)
  }
  await swarmctl('service', 'rm', 'far')
})

t.test('Traefik routes by the labels of services, as a viewer', missing(traefik), async (t) => {
  await deploy(
    'edge',
    `
services:
  traefik:
    image: hello:1
    entrypoint: [/traefik]
    command: [--entrypoints.web.address=:8000, --providers.swarm, --providers.swarm.network=front, --providers.swarm.refreshSeconds=1,
      --providers.swarm.exposedByDefault=true, --global.checkNewVersion=false]
    user: "65534"
    ports: ["8000:8000"]
    networks: [front]
    volumes: ["${traefik}:/traefik:ro", "/var/run/docker.sock:/var/run/docker.sock:ro"]
    deploy:
      placement: { constraints: [node.role==manager] }
      labels: { ${ROLE}: viewer, traefik.enable: "false" }
networks:
  front: { external: true }
`,
  )
  const served = (host: string) =>
    until(`${host} is served`, async () =>
      (await curl(`http://${n1.address}:8000`, `-HHost: ${host}.test`)).includes(`version=${host}`),
    )
  t.ok(await served('shop'))
  await n1.restartSwarmd()
  await until('the manager leads', () => swarmctl('node', 'ls'))
  await deploy('blog', site('blog'))
  t.ok(await served('blog'), 'a service from after the restart of swarmd')
  await swarmctl('service', 'rm', 'edge_traefik')
})

t.test('Prometheus discovers nodes, and the services and tasks of its stacks', missing(prometheus), async (t) => {
  const jobs = ['nodes', 'services', 'tasks'].map((role) => ({
    job_name: role,
    dockerswarm_sd_configs: [{ host: 'unix:///var/run/docker.sock', role, refresh_interval: '1s' }],
    // It only discovers, and scrapes nothing.
    relabel_configs: [{ action: 'drop' }],
  }))
  await deploy(
    'watch',
    `
services:
  prometheus:
    image: hello:1
    entrypoint: [/prometheus]
    command: [--config.file=/settings, --storage.tsdb.path=/dev/shm/data]
    user: "65534"
    ports: ["9090:9090"]
    configs: [settings]
    volumes: ["${prometheus}:/prometheus:ro", "/var/run/docker.sock:/var/run/docker.sock:ro"]
    deploy:
      placement: { constraints: [node.role==manager] }
      labels: { ${ROLE}: viewer, io.swarmctl.docker-socket.stacks: shop }
configs:
  settings: { file: ${file('prometheus.json', JSON.stringify({ scrape_configs: jobs }))} }
`,
  )
  const found = await until('all three kinds are discovered', async () => {
    const { data } = JSON.parse(await curl(`http://${n1.address}:9090/api/v1/targets`)) as {
      data: { droppedTargets: { discoveredLabels: Record<string, string> }[] }
    }
    const names = data.droppedTargets.map(({ discoveredLabels: labels }) => {
      const own = labels.__meta_dockerswarm_service_name ?? labels.__meta_dockerswarm_node_hostname
      return `${labels.job} ${own}`
    })
    return ['nodes', 'services', 'tasks'].every((job) => names.some((one) => one.startsWith(job))) && names
  })
  t.same([...new Set(found)].sort(), ['nodes n1', 'nodes n2', 'services shop_web', 'tasks shop_web'])
})
