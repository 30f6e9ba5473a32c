// `cluster create`, `add` and `remove` on bare Debian machines with systemd and sshd. The machines reach no registry, so the test loads the
// images of the site and of the proxy between `cluster create` and `up`. With IDLE=1, it also demands the ratio of the times.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { DebianLab } from '../../lab/debian-lab.ts'
import { buildImages } from '../../lab/images.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { waitFor } from '../e2e/support/wait-for.ts'

const WAIT_MS = 180_000
const LONG = { timeoutMs: 900_000 }
const MAX_RATIO = 1.3
const PASSWORD = `it's $a "secret"`
const SHOP = `name: shop
services:
  web:
    image: caddy:lab
    pull_policy: never
    command: [caddy, respond, --listen, ":80", "Hello"]
    deploy:
      replicas: 2
      labels:
        io.swarmctl.http: https://shop.example.com
`
const CREATE = ['cluster', 'create', 'prod', 'root@n1', 'deploy@n2', 'root@n3']

t.setTimeout(3_600_000)
const name = 'clustercreate'
const folder = t.testdir({ 'compose.yaml': SHOP })
const packageFile = join(folder, 'swarmctl.deb')
const byHandSeconds = await installByHand()
const lab = await DebianLab.up({ name, count: 4, engine: false })
t.teardown(() => lab.down())

const on = (machine: string, script: string): Promise<string> =>
  must(lab.machine(machine).execArgv(['sh', '-ec', script]))
const swarmctl = async (...args: readonly string[]): Promise<string> =>
  (await must(lab.clientArgv(['swarmctl', ...args]), LONG)).trim()
const nodes = async (): Promise<readonly string[]> =>
  (
    await swarmctl(
      'node',
      'ls',
      '--format',
      '{{.Hostname}} {{.Status}} {{if .ManagerStatus}}manager{{else}}worker{{end}}',
    )
  )
    .split('\n')
    .toSorted()

/** The seconds that it takes to copy the package to three bare machines side by side, and to install it with apt. */
async function installByHand(): Promise<number> {
  const packages = join(projectRoot, 'dist/packages')
  const input = readFileSync(join(packages, readdirSync(packages).find((file) => file.endsWith('.deb'))!))
  writeFileSync(packageFile, input)
  const bare = await DebianLab.up({ name, engine: false })
  try {
    const script =
      'cat >swarmctl.deb && apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y ./swarmctl.deb'
    const startMs = performance.now()
    await Promise.all(
      bare.machines.map((each) => must(bare.clientArgv(['ssh', `root@${each.name}`, script]), { ...LONG, input })),
    )
    return (performance.now() - startMs) / 1000
  } finally {
    await bare.down()
  }
}

/**
 * Runs swarmctl, and kills it with its ssh processes once it has printed `line` and `then` has resolved.
 * @throws if it ends without that line
 */
async function killAt(
  line: RegExp,
  args: readonly string[],
  then: () => Promise<unknown> = async () => {},
): Promise<void> {
  const [program = '', ...words] = lab.clientArgv(['swarmctl', ...args])
  const child = spawn(program, words, { detached: true })
  child.stdin.on('error', () => {}).end(`${PASSWORD}\n`)
  const ended = once(child, 'exit')
  let output = ''
  await new Promise<void>((resolve, reject) => {
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => {
        output += chunk.toString()
        if (line.test(output)) resolve()
      })
    }
    child.once('close', () => reject(new Error(`swarmctl ${args.join(' ')} never printed ${line}:\n${output}`)))
  })
  await then()
  if (child.exitCode === null) process.kill(-child.pid!, 'SIGKILL')
  await ended
}

