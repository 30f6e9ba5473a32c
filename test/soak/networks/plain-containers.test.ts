// Plain containers that join and leave overlays, on an old and a new engine: their egress link, ports, names and addresses.
// ENGINE is the Debian release or the folder of the worker's engine; the manager has the machine's.
// A run takes one of the two hosts for the scenarios (sampler.ts).

import t, { type Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { clientAddress } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { ask } from '../../e2e/support/outside.ts'
import { sampler } from '../support/sampler.ts'
import { OUTSIDE_ANSWER, serveNames } from './outside-names.ts'

const name = 'e2eplain'
t.setTimeout(1_200_000)
const engines = { n2: process.env.ENGINE ?? 'sid' }
const config = { dns: [clientAddress(name)] }
const lab = await namedLab(t, name, { managers: 1, workers: 1, engines, engineConfigs: { n1: config, n2: config } })
const cluster = await Cluster.form(lab)

for (const flags of ['--subnet 10.63.1.0/24 --label keep shared', '--internal --label keep int', '--label keep second'])
  await cluster.docker(lab.host('n1'), ...`network create -d overlay --attachable ${flags}`.split(' '))

/** Counts what a container sends to the gateway of `shared`. Once it has left, the engine waits 4 s for each such query. */
async function countSentToGateway(host: LabHost, container: string): Promise<() => Promise<string>> {
  const sandbox = await cluster.docker(host, 'inspect', '-f', '{{.NetworkSettings.SandboxKey}}', container)
  const nft = (script: string) => host.exec(['nsenter', `--net=${sandbox.trim()}`, 'nft', script])
  await nft('table ip seen { chain out { type filter hook postrouting priority 0; ip daddr 10.63.1.1 counter; }; }')
  return async () => (await nft('list table ip seen')).stdout
}

const someOf = sampler(t)
for (const host of someOf(lab.hosts)) {
  /** Runs the lines one after another, and returns what the last one prints. */
  const docker = async (...lines: string[]): Promise<string> => {
    let printed = ''
    for (const line of lines) printed = await cluster.docker(host, ...line.split(' '))
    return printed.trim()
  }
  const inside = async (script: string): Promise<string> =>
    (await host.docker(['run', '--rm', '--network', 'container:box', 'busybox', 'sh', '-c', script])).stdout
  const routes = () => inside('ip route')
  const answers = (port: number) => cluster.waitFor(`port ${port} answers`, () => ask(lab, host.address, port), 30_000)
  const scenario = (title: string, run: (t: Test) => Promise<void>) =>
    t.test(`${host.name}: ${title}`, async (t) => {
      t.setTimeout(300_000)
      // The engine can refuse to remove a container at the moment when it restarts it.
      t.teardown(() =>
        cluster.waitFor('box is removed', async () => (await host.docker(['rm', '-f', 'box'])).code === 0, 60_000),
      )
      await run(t)
    })
  await docker('network create br')

  scenario('an overlay takes over the ports and egress of a bridge', async (t) => {
    await docker('run -d --name box --network br -p 9201:8080 hello:1', 'network connect shared box')
    t.notMatch(await routes(), 'ethgw')
    for (const line of ['network disconnect br box', 'restart -t 0 box']) {
      await docker(line)
      t.match(await routes(), /^default .* ethgw0/m)
      await answers(9201)
    }
  })

  scenario('a container gets its only network before its start', async (t) => {
    await docker(
      'create --name box -p 9300:8080 hello:1',
      'network disconnect bridge box',
      'network connect shared box',
    )
    await docker('start box')
    t.match(await routes(), /^default .* ethgw0/m)
    await answers(9300)
  })

  scenario('the egress link comes and goes with the overlay that is not internal', async (t) => {
    await docker('run -d --name box --network int busybox', 'network connect shared box')
    t.match(await routes(), /^default .* ethgw0/m)
    t.notMatch(await docker('exec box cat /etc/hosts'), /^100\./m, 'the own name does not mean the way out')
    await docker('network disconnect shared box')
    t.notMatch(await routes(), /default|ethgw/)
  })

  scenario('a container without its overlay is cut off', async (t) => {
    await docker('run -d --name box --network shared -p 9200:8080 hello:1')
    await answers(9200)
    for (const line of ['network disconnect shared box', 'network connect int box', 'restart -t 0 box']) {
      await docker(line)
      t.notMatch(await routes(), /default|ethgw/, line)
      await t.rejects(ask(lab, host.address, 9200))
    }
  })

  scenario('a container without networks starts on its first one again', async (t) => {
    await docker('run -d --name box --network shared busybox')
    for (const lines of [['restart -t 0 box'], ['stop -t 0 box', 'start box']]) {
      await docker('network disconnect shared box', ...lines)
      t.match(await routes(), /^default .* ethgw0.*^10\.63\.1\.0/ms)
    }
  })

  scenario('a container that moves to a bridge keeps outside names and its own', async (t) => {
    await serveNames(t, host.address, (argv) => host.execArgv(argv))
    await docker(`run -d --name box --dns ${host.address} --network shared busybox`, 'network connect br box')
    for (const line of ['network disconnect shared box', 'restart -t 0 box']) {
      await docker(line)
      t.match(await inside('nslookup -type=a -timeout=20 outside.test.'), OUTSIDE_ANSWER, line)
      const own = await docker('inspect -f {{.NetworkSettings.Networks.br.IPAddress}}\t{{.Config.Hostname}} box')
      t.match(await docker('exec box cat /etc/hosts'), own)
      t.equal(await docker('inspect -f {{.HostConfig.Dns}} box'), `[${host.address}]`)
    }
  })

  scenario("without --dns, it keeps the engine's name servers", async (t) => {
    await serveNames(t, lab.clientAddress, (argv) => lab.clientArgv(argv))
    await docker('run -d --name box --network shared busybox', 'network connect br box')
    for (const line of ['top box', 'network disconnect shared box', 'restart -t 0 box']) {
      await docker(line)
      const startMs = performance.now()
      t.match(await inside('nslookup -type=a -timeout=20 outside.test.'), OUTSIDE_ANSWER, line)
      t.comment(`${Math.round(performance.now() - startMs)} ms`)
      t.equal(await docker('inspect -f {{.HostConfig.Dns}} box'), '[]')
    }
  })

  scenario('a container with a port keeps outside names when it leaves its first overlay', async (t) => {
    await serveNames(t, lab.clientAddress, (argv) => lab.clientArgv(argv))
    const lookup = () => inside('nslookup -type=a -timeout=20 outside.test.')
    for (const own of [[], [lab.clientAddress]]) {
      const run = [
        'run -d --name box --network shared -p 9016:80',
        ...own.map((one) => `--dns ${one}`),
        'busybox',
      ].join(' ')
      await docker(run, 'network connect second box')
      for (const line of ['network disconnect shared box', 'restart -t 0 box']) {
        await docker(line)
        t.match(await lookup(), OUTSIDE_ANSWER, line)
        t.equal(await docker('inspect -f {{.HostConfig.Dns}},{{.Config.Labels|len}} box'), `[${own.join()}],0`)
      }
      await docker('rm -f box', run, 'network connect br box', 'network disconnect shared box')
      const sent = await countSentToGateway(host, 'box')
      t.match(await lookup(), OUTSIDE_ANSWER)
      t.match(await sent(), 'packets 0 ')
      await docker('rm -f box')
    }
  })

  const engine = async (line: string) => (await host.docker(line.split(' '), { to: 'engine' })).stdout.trim()

  scenario("a stopped container starts after the engine's prune, with its address and names", async (t) => {
    const gatewayBridge = () => engine('network inspect -f {{range(.IPAM.Config)}}{{.Subnet}}{{end}} docker_gwbridge')
    const subnet = await cluster.waitFor('docker_gwbridge exists', gatewayBridge, 90_000)
    const address = () => docker('inspect -f {{.NetworkSettings.Networks.shared.IPAMConfig.IPv4Address}} box')
    const prune = async () =>
      t.match(await engine('network prune -f --filter label=io.swarmctl.network.id'), /^shared$/m)
    for (const ports of [' -p 9050:8080', '']) {
      await docker(`create --name box --network shared --network-alias kept${ports} hello:1`)
      const before = await address()
      await prune()
      await docker('start box', 'stop -t 0 box')
      await prune()
      await docker('start box', 'stop -t 0 box')
      await prune()
      await cluster.waitFor('the engine alone starts it', async () => (await engine('start box')) === 'box', 30_000)
      t.equal(await address(), before)
      t.match(await inside('nslookup -type=a kept.'), before)
      t.match(await routes(), /^default .* ethgw0/m)
      if (ports) await answers(9050)
      t.equal(await gatewayBridge(), subnet)
      await docker('rm -f box')
    }
  })

  scenario('the names of a container resolve only until it stops', async (t) => {
    t.teardown(() => host.docker(['rm', '-f', 'twin']))
    for (const one of ['box', 'twin'])
      await docker(`run -d --init --name ${one} --network shared --network-alias pool busybox sleep 999`)
    // Not `inside`: the start of another container would make swarmd look at all of them.
    const found = async (wanted: string) =>
      (await engine(`exec box nslookup -type=a ${wanted}.`)).match(/^Address: 10\.63\./gm) ?? []
    for (const [change, count] of [
      [() => docker('stop twin'), 1],
      [() => docker('start twin'), 2],
      [() => engine('kill twin'), 1],
      [() => engine('start twin'), 2],
    ] as const) {
      await change()
      await cluster.waitFor(`pool has ${count} addresses`, async () => (await found('pool')).length === count, 20_000)
      t.equal((await found('twin')).length, count - 1)
    }
  })

  scenario('a container whose start has failed does not resolve', async (t) => {
    t.teardown(() => host.docker(['rm', '-f', 'twin']))
    const flags = '--network shared -p 9400:80 busybox'
    await docker(`run --name twin ${flags} true`, `run -d --name box ${flags}`)
    t.match(await cluster.tryDocker(host, ['start', 'twin']), { code: 1, stderr: /9400/ })
    const isGone = async () => !/^Address: 10\.63\./m.test(await engine('exec box nslookup -type=a twin.'))
    await t.resolves(cluster.waitFor('its name is gone', isGone, 20_000))
    await docker('network disconnect shared twin', 'network connect shared twin')
    await t.resolves(cluster.waitFor('also after a new connection', isGone, 20_000))
    await docker('rm twin', 'create --name twin --network shared busybox')
    await t.resolves(cluster.waitFor('and if it never starts', isGone, 200_000))
    await docker('start twin')
    await t.resolves(cluster.waitFor('until it does', async () => !(await isGone()), 20_000))
  })

  scenario('a container that never starts does not keep its network for good', async (t) => {
    const manager = lab.host('n1')
    const network = `unused-${host.name}`
    await cluster.docker(manager, 'network', 'create', '-d', 'overlay', '--attachable', network)
    const started = await cluster.tryDocker(host, ['run', '--name', 'box', '--network', network, 'busybox', '/missing'])
    t.match(started.stderr, '/missing')
    const isRemoved = async () => (await cluster.tryDocker(manager, ['network', 'rm', network])).code === 0
    await t.resolves(cluster.waitFor('the network can be removed', isRemoved, 40_000))
  })

  scenario("a restart policy continues after the engine's prune", async (t) => {
    await docker('run -d --name box --restart always --network shared -p 9060:80 busybox false')
    const state = (format: string) => engine(`inspect -f ${format} box`)
    const pruned = async () => /^shared$/m.test(await engine('network prune -f --filter label=io.swarmctl.network.id'))
    await cluster.waitFor('its pauses are long', async () => Number(await state('{{.RestartCount}}')) >= 5, 120_000)
    await cluster.waitFor('a prune meets a pause', pruned, 120_000)
    const before = await state('{{.State.StartedAt}}')
    await t.resolves(
      cluster.waitFor('it runs again', async () => (await state('{{.State.StartedAt}}')) !== before, 90_000),
    )
  })

  scenario('the address of a removed container is free at once', async (t) => {
    // through the API, because the start of a client would hide the time that the release takes
    const shared = { IPAMConfig: { IPv4Address: `10.63.1.${host.role === 'worker' ? 222 : 221}` } }
    const body = {
      Image: 'busybox',
      HostConfig: { NetworkMode: 'shared' },
      NetworkingConfig: { EndpointsConfig: { shared } },
    }
    const round = async () => {
      await cluster.api(host, 'POST', '/containers/create?name=box', body)
      await cluster.api(host, 'POST', '/containers/box/start')
      await cluster.api(host, 'DELETE', '/containers/box?force=true')
    }
    for (let count = 0; count < 10; count++) await t.resolves(round())
  })

  scenario('prune keeps the networks that `label!` names, and those of swarmd', async (t) => {
    await docker('network create --label keep kept', 'network create spare')
    await docker('create --name box --network shared busybox')
    t.match(await docker('network prune -f --filter label!=keep --filter until=1h'), /^$/)
    const pruned = (await docker('network prune -f --filter label!=keep')).split('\n')
    t.ok(pruned.includes('spare'))
    t.notMatch(pruned.join(), /kept|shared|swarmctl|gwbridge/)
    await docker('start box')
  })
}

t.test('a node names the containers that keep a former node subnet, and their next start moves them', async (t) => {
  t.setTimeout(300_000)
  const n1 = lab.host('n1')
  const docker = (host: LabHost, line: string) => cluster.docker(host, ...line.split(' '))
  for (const host of lab.hosts)
    for (const box of ['old1', 'old2']) await docker(host, `run -d --name ${box} --network shared busybox`)
  await n1.swarmctl('swarm update --label-add io.swarmctl.node-subnet=10.238.0.0/15'.split(' '))
  for (const host of lab.hosts) {
    const why = async () => (await n1.swarmctl(['why', host.name])).stdout
    await cluster.waitFor('both are named', async () => (await why()).includes('"docker stop old1 old2"'), 90_000)
    await docker(host, 'stop -t 0 old1 old2')
    await docker(host, 'start old1 old2')
    for (const box of ['old1', 'old2']) {
      t.match(await docker(host, `exec ${box} ip route`), 'default via 10.238.0.1 ')
      t.match(await docker(host, `exec ${box} ping -c1 -W5 ${lab.clientAddress}`), ' 0% packet loss')
    }
    await cluster.waitFor('the problem ends', async () => !(await why()).includes('former node subnet'), 90_000)
    await docker(host, 'rm -f old1 old2')
  }
})

t.test('a container on a bridge keeps its own name and outside names when its node leaves', async (t) => {
  t.setTimeout(300_000)
  await serveNames(t, lab.clientAddress, (argv) => lab.clientArgv(argv))
  for (const host of lab.hosts.toReversed()) {
    const docker = async (line: string) => (await cluster.docker(host, ...line.split(' '))).trim()
    for (const line of [
      'network create stays',
      'run -d --name left --network shared -p 9017:80 busybox',
      'network connect stays left',
    ])
      await docker(line)
    await docker('swarm leave --force')
    const own = await docker('inspect -f {{.NetworkSettings.Networks.stays.IPAddress}}\t{{.Config.Hostname}} left')
    t.match(await docker('exec left cat /etc/hosts'), own, host.name)
    const sent = await countSentToGateway(host, 'left')
    const { stdout } = await host.docker('exec left nslookup -type=a -timeout=20 outside.test.'.split(' '))
    t.match(stdout, OUTSIDE_ANSWER)
    t.match(await sent(), 'packets 0 ')
  }
})
