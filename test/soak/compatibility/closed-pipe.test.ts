// Commands whose output has lost its reader, as in `swarmctl … | head -1`.

import { join } from 'node:path'
import t from 'tap'
import { swarmctlLauncher } from '../../../lab/lab-host.ts'
import { productNode } from '../../../lab/product-node.ts'
import { run } from '../../../lab/run.ts'
import { freshCluster } from '../../e2e/support/fresh-cluster.ts'

/** The reader has ended before the command starts. */
const UNREAD = 'exec 3> >(:); wait $!; exec "$@" >&3 2>&3'

const cluster = await freshCluster(t, { outside: ['n2', 'n3'] })
const leader = await cluster.leader()
const talks = ['--name=unread-talks', '--init', '--update-monitor=1ms', 'busybox', 'sh', '-c', 'echo up; sleep 999']
await cluster.swarmctl(leader, 'service', 'create', '--no-resolve-image', ...talks)

async function unread(line: string, input = ''): Promise<number> {
  const argv = ['bash', '-c', UNREAD, 'bash', productNode, swarmctlLauncher, ...line.split(' ')]
  return (await run(argv, { env: leader.clientEnv('swarmd'), input, timeoutMs: 120_000 })).code
}

const listed = async (kind: string): Promise<string> =>
  (await leader.swarmctl([kind, 'ls', '--filter=name=unread', '--format={{.Name}}'])).stdout

t.test('a command finishes its work, and its exit code tells the result', async (t) => {
  const names = ['unread-1', 'unread-2', 'unread-3']
  for (const name of names) t.equal(await unread(`secret create ${name} -`, 'x'), 0)
  t.equal(await unread(`secret rm ${names.join(' ')} unread-absent`), 1)
  t.equal(await listed('secret'), '')
  t.equal(await unread('service inspect unread-absent'), 1)
  t.equal(await unread('node ls'), 0)
  const services = { none: { image: 'busybox', deploy: { replicas: 0 } } }
  t.equal(await unread('stack deploy --resolve-image=never -c - unread', JSON.stringify({ services })), 0)
  t.match(await listed('service'), 'unread_none')
  t.equal(await unread('stack rm unread'), 0)
  t.notMatch(await listed('service'), 'unread_none')
})

t.test('a command that follows a log ends', async (t) => {
  t.equal(await unread('service logs --follow unread-talks'), 0)
  t.equal(await unread('audit --follow'), 0)
  t.equal(await unread('service logs --follow unread-absent'), 1)
})

t.test('output that is the purpose of a command does not count as delivered', async (t) => {
  t.equal(await unread('exec unread-talks.1 yes'), 141)
  const passphrase = join(t.testdir({ passphrase: 'a passphrase of some length' }), 'passphrase')
  t.equal(await unread(`swarm backup --passphrase-file ${passphrase}`), 141)
  t.equal(await unread('support-bundle --output -'), 141)
})
