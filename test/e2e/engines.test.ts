// A node with a special engine configuration (user namespaces, another host gateway) and with own objects whose names services use too:
// its tasks must get the same as elsewhere. The engines of this lab also trust a registry with a password.

import { join } from 'node:path'
import t from 'tap'
import { projectRoot } from '../../lab/layout.ts'
import { quickOrFull, quickTest, soakTest } from '../support/soak.ts'
import { Cluster } from './support/cluster.ts'
import { namedLab } from './support/named-lab.ts'
import { Registry, trustRegistry } from './support/registry.ts'
import { FILE_TIMEOUT_MS } from './support/shared-lab.ts'

const WAIT_MS = 180_000
const name = 'e2eengines'
t.setTimeout(FILE_TIMEOUT_MS)
const engineConfigs = quickOrFull({}, { n2: { 'userns-remap': 'default', 'host-gateway-ip': '192.0.2.7' } })
const lab = await namedLab(t, name, {
  managers: 1,
  workers: 1,
  engineConfigs,
  engineArgs: trustRegistry(name),
  log: (line) => t.comment(line),
})
const cluster = await Cluster.form(lab)
const [n1, n2] = lab.hosts
if (!n1 || !n2) throw new Error('the test needs two hosts')

const ON_N2 = ['--constraint', 'node.hostname==n2', '--no-resolve-image']

/** Runs a service with one task on the second host, and resolves with its output up to `end`. */
async function said(service: string, end: string, flags: readonly string[], command: readonly string[]) {
  await cluster.swarmctl(n1!, 'service', 'create', '-d', '--name', service, ...ON_N2, ...flags, 'busybox', ...command)
  return cluster.waitFor(
    `${service} says ${end}`,
    async () => {
      const { stdout } = await n1!.swarmctl(['service', 'logs', '--raw', service])
      return stdout.includes(end) && stdout
    },
    WAIT_MS,
  )
}

soakTest('a task has its secrets, names and gateway on an engine with user namespaces', async (t) => {
  await cluster.swarmctl(n1, 'network', 'create', '-d', 'overlay', 'eng-net')
  await cluster.swarmctl(n1, 'secret', 'create', 'eng-s', join(projectRoot, 'package.json'))
  const script =
    'while ! grep -q 192.0.2.7 /etc/hosts; do sleep 0.1; done; cat /proc/self/uid_map /run/secrets/eng-s /etc/hosts; nslookup eng-a; echo; echo THE-END; sleep 1000'
  const flags = [
    '--user',
    '1000',
    '--secret',
    'source=eng-s,uid=1000,mode=0400',
    '--host',
    'h:host-gateway',
    '--network',
    'eng-net',
  ]
  const text = await said('eng-a', 'THE-END', flags, ['sh', '-c', script])
  t.match(text, /^ +0 +[1-9]\d* +\d+\n/, 'its root is another on the machine')
  t.match(text, '"name": "swarmctl"')
  t.match(text, '192.0.2.7\th\n', 'as the engine is told')
  t.match(text, /Name:\s+eng-a/)
})

soakTest('a service can use a network although the engine has another one with its name', async (t) => {
  await n2.docker(['network', 'create', 'eng-both'], { to: 'engine' })
  await cluster.swarmctl(n1, 'network', 'create', '-d', 'overlay', 'eng-both')
  const text = await said(
    'eng-b',
    'over',
    ['--network', 'eng-both'],
    ['sh', '-c', 'nslookup eng-b; echo over; sleep 1000'],
  )
  t.match(text, /Name:\s+eng-b/)
  const { stdout } = await n2.docker(['network', 'inspect', '-f', '{{.Driver}} {{len .Containers}}', 'eng-both'], {
    to: 'engine',
  })
  t.equal(stdout.trim(), 'bridge 0', 'the engine’s own is left alone')
})

soakTest(
  'lines of a terminal have timestamps only on request, and details include those of the log driver',
  async (t) => {
    const log = ['--log-driver', 'json-file', '--log-opt', 'env=ZONE', '--env', 'ZONE=east']
    const text = await said(
      'eng-t',
      'three',
      ['--tty', ...log],
      ['sh', '-c', 'echo one; echo two; echo three; sleep 1000'],
    )
    t.equal(text, 'one\r\ntwo\r\nthree\r\n')
    const { stdout } = await n1.swarmctl([
      'service',
      'logs',
      '--raw',
      '--timestamps',
      '--details',
      '--tail',
      '1',
      'eng-t',
    ])
    t.match(stdout, /^\S+Z ZONE=east,com\.docker\.swarm\.node\.id=\S+ three\r\n$/)
  },
)

quickTest(
  'a node pulls with the last login of its service, and gets the image from a peer if the registry is down',
  async (t) => {
    const registry = await Registry.start(lab, 'padded')
    const image = await registry.publish(n1, 'eng-private:1', 'from the registry')
    const logs = async (): Promise<string> => (await n1.swarmctl(['service', 'logs', '--raw', 'eng-c'])).stdout
    const flags = ['-d', '--with-registry-auth']
    const create = ['service', 'create', ...flags, '--name', 'eng-c', '--constraint', 'node.hostname==n2', image]
    t.match(await n1.swarmctl(create, { env: registry.loggedIn() }), { code: 0, stderr: /^$/ }, 'the digest is found')
    await cluster.waitFor('the task runs', async () => (await logs()).includes('from the registry'), WAIT_MS)
    const next = await registry.publish(n1, 'eng-private:2', 'the next version')
    t.match(await n1.swarmctl(['service', 'update', ...flags, '--image', next, 'eng-c']), { stderr: /keeps the one/ })
    await cluster.waitFor('the next task runs', async () => (await logs()).includes('the next version'), WAIT_MS)
    await registry.stop()
    const move = ['--constraint-rm', 'node.hostname==n2', '--constraint-add', 'node.hostname==n1']
    await cluster.swarmctl(n1, 'service', 'update', '-d', ...move, 'eng-c')
    const moved = async () => /@n1 +\| the next version/.test((await n1.swarmctl(['service', 'logs', 'eng-c'])).stdout)
    await cluster.waitFor('the task runs on the other node', moved, WAIT_MS)
  },
)
