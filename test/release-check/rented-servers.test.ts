// Three Debian machines at two providers, one of them behind a NAT, with ufw's default deny and its limit for ssh. The tutorial runs on
// them, and then the real docker CLI on their /var/run/docker.sock.

import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { DebianLab } from '../../lab/debian-lab.ts'
import { projectRoot } from '../../lab/layout.ts'
import { setHomeRouter } from '../../lab/router.ts'
import { must, type RunResult } from '../../lab/run.ts'
import { captured } from '../e2e/support/capture.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { tutorialSteps } from '../support/tutorial.ts'

const WAIT_MS = 300_000
/** ufw refuses the sixth login within 30 s, and a person does not type faster than this. */
const TYPING_MS = 6_500
const CREATE = 'swarmctl cluster create prod root@n1 deploy@n2 root@n3'
const MOUNT = '-v /var/run/docker.sock:/run/docker.sock'
const STATE = "docker info -f '{{.Swarm.LocalNodeState}}'"
const STACK = 'version: "3.8"\nservices: {nap: {image: "caddy:2.11.3", command: [caddy, respond]}}'

t.setTimeout(12 * WAIT_MS)
const lab = await DebianLab.up({ name: 'rented', isRouted: true, images: 'https' })
t.teardown(() => lab.down())
const folder = t.testdir({
  'compose.override.yaml': 'services: {web: {pull_policy: never, ports: ["8080:80"]}}',
  'stack.yml': STACK,
})
const on = async (machine: string, script: string): Promise<string> =>
  (await must(lab.machine(machine).execArgv(['sh', '-ec', script]), { timeoutMs: WAIT_MS })).trim()
const onAll = (script: string) => Promise.all(lab.machines.map(({ name }) => on(name, script)))
const logins = async (machine: string): Promise<number> =>
  Number(await on(machine, "journalctl --no-pager -u ssh | grep -c 'Accepted publickey' || :"))
/** What the socket in a container answers. */
const stateInside = (machine: string, id: string): Promise<string> =>
  on(machine, `DOCKER_HOST=unix:///proc/$(docker inspect -f '{{.State.Pid}}' ${id})/root/run/docker.sock ${STATE}`)

let typedMs = Number.NEGATIVE_INFINITY
async function type(line: string): Promise<RunResult> {
  if (line.startsWith('swarmctl')) await delay(Math.max(0, typedMs + TYPING_MS - performance.now()))
  typedMs = line.startsWith('swarmctl') ? performance.now() : typedMs
  const command = `exec 2>&1; export no_proxy='*'; ${line.replaceAll('192.168.1.12', lab.machine('n2').address)}`
  return lab.client(['bash', '--norc', '-c', command], { cwd: folder, timeoutMs: 2 * WAIT_MS })
}

await onAll(`apt-get install -qq ufw >/dev/null 2>&1; docker tag caddy:lab caddy:2.11.3; docker tag haproxy:lab haproxy:3.2
  ufw default deny incoming; ufw limit ssh; ufw --force enable`)
appendFileSync(lab.sshConfig, '  RemoteCommand tmux attach\n')

t.test('closed ports and a home router are named before anything changes', async (t) => {
  const closed = await type(CREATE)
  t.match(closed, { code: 1, stdout: /2377\/tcp is closed from \S+ to \S+.*No host was changed/s })
  await onAll('ufw allow 2377/tcp; ufw allow 4789/udp')
  t.match((await type(`${CREATE} --dry-run`)).stdout, /IN CLEAR, because 51833\/udp is closed.*dry run/s)
  t.match(await type(`${CREATE} --encrypt`), { code: 1, stdout: /51833\/udp is closed/ })
  // Only WireGuard's ports stay open.
  await onAll('ufw delete allow 4789/udp; ufw allow 51833:51834/udp')
  await setHomeRouter(lab.name, true)
  t.match(await type(CREATE), { code: 1, stdout: /root@n1: it is behind a router at 203\.0\.113\.11/ })
  await setHomeRouter(lab.name, false)
  t.same(await onAll('ls -d /var/cache/swarmctl 2>/dev/null || pgrep -x perl || :'), ['', '', ''])
})

