// What commands say when they cannot get to the host of an external service.

import t, { type Test } from 'tap'
import { type DataPlaneProblem, EXTERNAL_UNKNOWN } from '../../src/api/networks/data-plane.ts'
import { ServedCluster } from '../support/served-cluster.ts'

/** A cluster with the external service `db`. Each command gives its exit code and all its output. */
async function served(t: Test) {
  const api = await ServedCluster.start(t)
  const run = async (line: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await api.swarmctl(line.split(' '))
    return `${exitCode} ${stdout}${stderr}`
  }
  await run('service create -d --no-resolve-image --name db --replicas 0 --label io.swarmctl.external=db.lan x')
  return { cluster: api.cluster, run }
}

t.test('port-forward fails before it listens, and names the host', async (t) => {
  const { run } = await served(t)
  t.match(await run('port-forward db 0:5432'), /^1 .*db stands for db\.lan outside the cluster/)
})

t.test('a host that does not resolve is a hint and a line of why, but no problem', async (t) => {
  const { run, cluster } = await served(t)
  const report = (problems: readonly DataPlaneProblem[]) =>
    cluster.changeNode('n1', () => ({
      dataPath: { port: 4789, mtu: 1500, encryptionKeys: [], encryptionProblem: '', routes: [], problems },
    }))
  const subject = cluster.store.byName('service', 'db')!.id
  await report([{ code: EXTERNAL_UNKNOWN, subject, message: 'the name server knows no such name' }])
  for (const line of ['why db', 'status'])
    t.match(await run(line), /^0 .*knows no such name.*\/etc\/hosts and search domains do not count/s, line)
  t.notMatch(await run('status'), /fault/)
  await report([])
  for (const line of ['why db', 'status']) t.notMatch(await run(line), /no such name/, line)
})
