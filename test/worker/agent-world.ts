// The agent on virtual time: production code with the simulated network and engine, and managers that the test controls.

import type { Task } from '../../src/api/objects.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Agent, type AgentOptions, type ClusterMessage } from '../../src/worker/agent.ts'
import { type Behaviour, SimulatedEngine } from '../sim/machine/simulated-engine.ts'
import { SimulatedExecutor } from '../sim/machine/simulated-executor.ts'
import { SimulatedNetwork } from '../sim/world/network.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { FakeManager } from './fake-manager.ts'
import { MemoryWorkerStorage } from './memory-worker-storage.ts'

export const LIMIT_MS = 60_000

export function world(options: { readonly seed?: number; readonly behaviour?: (task: Task) => Behaviour } = {}) {
  const clock = new VirtualClock()
  const random = new SeededRandom(options.seed ?? 11)
  const network = new SimulatedNetwork({ clock, random: random.fork() })
  const engine = new SimulatedEngine({
    clock,
    description: { Hostname: 'host1', Platform: { OS: 'linux', Architecture: 'x86_64' } },
    ...(options.behaviour && { behaviour: options.behaviour }),
  })
  const storage = new MemoryWorkerStorage()
  const clusterChanges: ClusterMessage[] = []
  const labels: Record<string, string> = {}

  const startAgent = (managers: readonly FakeManager[], more: Partial<AgentOptions> = {}) => {
    const executor = new SimulatedExecutor({ engine, clock })
    const agent = new Agent({
      nodeId: 'node1',
      dialer: network.dialer('worker1'),
      executor,
      storage,
      clock,
      random: random.fork(),
      log: silentLog,
      managers: managers.map(({ address }) => address),
      address: '',
      dataPathAddress: '',
      featureLevel: OWN_FEATURE_LEVEL,
      describe: (description) => ({ ...description, Engine: { Labels: { ...labels } } }),
      onClusterChange: (message) => clusterChanges.push(message),
      ...more,
    })
    const abort = new AbortController()
    const ended = agent.run({ signal: abort.signal })
    ended.catch(() => {}) // each test checks the result itself
    const stop = async () => {
      abort.abort()
      await clock.wait(ended, LIMIT_MS, 'the end of the agent')
    }
    return { agent, executor, stop, ended }
  }

  return {
    clock,
    network,
    engine,
    storage,
    clusterChanges,
    labels,
    startAgent,
    manager: (name: string) => new FakeManager(network, name),
    until: (condition: () => boolean, what: string) => clock.until(condition, LIMIT_MS, what),
  }
}
