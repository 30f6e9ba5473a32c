// Stops a worker of a cluster without faults in order: first only its swarmd, which costs no task, then the machine, which the leader notices at once.

import type { SeededRandom } from '../../../src/lib/random.ts'
import type { Observer, SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const AFTERMATH_MS = 12_000

export async function rebootWorker(cluster: SimulatedCluster, random: SeededRandom): Promise<void> {
  const stateOf = (nodeId = ''): string | undefined =>
    cluster.leader()?.manager?.store.get('node', nodeId)?.status.state
  const worker = cluster.machines.find(
    ({ manager, busy, files }) => !manager && !busy && stateOf(files?.nodeId) === 'ready',
  )
  if (!worker) return
  const { host, files } = worker
  const awayMs = 10_000 + random.below(30_000)
  const observer: Observer = ({ new: next }) => {
    if (next?.kind === 'node' && next.id === files?.nodeId && next.status.state === 'down')
      throw new ClusterViolation('a planned stop costs no task', `${host} is down after a restart of ${awayMs} ms`)
  }
  cluster.mark('a worker reboots without other faults')
  cluster.trace(host, `swarmd is stopped for ${awayMs} ms`)
  cluster.observers.add(observer)
  void worker.terminate()
  await cluster.advance(awayMs)
  worker.start()
  await cluster.advance(AFTERMATH_MS)
  cluster.observers.delete(observer)
  cluster.trace(host, 'shuts down')
  void worker.shutDown()
  for (let waitedMs = 0; worker.on && waitedMs < AFTERMATH_MS; waitedMs += 100) await cluster.advance(100)
  await cluster.advance(1_000)
  if (stateOf(files?.nodeId) === 'ready')
    throw new ClusterViolation('a shutdown is noticed at once', `${host} counts as up after it has shut down`)
  worker.powerOn()
}
