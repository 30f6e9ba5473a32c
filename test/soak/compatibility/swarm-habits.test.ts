// What users of Docker's Swarm rely on at its edges: networks that each node creates for itself, a stack that is removed and deployed again
// at once, tasks that cannot start, and a node that leaves with containers on its networks. ENGINE is the Debian release of the manager's
// engine, or `machine`; the worker has the machine's.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { fetchFrom, type Inside, insideOf } from '../../e2e/support/inside.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { ask } from '../../e2e/support/outside.ts'
import { OUTSIDE_ANSWER, serveNames } from '../networks/outside-names.ts'

const WAIT_MS = 60_000
const release = process.env.ENGINE ?? 'sid'
t.setTimeout(1_200_000)
const engines = release === 'machine' ? {} : { n1: release }
const lab = await namedLab(t, 'e2ehabit', { managers: 1, workers: 1, engines, log: (line) => t.comment(line) })
const cluster = await Cluster.form(lab)
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
/** The first three numbers of the addresses on the lab's own network. */
const lan = n1.address.replace(/\.\d+$/, '')

const docker = async (host: LabHost, line: string): Promise<string> =>
  (await cluster.docker(host, ...line.split(' '))).trim()
const refusal = async (host: LabHost, line: string): Promise<string> =>
  (await cluster.tryDocker(host, line.split(' '), { timeoutMs: 60_000 })).stderr
const create = (service: string, rest: string): Promise<string> =>
  docker(n1, `service create -d --no-resolve-image --name ${service} ${rest}`)

function running(service: string): Promise<readonly Inside[]> {
  const everywhere = async () => {
    const found = await insideOf(cluster, service)
    return found.length === lab.hosts.length && found
  }
  return cluster.waitFor(`${service} runs everywhere`, everywhere, WAIT_MS)
}

interface Status {
  readonly State: string
  readonly Err?: string
  readonly ContainerStatus?: { readonly ExitCode: number }
}

async function statusesOf(service: string): Promise<readonly Status[]> {
  const filters = encodeURIComponent(JSON.stringify({ service: [service] }))
  return (await cluster.api<{ Status: Status }[]>(n1, 'GET', `/tasks?filters=${filters}`)).map(({ Status }) => Status)
}

const ended = (service: string): Promise<Status> =>
  cluster.waitFor(
    `a task of ${service} ends`,
    async () => (await statusesOf(service)).find(({ State }) => ['complete', 'failed', 'rejected'].includes(State)),
    WAIT_MS,
  )

t.test('each node gives a macvlan of the swarm its own configuration', async (t) => {
  const configure = (host: LabHost, first: number) =>
    docker(
      host,
      `network create --config-only --subnet ${lan}.0/24 --gateway ${lan}.1 --ip-range ${lan}.${first}/28 -o parent=eth0 here`,
    )
  const made = 'network create -d macvlan --scope swarm --attachable --config-from here lan'
  t.match(await refusal(n1, made), 'configuration network "here" does not exist')
  await configure(n1, 64)
  await docker(n1, made)
  await create('early', '--restart-condition none --constraint node.role==worker --network lan busybox true')
  t.match(await ended('early'), { State: 'rejected', Err: 'configuration network "here" does not exist' })
  await configure(n2, 128)
  // What a swarmd leaves that is killed while it reads the subnets from Engine 29.
  if ((await docker(n1, 'network inspect -f {{.IPAM.Config|len}} here')) === '0')
    await docker(n1, 'network create -d macvlan --config-from here swarmd-reads-here')

  await create('direct', '--mode global --network lan --dns 127.0.0.9 hello:1')
  for (const { host, containerId, exec } of await running('direct')) {
    const address = `${lan}.${host.name === 'n1' ? 64 : 128}`
    const answer = await cluster.waitFor(`${address} answers`, () => ask(lab, address, 8080), WAIT_MS)
    t.equal(answer.hostname, containerId.slice(0, 12), `a machine beside the hosts reaches the task of ${host.name}`)
    t.match((await exec('cat', '/etc/resolv.conf')).stdout, 'nameserver 127.0.0.11')
    t.equal(await docker(host, `inspect -f {{.HostConfig.Dns}} ${containerId}`), '[127.0.0.9]')
    t.match(await docker(host, 'network ls --format {{.Name}},{{.Driver}},{{.Scope}}'), /^lan,macvlan,swarm$/m)
    t.equal(await docker(host, 'network inspect -f {{.Options.parent}} lan'), 'eth0')
    t.match(await docker(host, 'network inspect -f {{.IPAM.Config|json}} lan'), `"Gateway":"${lan}.1"`)
    t.notMatch(await docker(host, 'network ls'), 'swarmd-reads-')
  }
  await docker(n1, 'service rm early direct')

  await docker(n2, `run -d --name plain --network lan --ip ${lan}.99 hello:1`)
  t.ok((await cluster.waitFor('a plain container answers', () => ask(lab, `${lan}.99`, 8080), WAIT_MS)).hostname)
  t.match(await refusal(n1, 'network rm lan'), /is in use by task/)
  await docker(n2, 'stop -t 0 plain')
  await docker(n1, 'network rm lan')
  await docker(n2, 'rm plain')
})

