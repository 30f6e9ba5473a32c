/**
 * Counts the containers that a cluster stops and starts because of a fault that passes, and times how soon it replaces those of a node
 * that is really dead. All counts come from the engines' events. Both clusters are measured at once, because they mostly wait.
 */
import { Lab } from '../../lab/lab.ts'
import { until } from '../support/bench-cluster.ts'
import { engineEvents } from '../support/engine-events.ts'
import { type Bench, type Figure, type Measure, rounds, type Sample, sampleOf, Values } from '../support/measure.ts'
import { newLabOf, theirLabOf } from '../support/new-lab.ts'
import { requestsDuring } from '../support/request-stream.ts'
import { SITE } from '../support/site.ts'
import { type Hiccup, hiccups } from './hiccups.ts'
import { SERVICE_LABEL, SmallSite } from './small-site.ts'

/** A fault has healed when no container has started or ended for this long. Docker takes as long to call a node down. */
const QUIET_MS = 15_000
const POLL_MS = 500

interface ContainerEvent {
  readonly id: string
  readonly service: string
  readonly atMs: number
}

interface Outcome {
  /** of the containers that ran before the fault */
  readonly stopped: Sample
  readonly started: Sample
  /** of the requests after the fault's end */
  readonly lost: Sample
}

const COLUMNS: readonly (Pick<Figure, 'name' | 'unit' | 'limit'> & { readonly of: keyof Outcome })[] = [
  { of: 'stopped', name: 'stopped without need', unit: 'containers', limit: { median: 0 } },
  { of: 'started', name: 'spare starts', unit: 'containers' },
  { of: 'lost', name: 'requests lost in the healing', unit: 'requests', limit: { median: 0 } },
]

/** @returns a list that grows with each such event of a task's container, until `signal` aborts */
async function recorded(lab: Lab, event: 'start' | 'die', signal: AbortSignal): Promise<readonly ContainerEvent[]> {
  const events: ContainerEvent[] = []
  const note = (line: string): void => {
    const { Actor, timeNano } = JSON.parse(line) as {
      Actor: { ID: string; Attributes: Record<string, string> }
      timeNano: number
    }
    const service = Actor.Attributes[SERVICE_LABEL]
    if (service !== undefined) events.push({ id: Actor.ID, service, atMs: timeNano / 1e6 })
  }
  for (const lines of await engineEvents(lab, event, signal)) lines.on('line', note).on('error', () => {})
  return events
}

async function suffer(site: SmallSite, { hits, happen }: Hiccup): Promise<Outcome> {
  const { cluster } = site
  await site.restore()
  const client = await site.client()
  const watching = new AbortController()
  try {
    const starts = await recorded(cluster.lab, 'start', watching.signal)
    const ends = await recorded(cluster.lab, 'die', watching.signal)
    const originals = await site.containers()
    let overMs = 0
    const { lostAtMs, answeredAtMs } = await requestsDuring(client, async () => {
      await happen(cluster.lab, site[hits])
      overMs = Date.now()
      const isQuiet = (): boolean =>
        Date.now() - Math.max(overMs, ...[...starts, ...ends].map(({ atMs }) => atMs)) >= QUIET_MS
      await cluster.whole()
      const hasHealed = async (): Promise<boolean> => isQuiet() && (await site.isComplete())
      await until(`${cluster.title} has healed`, hasHealed, POLL_MS)
    })
    const stopped = originals.filter((one) => ends.some(({ id }) => id === one.id)).length
    const [lost = 0, answered = 0] = [lostAtMs, answeredAtMs].map((all) => all.filter((atMs) => atMs >= overMs).length)
    return {
      stopped: { ...sampleOf([stopped]), outOf: originals.length },
      started: sampleOf([starts.length]),
      lost: { ...sampleOf([lost]), outOf: lost + answered },
    }
  } finally {
    watching.abort()
  }
}

const countText = ({ median, outOf }: Sample): string => `${median}${outOf === undefined ? '' : ` of ${outOf}`}`

