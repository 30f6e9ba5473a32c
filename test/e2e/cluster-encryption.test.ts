// One setting sends all traffic between nodes through WireGuard: without a lost request, and then never in clear.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import type { EncryptionJson } from '../../src/api/cluster-encryption.ts'
import { ownLab } from '../soak/own-lab.ts'
import { IS_SOAK, soakTest } from '../support/soak.ts'
import { captured } from './support/capture.ts'
import { bareLab, leaveAll } from './support/fresh-cluster.ts'
import { NetworkLab, shell } from './support/network-lab.ts'

/** what the tasks answer */
const CLEAR = 'hostname='
const LOAD = fileURLToPath(new URL('../release-check/steady-load.js', import.meta.url))

const lab = await (IS_SOAK ? ownLab(t) : bareLab(t))
const [n1, n2] = lab.hosts as [LabHost, LabHost, LabHost]
let net = await NetworkLab.form(lab, 'worker')

const status = (): Promise<EncryptionJson> => net.cluster.api(n1, 'GET', '/swarmd/encryption')
const ask = (value: string) => net.swarmctl(`swarm update --label-add io.swarmctl.encryption=${value}`)

async function switchTo(value: 'on' | 'off'): Promise<void> {
  await ask(value)
  await net.until(`encryption is ${value}`, async () => (await status()).Stage === value)
}

/** The tunnels' packets while a task asks all replicas, by the virtual address and through a published port. */
async function onTheWire(): Promise<string> {
  const [task] = await net.tasks('plain')
  const asks = ['plain', "$(ip route | awk '/default/ { print $3 }')"].map(
    (to) => `busybox wget -qO- http://${to}:8080/`,
  )
  return captured(lab.name, 'udp', async () => {
    const { stdout, stderr } = await task.exec('sh', '-c', `for i in 1 2 3; do ${asks.join('; ')}; done`)
    if (stdout.split(CLEAR).length !== 7) throw new Error(`not all six requests were answered: ${stderr}`)
  })
}

/** Sends requests to the published port of each node. The result waits for 20 more answers, and tells what was lost. */
function startLoad(t: Test): () => Promise<readonly string[]> {
  const [program = '', ...args] = lab.clientArgv([process.execPath, LOAD])
  const load = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  const lines = createInterface(load.stdout)
  t.teardown(() => load.stdin.end())
  const counts = async (): Promise<{ readonly answered: number; readonly lost: readonly string[] }> => {
    load.stdin.write(`${lab.hosts.map(({ address }) => `http://${address}:8080/`).join(' ')}\n`)
    return JSON.parse(String(await once(lines, 'line')))
  }
  return async () => {
    const { answered } = await counts()
    await net.until('more requests are answered', async () => (await counts()).answered > answered + 20)
    return (await counts()).lost
  }
}

t.test('the cluster switches under load without a lost request, and then sends nothing in clear', async (t) => {
  await net.whole()
  const containers = await net.containerIds()
  t.match(await onTheWire(), CLEAR, 'the capture shows answers in clear')
  const lost = startLoad(t)
  await lost()
  await switchTo('on')
  t.match(await ask('on'), 'The traffic between nodes is encrypted.')
  t.same(await lost(), [])
  t.notMatch(await onTheWire(), CLEAR)
  t.ok(await net.whole(), 'packets of full size pass')
  await switchTo('off')
  t.same(await lost(), [])
  t.same(await net.containerIds(), containers)
})

soakTest('a closed port holds the change and is named, and traffic goes on', async (t) => {
  await shell(n2, 'iptables -I INPUT -p udp --dport 51833:51834 -j DROP')
  await net.swarmctl('service rm sealed')
  await net.swarmctl('network rm sealed')
  await net.until('WireGuard is down', async () => !(await shell(n2, 'ip link')).includes('swc-wg'))
  const lost = startLoad(t)
  t.match(await n1.swarmctl(['swarm', 'update', '--label-add', 'io.swarmctl.encryption=on']), {
    code: 0,
    stderr: /encryption is not on yet/,
  })
  const isNamed = /waits for node n2.*\n.*no WireGuard handshake with n1.*UDP 51833 and 51834/
  await net.until('status names the port', async () => isNamed.test((await n1.swarmctl(['status'])).stdout))
  t.equal((await status()).Stage, 'handshakes')
  await shell(n2, 'iptables -D INPUT -p udp --dport 51833:51834 -j DROP')
  await net.until('encryption is on', async () => (await status()).Stage === 'on')
  t.same(await lost(), [])
})

soakTest('switching off says at once that plain tunnels do not pass', async (t) => {
  const rule = 'INPUT -i eth0 -p udp --dport 4789 -j DROP'
  await shell(n2, `iptables -I ${rule}`)
  const { stderr } = await n1.swarmctl(['swarm', 'update', '--label-add', 'io.swarmctl.encryption=off'])
  t.match(stderr, /4789.*encrypt again/s)
  await shell(n2, `iptables -D ${rule}`)
  await switchTo('on')
})

soakTest('nothing goes in clear after a lost device, lost rules, new keys and a power cut', async (t) => {
  const works = () => net.until('all links work', async () => (await net.check()).Problems.length === 0)
  const wire = await captured(lab.name, 'udp port 4789', async () => {
    const lost = startLoad(t)
    await lost()
    await shell(n2, 'ip link delete swc-wg0a; nft flush ruleset')
    await works()
    await net.swarmctl('network rotate-keys')
    await net.until('the new key is in use', async () => (await shell(n2, 'ip route')).includes('swc-wg0b'))
    await n2.powerOff()
    await n2.powerOn()
    await net.tasks('plain')
    await works()
  })
  t.ok(wire.length < 100, `the capture is empty but for its header: ${wire.length} bytes`)
})

soakTest('nodes with IPv6 addresses encrypt too', async (t) => {
  await leaveAll(lab)
  const addressOf = ({ plan }: LabHost): string => `fd99::${plan.number}`
  for (const host of lab.hosts)
    await shell(host, `sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0; ip addr add ${addressOf(host)}/64 dev eth0 nodad`)
  net = await NetworkLab.form(lab, 'worker', addressOf)
  await net.whole()
  const lost = startLoad(t)
  await lost()
  await switchTo('on')
  t.same(await lost(), [])
  t.notMatch(await onTheWire(), CLEAR)
  t.ok(await net.whole())
})
