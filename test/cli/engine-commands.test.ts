// On a worker without a leader, `logs`, `exec` and `status` print the docker commands for that node's containers.

import t from 'tap'
import { STACK_LABEL } from '../../src/api/stack-plan.ts'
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
    ['exec -u 0 shop_web.2 -- echo a;b', "exec --user=0 shop_web.2.task2 echo 'a;b'"],
    ['exec -e PASSWORD -e A=1 agent env', 'exec --env PASSWORD --env A=1 agent.n1.task3 env'],
    ['compose -p shop exec web ls', 'exec --interactive shop_web.2.task2 ls'],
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

t.test('a worker with a leader only refers to the managers', async (t) => {
  served.access.nodeStatus = () => ({ Tasks })
  for (const line of ['logs shop_web', 'exec shop_web ls', 'status']) t.same(await printed(line), [], line)
})
