/**
 * Keeps the cluster under full load for ten minutes, during which the leader must not change. It runs only if it is
 * named with `--only`.
 */

import { type Bench, type Figure, type Measure, sampleOf } from '../support/measure.ts'
import { removeServices, serviceSpec } from '../support/services.ts'
import { load } from './load.ts'

const MINUTES = 10
const CLIENTS = 32
const WRITES = 2000

async function run(bench: Bench): Promise<readonly Figure[]> {
  const { ours } = bench
  const term = ours.raftTerm()
  const perSecond: number[] = []
  const endMs = performance.now() + MINUTES * 60_000
  do {
    const requests = Array.from({ length: WRITES }, (_, index) => ({
      method: 'POST',
      path: '/services/create',
      body: serviceSpec(`e${index}`, { replicas: 0 }),
    }))
    const { elapsedMs } = await load({ socketPath: ours.socket(await ours.leader()), clients: CLIENTS, requests })
    perSecond.push(WRITES / (elapsedMs / 1000))
    await removeServices(ours)
  } while (performance.now() < endMs && bench.hasTime())
  const elections = ours.raftTerm() - term
  bench.say(`${elections} elections in ${MINUTES} minutes of ${CLIENTS} clients`)
  return [
    {
      ...{ name: `elections in ${MINUTES} minutes of full load`, unit: '', better: 'lower' },
      ...{ ours: sampleOf([elections]), target: 0 },
    },
    {
      name: `services created in that time, ${CLIENTS} clients`,
      unit: '/s',
      better: 'higher',
      ours: sampleOf(perSecond),
    },
  ]
}

export const endurance: Measure = { name: 'endurance', minutes: MINUTES, onlyIfNamed: true, run }
