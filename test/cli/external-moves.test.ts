// What the commands say and await when a service moves out of the cluster, and back.

import t from 'tap'
import { nextStep } from '../../src/cli/commands/failure/next-step.ts'
import { serviceJson } from '../../src/manager/render/render.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const QUICK = 'update_config: {monitor: 300ms}, restart_policy: {delay: 100ms}'
const INSIDE = `{image: "ok:stop-3000", deploy: {${QUICK}}}`
const OUTSIDE = `{image: unused, deploy: {replicas: 0, labels: {io.swarmctl.external: db.example.net}, ${QUICK}}}`
const UNDOES_ITSELF = 'update_config: {monitor: 300ms, failure_action: rollback}'
const CLIENTS = 'may need a restart: shop_web\n'

async function serve(test: Pick<typeof t, 'teardown'>) {
  const served = await ServedCluster.start(test)
  const run = (words: string, stdin = '') => served.swarmctl(words.split(' '), { stdin })
  const deploy = (db: string, web: string, flag = '--rollback-on-failure', update = QUICK) =>
    run(
      `stack deploy --resolve-image=never ${flag} -c - shop`,
      `services: {db: ${db}, web: {image: "${web}", deploy: {${update}}}}`,
    )
  await deploy(INSIDE, 'ok')
  return { served, cluster: served.cluster, run, deploy }
}

t.test('a failed deployment says what its rollback leaves, and a manual rollback names the clients', async (t) => {
  const { run, deploy } = await serve(t)
  const failed = await deploy(OUTSIDE, 'broken')
  t.equal(failed.exitCode, 1)
  t.match(failed.stderr, `stands for db.example.net as soon as its last task has ended. These services`)
  t.match(failed.stdout, /shop_db: .*only after task shop_db.1 on n1 has ended\n/)
  t.match(failed.stderr, 'has returned to release 1, and leaves shop_db unchanged, because only a manual rollback')
  const back = await run('stack rollback shop')
  t.equal(back.exitCode, 0)
  t.match(back.stderr, 'service shop_db no longer stands for db.example.net')
  t.match(back.stderr, CLIENTS)
})

t.test('a rollback that fails too says what it leaves', async (t) => {
  const { deploy } = await serve(t)
  await deploy(OUTSIDE, 'ok')
  const { stderr } = await deploy(INSIDE.replace('ok:stop-3000', 'broken'), 'ok')
  t.match(stderr, /has failed too.*\nThe rollback leaves shop_db unchanged, because/)
})

t.test('service update waits for a task on a node that is down, and service rollback names the clients', async (t) => {
  const { cluster, run } = await serve(t)
  await cluster.takeDown('n1')
  const stuck = await run('service update --replicas 0 --label-add io.swarmctl.external=db.example.net shop_db')
  t.equal(stuck.exitCode, 1)
  t.match(stuck.stderr, 'task shop_db.1 on n1 has ended, and that node is down')
  t.match(stuck.stderr, '`swarmctl node rm --force n1`')
  t.match((await run('service rollback --detach shop_db')).stderr, CLIENTS)
})

t.test('the advice to roll a stack back says first that db returns without the writes since its move', async (t) => {
  const { run, deploy } = await serve(t)
  const warning = 'A rollback brings shop_db back from db.example.net, without the writes since the move.'
  const failed = await deploy(OUTSIDE, 'broken', '--detach=false', UNDOES_ITSELF)
  t.match(failed.stderr, `${warning} To return to release 1: swarmctl stack rollback shop\n`)
  t.match((await run('status')).stdout, `or roll it back. ${warning}\n`)
  await deploy(OUTSIDE, 'ok')
  const later = await deploy(OUTSIDE, 'broken', '--detach=false', UNDOES_ITSELF)
  t.match(later.stderr, 'To return to release 3')
  t.notMatch(later.stderr + (await run('status')).stdout, 'A rollback')
})

t.test('the advice to roll a service back says that its name returns to the outside', async (t) => {
  const { served, run } = await serve(t)
  const warning = 'A rollback leads shop_db back to db.example.net, without the writes since the move.'
  const { id, spec } = served.cluster.store.byName('service', 'shop_db')!
  const previousSpec = {
    ...spec,
    Mode: { Replicated: { Replicas: 0 } },
    Labels: { 'io.swarmctl.external': 'db.example.net' },
  }
  await served.cluster.setImage(id, 'broken')
  await served.cluster.changeService(id, () => ({ previousSpec }))
  await served.cluster.untilUpdate(id, 'paused')
  const service = serviceJson(served.cluster.service(id))
  t.match(nextStep([service], undefined), { command: 'swarmctl service rollback shop_db', warning })
  t.match((await run('why shop_db')).stdout, warning)
  t.match((await run('status')).stdout, warning, 'while the update is paused')
  await served.pass(120_000)
  t.match((await run('status')).stdout, `roll the service back. ${warning}`, 'and when the service keeps failing')
})

t.test('the listings say that the name waits, until the last task has ended', async (t) => {
  const { served, cluster, run } = await serve(t)
  const listings = (): Promise<readonly string[]> =>
    Promise.all(
      ['service ls', 'stack services shop', 'compose -p shop ps'].map(async (words) => (await run(words)).stdout),
    )
  await cluster.takeDown('n1')
  await run('service update --detach --replicas 0 --label-add io.swarmctl.external=db.example.net shop_db')
  await served.pass(10_000)
  for (const text of await listings()) t.match(text, /external: db.example.net, waits for its last task/i)
  t.match((await run('service ls --format {{.Name}}={{.Replicas}}')).stdout, 'shop_db=0/0\n')
  await cluster.heal('n1')
  await served.pass(10_000)
  for (const text of await listings()) t.match(text, /external: db.example.net[) ]/i)
})