t.test('all findings come at once, and no host is changed', async (t) => {
  const machineId = await on('n3', 'cat /etc/machine-id')
  await on('n3', `echo ${(await on('n1', 'cat /etc/machine-id')).trim()} >/etc/machine-id`)
  await on('n2', 'systemd-run --quiet --unit=squatter systemd-socket-activate --listen=2377 true')
  await waitFor('the port is taken', () => on('n2', 'grep -h :0949 /proc/net/tcp /proc/net/tcp6'), WAIT_MS)
  const again = `deploy@${lab.machine('n1').address}`
  const { code, stderr } = await lab.swarmctl([...CREATE, again, 'guest@n4', 'root@n4:1'])
  t.equal(code, 1)
  t.match(stderr, /^guest@n4: sudo wants a password/m)
  t.match(stderr, /^root@n4:1: ssh cannot log in:\n.*Connection refused/m)
  t.match(stderr, `root@n1 and ${again} are one host`)
  t.match(stderr, /^deploy@n2: another program listens on 2377\/tcp/m)
  t.match(stderr, /^root@n1 and root@n3 have the same machine id/m)
  await on('n3', `echo ${machineId.trim()} >/etc/machine-id`)
  await on('n2', 'systemctl stop squatter')

  t.match(
    await swarmctl(...CREATE, '--dry-run'),
    /root@n3: install swarmctl and the Docker Engine\nroot@n1: start the cluster/,
  )
  for (const machine of lab.machines)
    await on(machine.name, '[ ! -e /var/cache/swarmctl ] && [ ! -e /usr/bin/dockerd ]')
  t.match(await lab.swarmctl(['--context', 'prod', 'node', 'ls']), { stderr: /context not found/ })
})

t.test('two commands lead from nothing to a site with HTTPS', async (t) => {
  const startMs = performance.now()
  t.match(await swarmctl(...CREATE), /The cluster prod is ready: n1, n2, n3$/)
  const seconds = (performance.now() - startMs) / 1000
  const ratio = seconds / byHandSeconds
  t.comment(
    `cluster create: ${seconds.toFixed(1)} s; the package alone: ${byHandSeconds.toFixed(1)} s; ratio ${ratio.toFixed(2)}`,
  )
  if (process.env.IDLE === '1') t.ok(ratio <= MAX_RATIO, `at most ${MAX_RATIO} times the package alone`)

  t.match(await must(lab.clientArgv(['docker', 'context', 'ls'])), /^default \*/m, 'docker stays where it was')
  t.equal(await on('n1', 'docker info -f {{.LiveRestoreEnabled}}'), 'true\n')
  await loadImages(['n1', 'n2', 'n3'])
  await must(lab.clientArgv(['swarmctl', 'up']), { ...LONG, cwd: folder })
  writeFileSync(join(folder, 'ca.pem'), await waitFor('the root certificate', () => swarmctl('route', 'ca'), WAIT_MS))
  for (const { address } of lab.machines.slice(0, 3)) {
    const curl = [
      'curl',
      '-sS',
      '--noproxy',
      '*',
      '--cacert',
      join(folder, 'ca.pem'),
      '--resolve',
      `shop.example.com:443:${address}`,
    ]
    const visit = () => must(lab.clientArgv([...curl, 'https://shop.example.com']))
    t.ok(await waitFor('the site answers', async () => (await visit()) === 'Hello', WAIT_MS), address)
  }
  t.same(await nodes(), ['n1 Ready manager', 'n2 Ready manager', 'n3 Ready manager'])
  t.match(
    await swarmctl('info', '--format', '{{json .Swarm.Cluster.Spec.Labels}}'),
    '"io.swarmctl-cluster.name":"prod"',
  )
  t.notMatch(await swarmctl(...CREATE), /install|join|start/, 'a second run has nothing to do')
  t.match(await lab.swarmctl(['cluster', 'create', 'other', 'root@n4', 'root@n1']), {
    stderr: /a node of the cluster prod/,
  })
  await must(lab.clientArgv(['swarmctl', 'down']), { ...LONG, cwd: folder })
})

async function loadImages(machines: readonly string[]): Promise<void> {
  const input = readFileSync(await buildImages(undefined, 'https'))
  const load = ['sh', '-ec', 'docker load -q; docker tag haproxy:lab haproxy:3.2']
  await Promise.all(machines.map((machine) => must(lab.machine(machine).execArgv(load), { ...LONG, input })))
}

