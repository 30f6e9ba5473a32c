/**
 * Measures how fast three managers give tasks a node, beside three Nomad servers. Each turn has a new cluster. Its nodes count as ready
 * and do nothing, so that no task starts. The time runs from the first request until the leader proposes the last placement, by the times
 * that both store with their tasks: lists of thousands of tasks would slow a cluster that still works.
 */
import type { Lab } from '../../lab/lab.ts'
import { parseTime } from '../../src/lib/time/clock.ts'
import { atRest } from '../support/at-rest.ts'
import { BenchCluster, until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import { inNewLab } from '../support/new-lab.ts'
import { serviceSpec } from '../support/services.ts'
import { cpuMs } from '../support/usage.ts'
import { Crowd } from './crowd.ts'
import { load } from './load.ts'
import type { LoadResult } from './load-generator.ts'
import { findNomad, NO_NOMAD, NOMAD, Nomad, RESERVED } from './nomad.ts'

const NODES = 100
const NAMES = Array.from({ length: 300 }, (_, at) => `p${at}`)
const REPLICAS = 10
const TASKS = NAMES.length * REPLICAS
const CLIENTS = 16
const HOUR_MS = 3_600_000

/** A cluster with its nodes. */
interface Ready {
  readonly pids: readonly number[]
  readonly create: () => Promise<LoadResult>
  readonly placedAtMs: () => Promise<readonly number[]>
}

interface Taken {
  readonly perSecond: number
  readonly cpuMs: number
}

async function place({ pids, create, placedAtMs }: Ready): Promise<Taken> {
  await atRest(pids)
  const beforeMs = cpuMs(pids)
  const { startedAtMs } = await create()
  return until('all tasks have a node', async () => {
    await atRest(pids)
    const usedMs = cpuMs(pids) - beforeMs
    const timesMs = await placedAtMs()
    if (timesMs.length !== TASKS) throw new Error(`${timesMs.length} of ${TASKS} have one`)
    return { perSecond: (1000 * TASKS) / (Math.max(...timesMs) - startedAtMs), cpuMs: usedMs / TASKS }
  })
}

function spec(name: string): unknown {
  const Placement = { Constraints: ['node.role==worker'] }
  const Reservations = { NanoCPUs: RESERVED.milliCpus * 1e6, MemoryBytes: RESERVED.memoryMiB * 2 ** 20 }
  const plain = serviceSpec(name, { replicas: REPLICAS })
  return { ...plain, TaskTemplate: { ...plain.TaskTemplate, Placement, Resources: { Reservations } } }
}

/** The workers join and are then suspended. With a heartbeat period of an hour they stay ready. */
async function onOurs(lab: Lab): Promise<Taken> {
  const cluster = await BenchCluster.form(lab, 'swarmd')
  const leader = await cluster.leader()
  await cluster.setHeartbeatPeriod(HOUR_MS)
  const crowd = new Crowd(lab, { ...(await cluster.invitation()), first: 1, workers: NODES })
  try {
    const haveJoined = async (): Promise<boolean> => {
      if ((await crowd.report()).sessions.length < NODES) return false
      const nodes = await cluster.api<readonly { Status: { State: string } }[]>(leader, 'GET', '/nodes')
      return nodes.every(({ Status }) => Status.State === 'ready')
    }
    await Promise.race([until('all workers are ready', haveJoined), crowd.failure()])
    crowd.silence()
    const requests = NAMES.map((name) => ({ method: 'POST', path: '/services/create', body: spec(name) }))
    return await place({
      pids: lab.hosts.map((host) => cluster.pid(host)),
      create: () => load({ socketPath: cluster.socket(leader), clients: CLIENTS, requests }),
      placedAtMs: async () => {
        const tasks = await cluster.api<readonly { NodeID?: string; UpdatedAt: string }[]>(leader, 'GET', '/tasks')
        return tasks.filter(({ NodeID }) => NodeID).map(({ UpdatedAt }) => parseTime(UpdatedAt))
      },
    })
  } finally {
    await crowd.close()
  }
}

async function onNomad(program: string, lab: Lab): Promise<Taken> {
  const nomad = await Nomad.start(program, lab.hosts)
  await nomad.addNodes(NODES)
  return place({
    pids: nomad.pids,
    create: () => nomad.register(NAMES, REPLICAS, CLIENTS),
    placedAtMs: () => nomad.placedAtMs(),
  })
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const { labName, say } = bench
  const sides = [{ title: bench.ours.title, turn: () => inNewLab(labName, bench.swarmd, onOurs) }]
  const nomad = findNomad()
  if (nomad === undefined) say(NO_NOMAD)
  else sides.push({ title: NOMAD, turn: () => inNewLab(labName, false, (lab) => onNomad(nomad, lab)) })
  const [perSecond, cpu] = [new Values(), new Values()]
  for (const round of rounds(bench)) {
    for (const { title, turn } of round % 2 === 0 ? sides : sides.toReversed()) {
      const taken = await turn()
      perSecond.add(title, taken.perSecond)
      cpu.add(title, taken.cpuMs)
      say(`${title}: ${taken.perSecond.toFixed(0)} tasks/s, ${taken.cpuMs.toFixed(2)} CPU-ms each`)
    }
  }
  return [
    perSecond.figure(bench, { name: `tasks placed, ${TASKS} on ${NODES} nodes`, unit: '/s', better: 'higher' }, NOMAD),
    cpu.figure(bench, { name: 'CPU of all managers a placed task', unit: 'ms', better: 'lower' }, NOMAD),
  ]
}

export const placement: Measure = { name: 'placement', minutes: 1, hasOwnLab: true, run }
