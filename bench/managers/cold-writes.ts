/**
 * Measures the first services that a cluster creates: no real cluster is warmed up by thousands of writes. Each turn has a new cluster of
 * three managers, whose daemons have only joined each other. The services have no replicas; Nomad gets jobs with a count of 0.
 */
import type { Lab } from '../../lab/lab.ts'
import type { SwarmdOptions } from '../../lab/state.ts'
import { atRest } from '../support/at-rest.ts'
import { BenchCluster } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, type Product, rounds, Values } from '../support/measure.ts'
import { inNewLab } from '../support/new-lab.ts'
import { serviceSpec } from '../support/services.ts'
import { cpuMs } from '../support/usage.ts'
import { load } from './load.ts'
import type { LoadResult } from './load-generator.ts'
import { findNomad, NO_NOMAD, NOMAD, Nomad } from './nomad.ts'

const CLIENTS: readonly number[] = [1, 8, 32]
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

function turn({ labName }: Bench, side: Side, clients: number): Promise<{ perSecond: number; cpuMs: number }> {
  const measure = async (lab: Lab) => {
    const { pids, create } = await side.start(lab)
    await atRest(pids)
    const beforeMs = cpuMs(pids)
    const { elapsedMs } = await create(clients)
    return { perSecond: (1000 * NAMES.length) / elapsedMs, cpuMs: (cpuMs(pids) - beforeMs) / NAMES.length }
  }
  return inNewLab(labName, side.swarmd, measure)
}

function sidesOf({ ours, swarmd, peer, say }: Bench): readonly Side[] {
  const sides = [{ title: ours.title, swarmd }, ...(peer ? [peer] : [])].map(swarmSide)
  if (peer?.swarmd !== false) return sides
  const nomad = findNomad()
  if (nomad === undefined) say(NO_NOMAD)
  return nomad === undefined ? sides : [...sides, nomadSide(nomad)]
}

const coldWith = (clients: number): string => `cold, ${clients} client${clients > 1 ? 's' : ''}`

async function run(bench: Bench): Promise<readonly Figure[]> {
  const sides = sidesOf(bench)
  const loads = CLIENTS.map((clients) => ({ clients, perSecond: new Values(), cpu: new Values() }))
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
  const beside = (reference: string | undefined, suffix: string): readonly Figure[] =>
    loads.flatMap(({ clients, perSecond, cpu }) => {
      const who = `${coldWith(clients)}${suffix}`
      return [
        perSecond.figure(bench, { name: `services created, ${who}`, unit: '/s', better: 'higher' }, reference),
        cpu.figure(bench, { name: `CPU of all managers a write, ${who}`, unit: 'ms', better: 'lower' }, reference),
      ]
    })
  const hasNomad = sides.some(({ title }) => title === NOMAD)
  return [...beside(bench.peer?.title, ''), ...(hasNomad ? beside(NOMAD, `: ${NOMAD}`) : [])]
}

export const coldWrites: Measure = { name: 'cold', partOf: 'writes', minutes: 2, hasOwnLab: true, run }