t.test('a host behind a jump host, with a noisy shell and a password for sudo, is added after a kill', async (t) => {
  appendFileSync(
    lab.sshConfig,
    `Host far\n  HostName ${lab.machine('n4').address}\n  User deploy\n  ProxyJump guest@n3\n`,
  )
  await must(lab.machine('n4').execArgv(['chpasswd']), { input: `deploy:${PASSWORD}\n` })
  await on(
    'n4',
    `echo 'deploy ALL=(ALL) ALL' >/etc/sudoers.d/deploy
    sed -i '1i echo Welcome; printf "no newline"' /home/deploy/.bashrc
    echo 'Banner /etc/issue' >/etc/ssh/sshd_config.d/banner.conf
    systemctl restart ssh`,
  )
  const add = ['cluster', 'add', '--role', 'manager', '--package', packageFile, 'far']
  t.match(await lab.swarmctl(add, { input: 'wrong\n' }), { code: 1, stderr: /far: sudo failed/ })
  await killAt(/far: install/, add, () =>
    waitFor('dpkg runs', () => on('n4', 'grep Unpacking /var/cache/swarmctl/install.log'), WAIT_MS),
  )
  t.match(await lab.swarmctl(add, { ...LONG, input: `${PASSWORD}\n` }), { code: 0, stdout: /far: join as a manager/ })
  t.equal(
    await swarmctl('-H', 'ssh://far', 'info', '--format', '{{.Name}} {{.Swarm.Managers}}'),
    'n4 4',
    'a context works there',
  )
  t.notMatch(await on('n4', 'journalctl --no-pager'), /SWMTKN|secret"/, 'sudo has logged no token and no password')
  t.match(await on('n3', 'journalctl --no-pager -u ssh'), /Accepted publickey for guest/)
})

t.test('a node is removed with its volume, although the client is killed at each step', async (t) => {
  await loadImages(['n4'])
  const service = [
    '--name',
    'db',
    '--no-resolve-image',
    '--mount',
    'source=data,target=/data',
    '--stop-grace-period',
    '1s',
  ]
  await swarmctl('service', 'create', '-q', ...service, '--constraint', 'node.hostname==n4', 'echo:1', 'sleep', '9999')
  await swarmctl('exec', 'db', 'sh', '-c', 'echo kept >/data/file')
  const gone = ['--name=gone', '--no-resolve-image', '--mount=source=old,target=/data']
  await swarmctl(
    'service',
    'create',
    '-q',
    ...gone,
    '--stop-grace-period=1s',
    '--constraint=node.hostname==n4',
    'echo:1',
    'sleep',
    '9999',
  )
  await swarmctl('service', 'rm', 'gone')
  await waitFor('its volume is unused', async () => /^old +n4 +unused/m.test(await swarmctl('volume', 'ls')), WAIT_MS)
  const remove = ['cluster', 'remove', 'n4']
  const stuck = await lab.swarmctl(remove, { ...LONG, input: `${PASSWORD}\n` })
  t.match(stuck, { code: 1, stderr: /volume data: it cannot move[\s\S]*Nothing was changed/ })
  t.equal(await swarmctl('exec', 'db', 'cat', '/data/file'), 'kept', 'db runs on')
  await swarmctl('service', 'update', '--detach', '--constraint-rm', 'node.hostname==n4', 'db')
  const dry = await lab.swarmctl([...remove, '--dry-run'], { ...LONG, input: `${PASSWORD}\n` })
  t.match(dry.stderr, /these volumes stay on n4: old\. .*"swarmctl volume move n4\/VOLUME NODE"/)
  await swarmctl('volume', 'move', 'n4/old', 'n2')
  await waitFor('the advice moves it', async () => /^old +n2 +unused/m.test(await swarmctl('volume', 'ls')), WAIT_MS)

  for (const line of [/n4: move/, /n4: become a worker/, /n4: leave/, /n4: remove it/]) await killAt(line, remove)
  if ((await nodes()).length > 3) t.match(await lab.swarmctl(remove, { ...LONG, input: `${PASSWORD}\n` }), { code: 0 })
  t.same(await nodes(), ['n1 Ready manager', 'n2 Ready manager', 'n3 Ready manager'])
  t.equal(await waitFor('db runs', () => swarmctl('exec', 'db', 'cat', '/data/file'), WAIT_MS), 'kept')
  t.equal(await on('n4', "swarmctl info --format '{{.Swarm.LocalNodeState}}'"), 'inactive\n')
  await swarmctl('service', 'rm', 'db')
})

t.test('a dead manager and the host of the context are removed, but never the majority', async (t) => {
  await lab.machine('n3').powerOff()
  await waitFor('n3 is down', async () => (await nodes()).includes('n3 Down manager'), WAIT_MS)
  t.match(await lab.swarmctl(['cluster', 'remove', '--force', 'n2']), { code: 1, stderr: /no majority.*n3/ })
  t.match(await swarmctl('cluster', 'remove', '--dry-run', 'n2').catch(String), /no majority/)
  t.match(await lab.swarmctl(['cluster', 'remove', 'n3'], LONG), { code: 0, stderr: /Its machine was not told/ })

  await swarmctl('node', 'update', '--label-rm', 'io.swarmctl.ssh', 'n1')
  t.match(await swarmctl('cluster', 'remove', '--ssh', 'n2=root@n2', 'n1'), /The context prod now leads to deploy@n2\n/)
  t.same(await nodes(), ['n2 Ready manager'])
  t.match(await lab.swarmctl(['cluster', 'remove', 'n2']), { code: 1, stderr: /is the last node/ })
})

t.test('create is killed at each step, and makes one cluster in any order of the hosts', async (t) => {
  await on('n2', 'swarmctl swarm leave --force')
  await on('n4', "echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy")
  // Docker Swarm refuses an engine with live-restore, which the earlier installation has switched on.
  await on(
    'n4',
    "sed -i '/live-restore/s/true/false/' /etc/docker/daemon.json; systemctl restart docker; docker swarm init",
  )
  const create = (...hosts: readonly string[]) => [
    'cluster',
    'create',
    'second',
    ...hosts.map((host) => `root@${host}`),
  ]
  t.match(await lab.swarmctl(create('n1', 'n2', 'n4')), {
    code: 1,
    stderr: /^root@n4: its engine is in a Docker Swarm/,
  })
  await on('n4', 'docker swarm leave --force')
  await on('n1', 'dpkg --purge swarmctl')

  await killAt(/n1: install/, create('n1', 'n2', 'n4'), () =>
    waitFor('the upload', () => on('n1', 'ls -d /var/cache/swarmctl/work.*'), WAIT_MS),
  )
  await killAt(/start the cluster/, create('n2', 'n4', 'n1'))
  t.match(await lab.swarmctl(create('n4', 'n2')), {
    code: 1,
    stderr: /the context second exists, and leads to root@n1/,
  })
  await killAt(/join as/, create('n4', 'n1', 'n2'))
  await on('n1', 'systemctl stop ssh')
  t.match(await lab.swarmctl(create('n4', 'n2', 'n1')), {
    code: 1,
    stderr: /root@n1: ssh cannot log in[\s\S]*No host was changed/,
  })
  await on('n1', 'systemctl start ssh')
  await killAt(/join as[\s\S]*join as|Checking the network/, create('n2', 'n1', 'n4'))
  await killAt(/Checking the network/, create('n1', 'n4', 'n2'))
  await swarmctl(...create('n4', 'n2', 'n1'))
  t.same(await nodes(), ['n1 Ready manager', 'n2 Ready manager', 'n4 Ready manager'])
  t.match(await lab.swarmctl(['--context', 'prod', 'node', 'ls']), {
    code: 1,
    stderr: /it manages another cluster now/,
  })
})
