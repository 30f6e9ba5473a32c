/**
 * Measures the first services that a cluster creates: no real cluster is warmed up by thousands of writes. Each turn has a new cluster of
 * three managers, whose daemons have only joined each other. The services have no replicas; Nomad gets jobs with a count of 0.
 * Node.js alone gets the same requests, and shows which ratio the platform leaves to any product. One manager alone shows which
 * ratio we would have if replication cost nothing.
 */
import type { Lab } from '../lab/lab.ts'
import type { SwarmdOptions } from '../lab/state.ts'
import { atRest } from './at-rest.ts'
import { BenchCluster } from './bench-cluster.ts'
import { load } from './load.ts'
import type { LoadResult } from './load-generator.ts'
import { type Bench, type Figure, type Measure, type Product, rounds, Values } from './measure.ts'
import { inNewLab } from './new-lab.ts'
import { NODE_ALONE, startNodeAlone } from './node-alone.ts'
import { findNomad, NO_NOMAD, NOMAD, Nomad } from './nomad.ts'
import { serviceSpec } from './services.ts'
import { cpuMs } from './usage.ts'

const LOADS = [
  { clients: 1, targetAgainstSwarm: 1.5 },
  { clients: 8, targetAgainstSwarm: 4 },
  { clients: 32, targetAgainstSwarm: 8 },
] as const
const ONE_MANAGER = 'one manager alone'
const NAMES = Array.from({ length: 500 }, (_, at) => `w${String(at).padStart(6, '0')}`)
const REQUESTS = NAMES.map((name) => ({
  method: 'POST',
  path: '/services/create',
  body: serviceSpec(name, { replicas: 0 }),
}))

interface Started {
  readonly pids: readonly number[]
  readonly create: (clients: number) => Promise<LoadResult>
}

interface Side {
  readonly title: string
  readonly swarmd: SwarmdOptions | false
  /** default: 3 */
  readonly managers?: number
  readonly start: (lab: Lab) => Promise<Started>
}

function swarmSide({ title, swarmd }: Product): Side {
  const start = async (lab: Lab): Promise<Started> => {
    const cluster = await BenchCluster.form(lab, swarmd ? 'swarmd' : 'engine')
    const socketPath = cluster.socket(await cluster.leader())
    return {
      pids: lab.hosts.map((host) => cluster.pid(host)),
      create: (clients) => load({ socketPath, clients, requests: REQUESTS }),
    }
  }
  return { title, swarmd, start }
}

function nomadSide(program: string): Side {
  const start = async (lab: Lab): Promise<Started> => {
    const nomad = await Nomad.start(program, lab.hosts)
    return { pids: nomad.pids, create: (clients) => nomad.register(NAMES, 0, clients) }
  }
  return { title: NOMAD, swarmd: false, start }
}

const nodeAloneSide: Side = {
  title: NODE_ALONE,
  swarmd: false,
  start: async (lab) => {
    const { pids, socketPath } = await startNodeAlone(lab.hosts)
    return { pids, create: (clients) => load({ socketPath, clients, requests: REQUESTS }) }
  },
}

function turn({ labName }: Bench, side: Side, clients: number): Promise<{ perSecond: number; cpuMs: number }> {
  const measure = async (lab: Lab) => {
    const { pids, create } = await side.start(lab)
    await atRest(pids)
    const beforeMs = cpuMs(pids)
    const { elapsedMs } = await create(clients)
    return { perSecond: (1000 * NAMES.length) / elapsedMs, cpuMs: (cpuMs(pids) - beforeMs) / NAMES.length }
  }
  return inNewLab(labName, side.swarmd, measure, side.managers)
}

function sidesOf({ ours, swarmd, peer, say }: Bench): readonly Side[] {
  const sides = [{ title: ours.title, swarmd }, ...(peer ? [peer] : [])].map(swarmSide)
  if (peer?.swarmd !== false) return sides
  const nomad = findNomad()
  if (nomad === undefined) say(NO_NOMAD)
  const oneManager = { ...swarmSide({ title: ONE_MANAGER, swarmd }), managers: 1 }
  return [...sides, oneManager, nodeAloneSide, ...(nomad === undefined ? [] : [nomadSide(nomad)])]
}

const coldWith = (clients: number): string => `cold, ${clients} client${clients > 1 ? 's' : ''}`

async function run(bench: Bench): Promise<readonly Figure[]> {
  const sides = sidesOf(bench)
  const loads = LOADS.map((each) => ({ ...each, perSecond: new Values(), cpu: new Values() }))
  for (const round of rounds(bench)) {
    for (const { clients, perSecond, cpu } of loads) {
      for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
        const taken = await turn(bench, side, clients)
        perSecond.add(side.title, taken.perSecond)
        cpu.add(side.title, taken.cpuMs)
        bench.say(
          `${side.title}, ${clients} clients: ${taken.perSecond.toFixed(0)} services/s, ${taken.cpuMs.toFixed(2)} CPU-ms each`,
        )
      }
    }
  }
  const beside = (reference: string | undefined, suffix: string, hasTarget: boolean): readonly Figure[] =>
    loads.flatMap(({ clients, targetAgainstSwarm, perSecond, cpu }) => {
      const who = `${coldWith(clients)}${suffix}`
      const target = hasTarget && { target: targetAgainstSwarm }
      return [
        perSecond.figure(
          bench,
          { name: `services created, ${who}`, unit: '/s', better: 'higher', ...target },
          reference,
        ),
        cpu.figure(bench, { name: `CPU of all managers a write, ${who}`, unit: 'ms', better: 'lower' }, reference),
      ]
    })
  const has = (wanted: string): boolean => sides.some(({ title }) => title === wanted)
  const inOurPlace = (title: string): readonly Figure[] =>
    loads.map(({ clients, perSecond }) => {
      const name = `${title} in our place, ${coldWith(clients)}`
      return perSecond.figure(bench, { name, unit: '/s', better: 'higher' }, bench.peer?.title, title)
    })
  return [
    ...beside(bench.peer?.title, '', bench.peer?.swarmd === false),
    ...(has(NOMAD) ? beside(NOMAD, `: ${NOMAD}`, false) : []),
    ...[ONE_MANAGER, NODE_ALONE].filter(has).flatMap(inOurPlace),
  ]
}

export const coldWrites: Measure = { name: 'cold', partOf: 'writes', minutes: 3.5, hasOwnLab: true, run }
