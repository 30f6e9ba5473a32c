// The manager loses both workers, but keeps its clients. After the healing, no write of a client is lost and nothing else is replaced.

import t from 'tap'
import { ask } from '../../e2e/support/outside.ts'
import { ownCluster } from '../support/own-lab.ts'

const WAIT_MS = 180_000
/** Several spares start together, and each must be judged by its own counter. */
const QUIET = ['quiet1', 'quiet2', 'quiet3', 'quiet4']
const USED_PORT = 8080

const cluster = await ownCluster(t, { workers: 2 })
const { lab } = cluster
const n1 = lab.host('n1')
const swarmctl = async (...words: readonly string[]): Promise<string> => (await n1.swarmctl(words)).stdout.trim()

/** The tasks that run and should run, as "NODE ID". */
async function running(service: string): Promise<readonly string[]> {
  const lines = await swarmctl(
    'service',
    'ps',
    '--format={{.DesiredState}} {{.CurrentState}}|{{.Node}} {{.ID}}',
    service,
  )
  return lines.split('\n').flatMap((line) => (line.startsWith('Running Running') ? line.split('|')[1]! : []))
}

function runsOn(service: string, node: RegExp): Promise<string> {
  const found = async (): Promise<string | undefined> => (await running(service)).find((one) => node.test(one))
  return cluster.waitFor(`${service} runs on ${node}`, found, WAIT_MS)
}

t.test('a spare that has had a client stays, and one that has had none gives way to its original', async (t) => {
  await swarmctl('node', 'update', '--availability=pause', 'n1')
  for (const [at, name] of ['used', ...QUIET].entries())
    await swarmctl(
      ...['service', 'create', '-d', '--no-resolve-image', '--label=io.swarmctl.pull-policy=never', `--name=${name}`],
      ...[
        `--publish=${USED_PORT + at}:8080`,
        '--health-cmd=wget -qO- http://127.0.0.1:8080/',
        '--health-interval=1s',
        'hello:1',
      ],
    )
  const originals = await Promise.all(QUIET.map((name) => runsOn(name, /^n[23]/)))
  await runsOn('used', /^n[23]/)
  await swarmctl('node', 'update', '--availability=active', 'n1')
  await Promise.all([lab.cut('n1', 'n2'), lab.cut('n1', 'n3')])
  const spare = await runsOn('used', /^n1/)
  await Promise.all(QUIET.map((name) => runsOn(name, /^n1/)))
  await cluster.waitFor('the spare answers', async () => (await ask(lab, n1.address, USED_PORT)).hostname, WAIT_MS)
  const isNoted = async (): Promise<boolean> =>
    (await n1.exec(['cat', '/run/swarmd/net/swarmd-net.log'])).stdout.includes('has had a client')
  await cluster.waitFor('the client is noted', isNoted, WAIT_MS)
  await lab.heal()
  const drops = async (): Promise<readonly string[]> => {
    const told = await cluster.docker(n1, 'events', '--since=1h', '--until=0s', '--filter=event=task_drop')
    return told.split('\n').filter(Boolean)
  }
  await cluster.waitFor('all are decided', async () => (await drops()).length === QUIET.length + 1, WAIT_MS)
  t.same((await Promise.all(['used', ...QUIET].map(running))).flat(), [spare, ...originals])
})