t.test('the tutorial runs, and no byte of the site crosses the router in clear', async (t) => {
  // As at a first boot, another program holds the lock of apt's lists, which the installation needs.
  await on(
    'n3',
    `sed -i s/file:/copy:/ /etc/apt/sources.list; rm -r /var/lib/apt/lists/*
    echo 'touch /run/held; until [ -e /var/cache/swarmctl/install.log ]; do sleep 1; done; sleep 10' >/run/slow
    systemd-run --quiet apt-get -o 'APT::Update::Pre-Invoke::=sh /run/slow' update; until [ -e /run/held ]; do sleep 0.2; done`,
  )
  const before = await logins('n1')
  const created = await type(`${CREATE} --docker-socket`)
  t.match(created, { code: 0, stdout: /start the cluster at 203\.0\.113\.11\n.*is encrypted\n/s })
  t.equal((await logins('n1')) - before, 1, 'one login')
  const steps = tutorialSteps(readFileSync(join(projectRoot, 'docs/guides/tutorial.md'), 'utf8'))
  let printed = ''
  const wire = await captured(lab.name, 'not port 22', async () => {
    for (const step of steps) {
      if (step.kind === 'file') writeFileSync(join(folder, step.name), step.text)
      else if (step.kind === 'power') await lab.machine(step.host)[step.isOn ? 'powerOn' : 'powerOff']()
      else if (!step.line.includes('cluster create')) {
        const succeeds = async (): Promise<string> => {
          const { code, stdout } = await type(step.line)
          if (code !== 0) throw new Error(stdout)
          return `${stdout}\n`
        }
        printed += await waitFor(step.line, succeeds, WAIT_MS)
      }
    }
  })
  t.match(printed, /Published ports bypass ufw.*8080\/tcp on n\d, n\d.*Hello from version 1\n.*Hello from version 2\n/s)
  t.ok(wire.length > 100_000, 'the capture has packets')
  t.notMatch(wire, 'Hello from version')
  t.match(await type(`${CREATE} --advertise-addr 172.30.5.11`), {
    code: 1,
    stdout: /n1: it is a node at 203\.0\.113\.11/,
  })
})

t.test('docker on a host sees the cluster, also across restarts', async (t) => {
  // The docker CLI logs in for each request, and knows no RemoteCommand.
  await onAll('ufw allow ssh')
  writeFileSync(lab.sshConfig, readFileSync(lab.sshConfig, 'utf8').replace('  RemoteCommand tmux attach\n', ''))
  const docker = (line: string) => type(`DOCKER_HOST=ssh://root@n1 docker ${line}`)
  t.match(await docker('stack deploy --resolve-image never -c stack.yml plain'), { code: 0 })
  await waitFor('the stack runs', async () => (await docker('service ls')).stdout.includes('1/1'), WAIT_MS)
  const id = await on('n1', `docker run -d --restart always --network none ${MOUNT} caddy:lab caddy respond`)
  const inside = (): Promise<string> => stateInside('n1', id)
  t.equal(await on('n1', `echo piped | docker run -i --rm --network none --entrypoint wc caddy:lab -c`), '6')
  const cut = `docker exec ${id} sh -c 'echo >/started; exec caddy respond' >/dev/null 2>&1 &
    until docker cp ${id}:/started /tmp 2>/dev/null; do sleep 0.2; done; systemctl stop swarmd; wait $! || echo failed`
  t.equal(await on('n1', cut), 'failed', 'an exec that was cut off does not succeed')
  t.same([await on('n1', STATE), await inside()], ['inactive', 'inactive'], 'the engine answers while swarmd is down')
  for (const line of [
    'systemctl start swarmd',
    'systemctl restart docker.socket docker.service',
    'dpkg --install /var/cache/swarmctl/*.deb',
    'dpkg --install /srv/apt/docker.io.deb',
  ]) {
    await on('n1', line)
    t.ok(
      await waitFor(line, async () => (await on('n1', STATE)) === 'active' && (await inside()) === 'active', WAIT_MS),
      line,
    )
  }
  await lab.machine('n1').powerOff()
  await lab.machine('n1').powerOn()
  t.ok(await waitFor('the reboot', async () => (await inside()) === 'active', WAIT_MS), 'a reboot')
})

t.test('the path goes back to the engine on request, with the node, and with the package', async (t) => {
  t.match(await type('swarmctl cluster docker-socket engine n2'), {
    code: 0,
    stdout: /^n2: .* the engine\nA container .*\n$/,
  })
  t.same(await onAll(STATE), ['active', 'inactive', 'active'])
  const run = `docker -H unix:///run/swarmd/swarmd.sock run -d --restart always --network none ${MOUNT} caddy:lab caddy respond`
  const id = await on('n2', run)
  t.equal(await stateInside('n2', id), 'active', 'a plain container that swarmd has created sees the cluster')
  await lab.machine('n2').powerOff()
  t.match(
    await type('swarmctl cluster docker-socket'),
    { code: 1, stdout: /^(?:n[13]: .* leads to swarmd\n){2}.*n2/ },
    'a node that is off hides no other',
  )
  await lab.machine('n2').powerOn()
  t.ok(
    await waitFor('it runs again', async () => (await stateInside('n2', id)) === 'active', WAIT_MS),
    'also after a reboot',
  )
  t.equal(await on('n2', STATE), 'inactive')
  t.match(await type('swarmctl cluster docker-socket --ssh n2=root@n2 swarmd n2'), {
    code: 0,
    stdout: /^n2: .* swarmd\nA container .*\n$/,
  })
  t.equal(await on('n2', STATE), 'active')
  for (const line of ['node demote n3', 'cluster remove --ssh n2=root@n2 n2'])
    t.match(await type(`swarmctl ${line}`), { code: 0 }, line)
  await on('n3', 'SWARMCTL_FORCE=1 dpkg --remove swarmctl')
  t.same(await onAll(STATE), ['active', 'inactive', 'inactive'])
  for (const name of ['n2', 'n3']) t.equal(await on(name, 'ls /etc/systemd/system | grep -c ^docker || :'), '0')
})