t.test('a task on a network of its node keeps its overlay and its published port', async (t) => {
  await docker(n1, 'network create -d macvlan --scope swarm --config-from here lan')
  await docker(n1, 'network create -d bridge --scope swarm bridged')
  await docker(n1, 'network create -d overlay front')
  for (const [port, network] of [
    [7500, 'lan'],
    [7501, 'bridged'],
  ] as const) {
    await create(`on-${network}`, `--mode global --network ${network} --network front -p ${port}:8080 hello:1`)
    for (const task of await running(`on-${network}`)) {
      const { client } = await cluster.waitFor(`${port} answers`, () => ask(lab, task.host.address, port), WAIT_MS)
      t.equal(client, lab.clientAddress, `${network}, ${task.host.name}`)
      t.ok((await cluster.waitFor('its name', () => fetchFrom(task, `on-${network}`), WAIT_MS)).hostname)
    }
  }
  const tasksSeen = (host: LabHost) =>
    docker(host, 'network inspect -v -f {{range(.Services)}}{{.Tasks|len}}{{end}} front')
  t.same([await tasksSeen(n1), await tasksSeen(n2)], ['22', '22'], 'a worker shows the services too')
  await docker(n1, 'service rm on-lan on-bridged')
})

t.test('a published port leaves eth0, the own name and the default route to the network of the node', async (t) => {
  t.setTimeout(300_000)
  // What the program finds at its start counts. The names of both networks sort after `ingress`.
  const look = 'ip route; ip -o -4 address show eth0; echo own $(hostname -i); exec httpd -f -p 8080 -h /etc'
  await docker(n1, 'network create -d bridge --scope swarm --attachable wide')
  for (const [port, network] of [
    [7502, 'lan'],
    [7503, 'wide'],
  ] as const) {
    const flags = `-d --no-resolve-image --init --name only-${network} --mode global --network ${network} -p ${port}:8080`
    await cluster.docker(n1, ...`service create ${flags} busybox sh -c`.split(' '), look)
    for (const { host, containerId, exec } of await running(`only-${network}`)) {
      const field = (key: string) =>
        docker(host, `inspect -f {{.NetworkSettings.Networks.${network}.${key}}} ${containerId}`)
      const [address, gateway] = [await field('IPAddress'), await field('Gateway')]
      const logs = () => docker(host, `logs ${containerId}`).then((text) => text.includes('own') && `${text}\n`)
      const seen = await cluster.waitFor('the task has looked', logs, WAIT_MS)
      t.match(seen, `default via ${gateway} dev eth0`, `${network}, ${host.name}`)
      t.match(seen, `inet ${address}/`)
      t.match(seen, `own ${address}\n`)
      const hosts = (await exec('grep', containerId.slice(0, 12), '/etc/hosts')).stdout
      t.equal(hosts, `${address}\t${containerId.slice(0, 12)}\n`)
      const page = () => host.exec(['curl', '--noproxy', '*', '-sfm3', `http://${host.address}:${port}/hostname`])
      await cluster.waitFor(`${port} answers`, async () => (await page()).code === 0, WAIT_MS)
    }
  }
  await docker(n1, 'service rm only-lan only-wide')
})

t.test('beside an internal overlay, a network of the node gives outside names', async (t) => {
  t.setTimeout(300_000)
  await serveNames(t, lab.clientAddress, (argv) => lab.clientArgv(argv))
  await docker(n1, 'network create -d overlay --internal --attachable inner')
  await docker(n1, 'network create -d bridge --scope swarm --internal closed')
  const lookup = ['nslookup', '-type=a', '-timeout=20', 'outside.test.']
  const flags = `--dns ${lab.clientAddress} --network inner`
  for (const network of ['lan', 'wide', 'bridge', 'closed']) {
    await create(`ask-${network}`, `--init --mode global ${flags} --network ${network} busybox sleep 999`)
    for (const { host, exec } of await running(`ask-${network}`))
      t.equal((await exec(...lookup)).stdout.includes(OUTSIDE_ANSWER), network !== 'closed', `${network}, ${host.name}`)
    await docker(n1, `service rm ask-${network}`)
  }
  for (const host of lab.hosts) {
    await docker(host, `run -d --name asks ${flags} busybox sleep 999`)
    await docker(host, 'network connect wide asks')
    t.match((await host.docker(['exec', 'asks', ...lookup])).stdout, OUTSIDE_ANSWER, `a plain container, ${host.name}`)
    await docker(host, 'rm -f asks')
  }
})

