// On a worker without a leader, `logs`, `exec` and `status` print the docker commands for that node's containers.

import { once } from 'node:events'
import { mkdtemp } from 'node:fs/promises'
import { createServer, request } from 'node:http'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import t, { type Test } from 'tap'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { run } from '../../src/cli/run.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const served = await ServedCluster.start(t)
const Since = '2026-01-01T00:00:00Z'
const OWN = [
  { ID: 'task1', Name: 'shop_db.1', name: 'shop_db.1.task1', State: 'exited' },
  { ID: 'task2', Name: 'shop_web.2', name: 'shop_web.2.task2', State: 'running' },
  { ID: 'task3', Name: 'agent', name: 'agent.n1.task3', State: 'running' },
]
const Tasks = OWN.map(({ ID, Name }) => ({ ID, Name, State: 'running', Since, Restarts: 0, Error: '' }) as const)
const container = ({ name, State }: { name: string; State: string }) => ({
  Id: `id-of-${name}`,
  Names: [`/${name}`],
  State,
  Labels: { 'com.docker.swarm.service.name': name.split('.')[0], [STACK_LABEL]: name.startsWith('shop') ? 'shop' : '' },
})
const OTHERS = ['shop_web.2.earlier', 'shop_web.2.task2.pre-start-1'].map((name) => ({ name, State: 'exited' }))
served.engineAnswers.set('/containers/json', [...OTHERS, ...OWN].map(container))
served.access.current = { kind: 'worker', nodeId: 'n1', nodeAddress: '', managers: [] }
served.access.nodeStatus = () => ({ NoLeaderSince: Since, Tasks })

/** The words after `docker -H SOCKET` of each printed command. */
async function printed(line: string): Promise<readonly string[]> {
  const { exitCode, stdout, stderr } = await served.swarmctl(line.split(' '), { environment: { PASSWORD: 'hidden' } })
  t.equal(exitCode, 1, line)
  const prefix = `  docker -H unix://${served.socket} `
  return `${stdout}${stderr}`.split('\n').flatMap((one) => (one.startsWith(prefix) ? one.slice(prefix.length) : []))
}

t.test('each form prints the same request for the engine', async (t) => {
  for (const [line = '', ...commands] of [
    ['logs shop_web', 'logs shop_web.2.task2'],
    ['logs task1', 'logs shop_db.1.task1'],
    ['service logs -f -n 5 agent', 'logs --follow --tail=5 agent.n1.task3'],
    ['compose -p shop logs', 'logs shop_db.1.task1', 'logs shop_web.2.task2'],
    ['compose -p shop logs -t db', 'logs --timestamps shop_db.1.task1'],
    ['exec -u 0 shop_web.2 -- echo a;b', 'exec --user=0 shop_web.2.task2 COMMAND'],
    ['exec -e PASSWORD -e A=1 agent env', 'exec --env PASSWORD --env A=VALUE agent.n1.task3 COMMAND'],
    ['compose -p shop exec -e A=secret web ls -psecret', 'exec --interactive --env A=VALUE shop_web.2.task2 COMMAND'],
    ['status', 'ps --all', 'logs agent.n1.task3', 'exec -it agent.n1.task3 sh'],
    ['status --format json'],
  ])
    t.same(await printed(line), commands, line)
})

t.test('for a container that is elsewhere or has ended, it prints how to list those of the node', async (t) => {
  for (const line of ['logs shop_web.1', 'exec shop_db ls', 'compose -p shop logs --index 1 web'])
    t.same(await printed(line), ['ps --all'], line)
  t.match(
    (await served.swarmctl(['logs', 'other'])).stderr,
    /^Error response .* not a swarm manager.*no such container/s,
  )
})

interface Changes {
  /** paths that get no answer */
  readonly hanging?: readonly string[]
  /** paths that get their answer after three virtual seconds */
  readonly slow?: readonly string[]
  readonly answers?: Readonly<Record<string, readonly [status: number, body: object]>>
}

/** Runs swarmctl through a proxy that changes some answers. Two virtual seconds pass whenever a request hangs. */
async function proxied(t: Test, line: string, { hanging = [], slow = [], answers = {} }: Changes) {
  const clock = new VirtualClock()
  const paths: string[] = []
  const closings: Promise<unknown>[] = []
  const proxy = createServer((asked, response) => {
    const { method, url = '', headers } = asked
    const path = url.replace(/^\/v[\d.]+|\?.*/g, '')
    paths.push(path)
    const pass = (): unknown =>
      asked.pipe(
        request({ socketPath: served.socket, method, path: url, headers }, (real) =>
          real.pipe(response.writeHead(real.statusCode!, real.headers)),
        ),
      )
    const answer = answers[path]
    if (answer) response.writeHead(answer[0]).end(JSON.stringify(answer[1]))
    else if (hanging.includes(path)) closings.push(once(response, 'close'), clock.advance(2_000))
    else if (slow.includes(path)) closings.push(clock.advance(3_000).then(pass))
    else pass()
  })
  const socket = join(await mkdtemp(join(served.folder, 'p')), 'sock')
  await once(proxy.listen(socket), 'listening')
  let text = ''
  const output = new PassThrough().on('data', (chunk: Buffer) => {
    text += chunk.toString()
  })
  const environment = { HOME: served.folder, DOCKER_HOST: `unix://${socket}` }
  t.equal(
    await run(line.split(' '), environment, { stdin: Readable.from([]), stdout: output, stderr: output, clock }),
    1,
  )
  // An open request would keep the process alive.
  await Promise.all(closings)
  await once(proxy.close(), 'close')
  return { text, paths }
}

t.test('if the engine hangs, the error or the table comes without the advice', async (t) => {
  for (const [line, expected] of [
    ['logs shop_web', /not a swarm manager/],
    ['compose -p shop logs', /not a swarm manager/],
    ['status', /^TASK .*this node is a worker/ms],
  ] as const) {
    const { text } = await proxied(t, line, { hanging: ['/containers/json', '/info'] })
    t.match(text, expected, line)
    t.notMatch(text, 'docker -H', line)
  }
})

t.test('a slow node still reports its own tasks', async (t) => {
  const { text } = await proxied(t, 'status', { slow: ['/swarmd/whoami', '/swarmd/node-status'] })
  t.match(text, /^shop_web\.2 .*this node is a worker/ms)
})

t.test("the node's status is not asked for after another error, nor for a user who would be refused", async (t) => {
  const asks = async (line: string, answers: NonNullable<Changes['answers']>) => {
    const { text, paths } = await proxied(t, line, { answers })
    t.match(text, /No such container|not a swarm manager|this node is a worker/, line)
    return paths.includes('/swarmd/node-status')
  }
  t.notOk(await asks('exec typo ls', { '/containers/typo/exec': [404, { message: 'No such container' }] }))
  for (const line of ['exec shop_web ls', 'logs shop_web', 'status']) {
    t.ok(await asks(line, {}), line)
    t.notOk(await asks(line, { '/swarmd/whoami': [200, { Role: 'deployer' }] }), line)
    t.notOk(await asks(line, { '/swarmd/whoami': [503, { message: 'no leader' }] }), line)
  }
})

t.test('a worker with a leader only refers to the managers', async (t) => {
  served.access.nodeStatus = () => ({ Tasks })
  for (const line of ['logs shop_web', 'exec shop_web ls', 'status']) t.same(await printed(line), [], line)
})
