// A scale down that keeps a replica whose data is on a dead node says so, whichever command asks for it.

import t, { type Test } from 'tap'
import { ServedCluster } from '../support/served-cluster.ts'
import type { Ran } from './compose-run.ts'

const WARNING = 'the scale down keeps shop_db.1, whose data is on the node n2, which is down.'

function deploy(served: ServedCluster, replicas: number, ...flags: readonly string[]): Promise<Ran> {
  const settings = `{replicas: ${replicas}, labels: {io.swarmctl.volumes: stay}}`
  const stdin = `{services: {db: {image: ok, volumes: ["data:/data"], deploy: ${settings}}}, volumes: {data: {}}}`
  return served.swarmctl(['stack', 'deploy', '--resolve-image=never', ...flags, '-c', '-', 'shop'], { stdin })
}

/** The first replica is on n2 and the second on n3. */
async function start(t: Test): Promise<ServedCluster> {
  const served = await ServedCluster.start(t)
  await served.cluster.setAvailability('n1', 'pause')
  for (const replicas of [1, 2]) {
    await served.cluster.addNode(`n${replicas + 1}`)
    await deploy(served, replicas)
  }
  return served
}

async function lose(served: ServedCluster, nodeId: string): Promise<void> {
  await served.cluster.takeDown(nodeId)
  await served.pass(10_000)
}

function slots({ cluster }: ServedCluster): readonly number[] {
  const tasks = cluster.store.list('task').filter(({ desiredState }) => desiredState === 'running')
  return tasks.map(({ slot }) => slot)
}

for (const command of [
  'service scale --detach shop_db=1',
  'service update --detach -q --replicas 1 shop_db',
  'service rollback --detach shop_db',
  'stack rollback --detach shop',
  'stack deploy',
  '--as olga service scale --detach shop_db=1',
]) {
  t.test(`\`${command}\` names the dead node whose replica it keeps`, async (t) => {
    const served = await start(t)
    await served.swarmctl(['user', 'create', '--role', 'operator', '--stack', 'shop', 'olga'])
    await lose(served, 'n2')
    const ran = await (command === 'stack deploy' ? deploy(served, 1, '--detach') : served.swarmctl(command.split(' ')))
    t.match(ran, { exitCode: 0, stderr: WARNING })
    await served.pass(10_000)
    t.same(slots(served), [1], 'the orchestrator keeps the replica that the warning names')
  })
}

t.test('a scale down that removes the replica of the dead node does not warn', async (t) => {
  const served = await start(t)
  await lose(served, 'n3')
  t.match(await served.swarmctl(['service', 'scale', '--detach', 'shop_db=1']), { exitCode: 0, stderr: /^$/ })
})

t.test('the same scale, a scale up and a scale to 0 do not warn', async (t) => {
  const served = await start(t)
  await lose(served, 'n2')
  for (const replicas of [2, 3, 0]) {
    const ran = await served.swarmctl(['service', 'scale', '--detach', `shop_db=${replicas}`])
    t.match(ran, { exitCode: 0, stderr: /^$/ })
  }
})