t.test('a stopped container starts after the engine has pruned its network of the node', async (t) => {
  t.setTimeout(300_000)
  await docker(n1, 'network create -d macvlan --scope swarm --attachable --config-from here home')
  await docker(n1, 'network rm lan')
  for (const host of lab.hosts) {
    const hasNot = async () => !(await host.docker(['network', 'ls'], { to: 'engine' })).stdout.includes('macvlan')
    await cluster.waitFor('the subnet is free', hasNot, WAIT_MS)
    const address = `${lan}.${host === n1 ? 97 : 98}`
    await docker(host, `run -d --name home --network home --ip ${address} hello:1`)
    await docker(host, 'run -d --name wide --network wide hello:1')
    await docker(host, 'stop -t 0 home wide')
    t.match((await host.docker(['network', 'prune', '--force'], { to: 'engine' })).stdout, /^home$/m)
    await docker(host, 'start home wide')
    t.ok((await cluster.waitFor(`${address} answers`, () => ask(lab, address, 8080), WAIT_MS)).hostname)
    await docker(host, 'rm -f home wide')
  }
})

t.test('a stack is removed with its network, and runs again while its old tasks still stop', async (t) => {
  const file = join(t.testdir(), 'stack.yml')
  const slow = `{image: busybox, command: [sh, -c, 'trap "" TERM; sleep 3600'], stop_grace_period: 1h, deploy: {mode: global}}`
  writeFileSync(file, `version: "3.8"\nservices:\n  slow: ${slow}\n  web: {image: "hello:1", deploy: {mode: global}}\n`)
  const deploy = () => docker(n1, `stack deploy --resolve-image never -c ${file} shop`)
  await deploy()
  const old = await running('shop_slow')
  await running('shop_web')
  t.match(await docker(n1, 'stack rm shop'), 'Removing network shop_default')
  t.notMatch(await docker(n1, 'network ls'), 'shop_default')
  await deploy()
  const tasks = await running('shop_web')
  t.same(
    (await statusesOf('shop_web')).map(({ State }) => State),
    ['running', 'running'],
    'at the first attempt',
  )
  for (const { host, containerId } of old) await docker(host, `kill ${containerId}`)
  for (const task of tasks) {
    const names = new Set<string>()
    await cluster.waitFor(
      'both answer',
      async () => names.add((await fetchFrom(task, 'web')).hostname).size === 2,
      WAIT_MS,
    )
  }
  const slowOnes = await running('shop_slow')
  await docker(n1, 'stack rm shop')
  for (const { host, containerId } of slowOnes) await docker(host, `kill ${containerId}`)
})

t.test('a task that cannot start has the exit code of its engine', async (t) => {
  const once = '--restart-condition none'
  await create('absent', `${once} busybox /absent`)
  await create('nobody', `${once} --user absent busybox true`)
  await create('small', `${once} --reserve-memory 5m busybox true`)
  await create('above', `${once} --reserve-memory 64m --limit-memory 32m busybox true`)
  t.match(await ended('absent'), { State: 'failed', ContainerStatus: { ExitCode: 127 } })
  t.match(await ended('nobody'), { State: 'failed', ContainerStatus: { ExitCode: 128 } })
  for (const service of ['small', 'above'])
    t.equal((await ended(service)).State, 'complete', 'a reservation stops none')
})

t.test('a job runs after the engine has pruned its network', async (t) => {
  await docker(n1, 'network create -d overlay nightly')
  const job =
    '--mode replicated-job --restart-condition none --constraint node.role==worker --network nightly busybox true'
  for (const service of ['before', 'after']) {
    await create(service, job)
    t.match(await ended(service), { State: 'complete' })
    await n2.docker(['network', 'prune', '--force'], { to: 'engine' })
  }
})

t.test('a container that has not started takes the settings of a later connect', async (t) => {
  await docker(n1, 'network create -d overlay --attachable open')
  for (const host of lab.hosts) {
    await docker(host, `create --name late-${host.name} --network open hello:1`)
    await docker(host, `network connect --alias other open late-${host.name}`)
    await docker(host, `start late-${host.name}`)
    const { NetworkSettings } = await cluster.api<{ NetworkSettings: { Networks: { open: { Aliases: string[] } } } }>(
      host,
      'GET',
      `/v1.43/containers/late-${host.name}/json`,
    )
    t.same(NetworkSettings.Networks.open.Aliases.slice(0, -1), ['other'], 'beside its short id')
  }
})

t.test('a node that leaves disconnects its containers, which continue', async (t) => {
  for (const host of [n2, n1]) {
    await docker(host, 'run --name ended --network open busybox true')
    await docker(host, 'swarm leave --force')
    const shown = await docker(host, `inspect -f {{.State.Status}},{{.NetworkSettings.Networks|len}} late-${host.name}`)
    t.equal(shown, 'running,0')
    const { stdout } = await host.docker(['network', 'ls', '--format', '{{.Name}}'], { to: 'engine' })
    t.same(stdout.trim().split('\n').sort(), ['bridge', 'docker_gwbridge', 'here', 'host', 'none'])
  }
})
