// How long the list of problems takes for 3,000 services with 30,000 tasks: node build/bench/problems.js

import type { StoreObject } from '../src/api/objects.ts'
import { STACK_LABEL } from '../src/api/stacks/stack-plan.ts'
import { atOnce } from '../src/lib/async/slices.ts'
import { formatTime, SystemClock } from '../src/lib/time/clock.ts'
import { findProblems } from '../src/manager/problems/find-problems.ts'
import { scopedView } from '../src/manager/rbac/scoped-view.ts'
import { Store } from '../src/manager/store/store.ts'
import type { StoreView } from '../src/manager/store/types.ts'
import { aCluster, aNode, aService, aTask, statusOf } from '../test/support/objects.ts'

const [NODES, SERVICES, REPLICAS, ROUNDS] = [100, 3_000, 10, 15]
const clock = new SystemClock()
const createdAt = formatTime(clock.wallMs() - 3_600_000)
const meta = { version: 1, createdAt, updatedAt: createdAt }

/** @param waitingEvery no task of each so-manyth service finds a node */
function filledStore(waitingEvery: number): Store {
  const objects: StoreObject[] = [aCluster()]
  for (let node = 1; node <= NODES; node++) objects.push(aNode(`n${node}`, { number: node }))
  for (let at = 1; at <= SERVICES; at++) {
    const Labels = { [STACK_LABEL]: `stack${at % 300}` }
    const spec = { Name: `s${at}`, Labels, Mode: { Replicated: { Replicas: REPLICAS } } }
    objects.push(aService(spec.Name, { spec, meta }))
    for (let slot = 1; slot <= REPLICAS; slot++) {
      const state =
        at % waitingEvery === 0
          ? { nodeId: '', status: statusOf('pending', { error: 'no suitable node' }) }
          : { nodeId: `n${((at + slot) % NODES) + 1}`, status: statusOf('running') }
      objects.push(aTask(`t${at}x${slot}`, spec.Name, { slot, meta, desiredState: 'running', ...state }))
    }
  }
  const store = new Store()
  store.restore(1, objects)
  return store
}

function measure(name: string, view: () => StoreView): void {
  let count = 0
  const times = Array.from({ length: ROUNDS }, () => {
    const before = process.cpuUsage()
    count = atOnce(
      findProblems(view(), { nowMs: clock.wallMs(), hasLeader: true, reachability: () => 'reachable' }),
    ).length
    return process.cpuUsage(before).user / 1000
  })
  process.stdout.write(
    `${name}: ${count} problems, ${times.sort((a, b) => a - b)[ROUNDS >> 1]?.toFixed(1)} ms of CPU\n`,
  )
}

for (const [name, waitingEvery] of [
  ['healthy', Infinity],
  ['a tenth waits', 10],
  ['all wait', 1],
] as const) {
  const store = filledStore(waitingEvery)
  measure(name, () => store)
  measure(`${name}, a viewer of all`, () => scopedView(store, { role: 'viewer' }))
  measure(`${name}, a viewer of one stack`, () => scopedView(store, { role: 'viewer', stacks: ['stack0'] }))
}
