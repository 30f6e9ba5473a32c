// What the commands say and await when a service moves out of the cluster, and back.

import t from 'tap'
import { ServedCluster } from '../support/served-cluster.ts'

const QUICK = 'update_config: {monitor: 300ms}, restart_policy: {delay: 100ms}'
const INSIDE = `{image: "ok:stop-3000", deploy: {${QUICK}}}`
const OUTSIDE = `{image: unused, deploy: {replicas: 0, labels: {io.swarmctl.external: db.example.net}, ${QUICK}}}`
const CLIENTS = 'may need a restart: shop_web\n'

async function serve(test: Pick<typeof t, 'teardown'>) {
  const served = await ServedCluster.start(test)
  const run = (words: string, stdin = '') => served.swarmctl(words.split(' '), { stdin })
  const deploy = (db: string, web: string) =>
    run(
      'stack deploy --resolve-image=never --rollback-on-failure -c - shop',
      `services: {db: ${db}, web: {image: "${web}", deploy: {${QUICK}}}}`,
    )
  await deploy(INSIDE, 'ok')
  return { cluster: served.cluster, run, deploy }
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
  t.match((await run('service rollback --detach shop_db')).stderr, CLIENTS)
})
