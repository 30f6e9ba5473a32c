/**
 * Measures updates of 10 replicas, two at a time, with a monitor period of one second, until they are reported
 * complete: a normal update, one that fails and is rolled back, and one to tasks with a health check.
 */

import type { BenchCluster } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, sides, Values } from '../support/measure.ts'
import { allRun, createService, removeServices, serviceSpec, updated } from '../support/services.ts'

const REPLICAS = 10
const PARALLELISM = 2
const SECOND_NS = 1_000_000_000
const TARGET = 0.5
/** Docker runs the first check one interval after the start. */
const HEALTH = { Test: ['CMD', 'true'], Interval: SECOND_NS, Timeout: SECOND_NS, Retries: 3 }
const config = { Parallelism: PARALLELISM, Monitor: SECOND_NS }
const more = {
  UpdateConfig: { ...config, FailureAction: 'rollback' },
  RollbackConfig: { ...config, FailureAction: 'pause' },
}

const KINDS = ['plain', 'failing, until it is rolled back', 'health check'] as const
type Kind = (typeof KINDS)[number]

async function measureOnce(cluster: BenchCluster): Promise<Readonly<Record<Kind, number>>> {
  const leader = await cluster.leader()
  const spec = serviceSpec('updated', { replicas: REPLICAS, more })
  const id = await createService(cluster, leader, spec)
  await allRun(cluster, leader, id, REPLICAS)
  const to = (container: Readonly<Record<string, unknown>>) => ({
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: { ...spec.TaskTemplate.ContainerSpec, ...container },
      ForceUpdate: 1,
    },
  })
  const plain = await updated(cluster, leader, id, to({}), 'completed')
  const startedMs = performance.now()
  await updated(cluster, leader, id, to({ Command: ['false'] }), 'rollback_completed')
  await allRun(cluster, leader, id, REPLICAS)
  const failing = performance.now() - startedMs
  const health = await updated(cluster, leader, id, to({ Healthcheck: HEALTH }), 'completed')
  await removeServices(cluster)
  return { plain, 'failing, until it is rolled back': failing, 'health check': health }
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const values = new Map(KINDS.map((kind) => [kind, new Values()]))
  for (const round of rounds(bench)) {
    for (const cluster of sides(bench, round)) {
      const took = await measureOnce(cluster)
      for (const kind of KINDS) values.get(kind)?.add(cluster.title, took[kind] / 1000)
      const text = KINDS.map((kind) => `${kind} ${(took[kind] / 1000).toFixed(2)} s`).join(', ')
      bench.say(`${cluster.title}, update of ${REPLICAS}: ${text}`)
    }
  }
  const name = `update of ${REPLICAS}, parallelism ${PARALLELISM}, monitor 1 s`
  const about = { unit: 's', better: 'lower' } as const
  return [...values].map(([kind, of]) =>
    of.figure(bench, {
      ...about,
      name: kind === 'plain' ? name : `${name}: ${kind}`,
      ...(kind !== 'health check' && { target: TARGET }),
    }),
  )
}

export const update: Measure = { name: 'update', minutes: 3, run }
