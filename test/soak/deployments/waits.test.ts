// Commands that wait for something that will never happen end by themselves, with the reason. Each waits for about 40 s.
// Runs alone: a service with the most ports takes a manager 0.3 s, which on a busy machine is longer than an election timeout.

import t from 'tap'
import { LIMITS } from '../../../src/api/limits.ts'
import { sharedCluster } from '../../e2e/support/cluster.ts'

const cluster = await sharedCluster()
const [one, two] = cluster.lab.hosts
if (!one || !two) throw new Error('the test needs two hosts')
t.setTimeout(600_000)

const succeed = (...words: readonly string[]) => cluster.swarmctl(one, ...words)
const attempt = (...words: readonly string[]) => one.swarmctl(words, { timeoutMs: 300_000 })
const availability = (to: string) => succeed('node', 'update', '--availability', to, two.name)
const create = (name: string, ...flags: readonly string[]): readonly string[] => [
  ...[
    'service',
    'create',
    '-q',
    '--no-resolve-image',
    '--name',
    `waits-${name}`,
    '--label',
    'io.swarmctl.pull-policy=never',
  ],
  ...['--stop-grace-period', '1s', '--update-monitor', '1s', ...flags, 'busybox', 'sleep', '3600'],
]
t.teardown(async () => {
  await availability('active')
  await cluster.reset('waits-')
})

t.test('a wait ends if the tasks lack a port, an address or another service', async (t) => {
  const hostPort = ['--mode', 'global', '-p', 'mode=host,published=7491,target=80', '--update-order', 'start-first']
  await succeed(...create('port', ...hostPort))
  await succeed('network', 'create', '-d', 'overlay', '--subnet', '10.93.0.0/29', 'waits-small')
  const [port, address, other] = await Promise.all([
    attempt('service', 'update', '-q', '--force', 'waits-port'),
    attempt(...create('address', '--network', 'waits-small', '--replicas', '7')),
    attempt(...create('other', '--label', 'io.swarmctl.depends-on=absent:started')),
  ])
  t.match(port, { code: 1, stderr: /host-mode port.*use the update order stop-first/ })
  t.match(address, { code: 1, stderr: /^no available IPv4 or IPv6 addresses on network waits-small/ })
  t.match(other, { code: 1, stderr: /^waiting for service absent to be created/ })
  await succeed('service', 'rm', 'waits-port', 'waits-address', 'waits-other')
})

t.test('the wait for a global service ends although a node is paused or drained', async (t) => {
  await succeed(...create('global', '--mode', 'global'))
  await availability('pause')
  t.match(await attempt('service', 'update', '-q', '--force', 'waits-global'), { code: 0 })
  await availability('active')
  await succeed('service', 'update', '-q', '--force', 'waits-global')
  await succeed('node', 'update', '--detach=false', '--availability', 'drain', two.name)
  t.match(await attempt('service', 'update', '-q', '--label-add', 'a=b', 'waits-global'), { code: 0 })
})

t.test('a service with the most ports can be updated again and again', async (t) => {
  const range = `20000-${20_000 + LIMITS.servicePorts - 1}`
  await succeed(...create('ports', '--replicas', '0', '-p', `${range}:${range}`))
  for (const change of ['--env-add=A=1', '--env-add=A=2', '--publish-rm=1-65535']) {
    const { code, stderr } = await attempt('service', 'update', '-q', change, 'waits-ports')
    t.equal(code, 0, `${change} ${stderr}`)
  }
})