/** Also prints the table as the manual has it, with a row for each fault. */
async function needlessStops(bench: Bench, sites: readonly SmallSite[]): Promise<readonly Figure[]> {
  const titles = sites.map(({ cluster }) => cluster.title)
  const head = [
    'fault',
    ...COLUMNS.flatMap(({ name }) => titles.map((title, at) => (at === 0 ? `${name}: ${title}` : title))),
  ]
  const rows = [head, head.map(() => '---')]
  const figures: Figure[] = []
  for (const hiccup of hiccups(bench.quick)) {
    const outcomes = await Promise.all(sites.map((site) => suffer(site, hiccup)))
    for (const [at, outcome] of outcomes.entries())
      bench.say(
        `${titles[at]}, ${hiccup.name}: ${COLUMNS.map(({ of, name }) => `${countText(outcome[of])} ${name}`).join(', ')}`,
      )
    rows.push([hiccup.name, ...COLUMNS.flatMap(({ of }) => outcomes.map((outcome) => countText(outcome[of])))])
    const [ours, theirs] = outcomes
    for (const { of, name, ...about } of COLUMNS) {
      const reference = theirs && { reference: { what: titles[1]!, sample: theirs[of] } }
      figures.push({ ...about, name: `${name}: ${hiccup.name}`, better: 'lower', ours: ours![of], ...reference })
    }
  }
  for (const row of rows) bench.say(`| ${row.join(' | ')} |`)
  return figures
}

/** From the loss of the worker's power until the other engines have started as many replicas as it had. */
async function replacedSeconds(site: SmallSite): Promise<number> {
  const { cluster, worker } = site
  await worker.boot({ swarmd: cluster.to === 'swarmd' })
  await site.restore()
  const watching = new AbortController()
  try {
    const starts = await recorded(cluster.lab, 'start', watching.signal)
    const isReplica = ({ service }: { readonly service: string }): boolean => service === SITE
    const replicas = (await site.containers([worker])).filter(isReplica).length
    const offMs = Date.now()
    await worker.powerOff()
    const last = await until('the replicas run elsewhere', async () => starts.filter(isReplica)[replicas - 1])
    return (last.atMs - offMs) / 1000
  } finally {
    watching.abort()
  }
}

async function deadWorker(bench: Bench, sites: readonly SmallSite[]): Promise<readonly Figure[]> {
  const values = new Values()
  for (const _ of rounds(bench)) {
    await Promise.all(
      sites.map(async (site) => {
        const seconds = await replacedSeconds(site)
        values.add(site.cluster.title, seconds)
        bench.say(`${site.cluster.title}: a dead worker's replicas run elsewhere after ${seconds.toFixed(2)} s`)
      }),
    )
  }
  const name = 'worker loses its power → its replicas run elsewhere'
  return [values.figure(bench, { name, unit: 's', better: 'lower', target: 1 }, bench.peer?.title)]
}

async function onSites(bench: Bench, parts: readonly (typeof deadWorker)[]): Promise<readonly Figure[]> {
  const { ours, swarmd, peer, labName } = bench
  const [ourLab, theirLab] = [newLabOf(labName), newLabOf(theirLabOf(labName))]
  try {
    const sites = [await SmallSite.start(ourLab, { title: ours.title, swarmd })]
    if (peer) sites.push(await SmallSite.start(theirLab, peer))
    const figures: Figure[] = []
    for (const part of parts) figures.push(...(await part(bench, sites)))
    return figures
  } finally {
    for (const name of [ourLab, theirLab]) await Lab.down({ name })
  }
}

const APART = { onlyIfNamed: true, hasOwnLab: true } as const

export const silence: Measure = {
  name: 'silence',
  minutes: 20,
  ...APART,
  run: (bench) => onSites(bench, [needlessStops, deadWorker]),
}
export const dead: Measure = { name: 'dead', minutes: 4, ...APART, run: (bench) => onSites(bench, [deadWorker]) }
