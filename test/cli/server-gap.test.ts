// What a deployment says when a database server stops for a step.

import t from 'tap'
import { ServedCluster } from '../support/served-cluster.ts'

t.test('a quiet deployment names the gap and its label, and the label ends both', async (t) => {
  const served = await ServedCluster.start(t)
  const deploy = async (version: number, labels = ''): Promise<readonly string[]> => {
    const data = 'volumes: ["data:/var/lib/postgresql/data"]'
    const stdin = `services:
  init: {image: "ok:exit-${version}00", command: [postgres, --single], ${data}, deploy: {restart_policy: {condition: none}, labels: {${labels}}}}
  db: {image: ok, command: [postgres], ${data}, depends_on: {init: {condition: service_completed_successfully}}}
volumes: {data: {}}`
    const ran = await served.swarmctl(['stack', 'deploy', '-q', '--resolve-image=never', '-c', '-', 'shop'], { stdin })
    t.equal(ran.exitCode, 0)
    return ran.stderr.split('\n').filter((line) => line.includes('stops while'))
  }
  t.same(await deploy(1), [])
  t.same(await deploy(2), [
    'shop_init: shop_db stops while the step runs, because the step may start a database server on its data. If the script leaves existing data alone, turn this off with io.swarmctl.database=none in the deploy.labels of shop_init',
  ])
  t.same(await deploy(2), [])
  t.same(await deploy(3, 'io.swarmctl.database: none'), [])
})
