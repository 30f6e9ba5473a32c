/**
 * `make bench`: compares the cluster with the engine's own Swarm mode in one run on equal hosts: two labs of 3 managers and 2 workers
 * each on this machine, measured in turns. Options (make bench ARGS="…"):
 *   --only NAME   standing, idle, command, daily, cp, writes (cold: only its first part), secrets,
 *                 deploy (hundred: only its rows for 100 tasks), update, stopping, image,
 *                 requests (single, label: only its row for one replica, or a moved label), failover,
 *                 loss, power, boot, overlay, encryption, dump, start, resume, spread, tables, dns, routes, sites, placement or scale;
 *                 may be repeated;
 *                 endurance (ten minutes of full load), stack, project, up, cause, churn, backups, silence (dead: only its last row)
 *                 and systemd (boot with the package) run only if they are named
 *   --runs N      number of runs of each measure (default 5)
 *   --quick       a first impression in about seven minutes
 *   --no-docker   without the comparison
 *   --save        also keeps the results of a run that is quick, partial or without the comparison
 *   --swarmd FILE another build of swarmd
 *   --against PATH compares with another build instead of Docker's Swarm: a built checkout, or its swarmd.mjs. stack and requests
 *                 also use its swarmctl.mjs, and scale the simulated workers of a checkout
 *   --workers N   a size for scale, a multiple of 100; may be repeated
 *   --profile DIR saves V8's profiles of each step of scale there
 *   --lab NAME    another name for the labs, so that two benches can run at the same time
 */

import { parseArgs } from 'node:util'
import { contained } from '../lab/contained.ts'
import { Lab } from '../lab/lab.ts'
import { trustRegistry } from '../test/e2e/support/registry.ts'
import { backups } from './commands/backups.ts'
import { command } from './commands/command.ts'
import { cp } from './commands/cp.ts'
import { daily } from './commands/daily.ts'
import { dump } from './commands/dump.ts'
import { project } from './commands/project.ts'
import { up } from './commands/up.ts'
import { boot } from './failures/boot.ts'
import { bootSystemd } from './failures/boot-systemd.ts'
import { failover } from './failures/failover.ts'
import { loss } from './failures/loss.ts'
import { lostRequests, movedLabel, oneReplica } from './failures/lost-requests.ts'
import { power } from './failures/power.ts'
import { dead, silence } from './failures/silence.ts'
import { churn } from './managers/churn.ts'
import { coldWrites } from './managers/cold-writes.ts'
import { endurance } from './managers/endurance.ts'
import { placement } from './managers/placement.ts'
import { scale } from './managers/scale.ts'
import { secrets } from './managers/secrets.ts'
import { standing } from './managers/standing.ts'
import { writes } from './managers/writes.ts'
import { dns } from './networks/dns.ts'
import { encryption } from './networks/encryption.ts'
import { overlay } from './networks/overlay.ts'
import { spreading } from './networks/spread.ts'
import { tables } from './networks/tables.ts'
import { routes } from './proxy/routes.ts'
import { sites } from './proxy/sites.ts'
import { BenchCluster } from './support/bench-cluster.ts'
import { describeMachine, gitRevision, loadNow } from './support/machine.ts'
import type { Bench, Figure, Measure, Product } from './support/measure.ts'
import { newLabOf, theirLabOf } from './support/new-lab.ts'
import { otherBuild } from './support/other-build.ts'
import { Profiler } from './support/profiler.ts'
import { lastResults, type Results, saveResults, table } from './support/results.ts'
import { cause } from './tasks/cause.ts'
import { deploy, hundred } from './tasks/deploy.ts'
import { idle } from './tasks/idle.ts'
import { newImage } from './tasks/new-image.ts'
import { resume } from './tasks/resume.ts'
import { stack } from './tasks/stack.ts'
import { start } from './tasks/start.ts'
import { stopping } from './tasks/stopping.ts'
import { update } from './tasks/update.ts'

/**
 * The measures in the order in which they run. `standing` is first, because idle memory must be measured before the
 * daemons have done anything.
 */
const MEASURES: readonly Measure[] = [
  ...[standing, idle, command, daily, cp, coldWrites, writes, secrets, deploy, hundred],
  ...[update, stopping, newImage, lostRequests, oneReplica, movedLabel, failover, loss, power, boot],
  ...[overlay, encryption, dump, start, resume, spreading, tables, dns, routes, sites, placement, scale],
  ...[endurance, stack, project, up, cause, churn, backups, silence, dead, bootSystemd],
]

/** Time limits of the whole bench. A measure in progress may take longer than its share. */
const LIMIT_MINUTES = { full: 90, quick: 10 } as const
/** The minutes that the measures of a full run share. It is far below the limit, because a first round may outlast its share. */
const SHARED_MINUTES = 58
/** No measure is planned into the last minutes before the limit. */
const SPARE_MINUTES = 1
/** In a quick run, each measure gets this fraction of its normal time. */
const QUICK = 0.2

interface Options {
  readonly measures: readonly Measure[]
  readonly runs: number
  readonly quick: boolean
  readonly docker: boolean
  readonly save: boolean
  readonly swarmd: string | undefined
  readonly against: Product | undefined
  readonly workers: readonly number[] | undefined
  readonly profile: string | undefined
  readonly labName: string
}

function readOptions(): Options {
  const { values } = parseArgs({
    options: {
      only: { type: 'string', multiple: true },
      runs: { type: 'string' },
      quick: { type: 'boolean', default: false },
      'no-docker': { type: 'boolean', default: false },
      save: { type: 'boolean', default: false },
      swarmd: { type: 'string' },
      against: { type: 'string' },
      workers: { type: 'string', multiple: true },
      profile: { type: 'string' },
      lab: { type: 'string', default: 'bench' },
    },
  })
  const names = MEASURES.map((measure) => measure.name)
  const unknown = values.only?.find((name) => !names.includes(name))
  if (unknown !== undefined) throw new Error(`--only ${unknown}: unknown measure; there are ${names.join(', ')}`)
  const runs = Number(values.runs ?? (values.quick ? 1 : 5))
  if (!Number.isInteger(runs) || runs < 1) throw new Error(`--runs ${values.runs}: expected a whole number from 1`)
  const wrong = values.workers?.find((size) => !/^[1-9]\d*00$/.test(size))
  if (wrong !== undefined) throw new Error(`--workers ${wrong}: expected a multiple of 100`)
  const complete = !values.only && !values.quick && !values['no-docker'] && !values.against && !values.profile
  return {
    measures: MEASURES.filter(
      ({ name, partOf, onlyIfNamed }) => values.only?.some((only) => only === name || only === partOf) ?? !onlyIfNamed,
    ),
    runs,
    quick: values.quick,
    docker: !values['no-docker'],
    save: values.save || complete,
    swarmd: values.swarmd,
    against: values.against === undefined ? undefined : otherBuild(values.against),
    workers: values.workers?.map(Number),
    profile: values.profile,
    labName: values.lab,
  }
}

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}

function peerOf({ against, docker }: Options): Product | undefined {
  if (against) return against
  return docker ? { title: 'Docker Swarm', swarmd: false } : undefined
}

async function prepare(options: Options): Promise<Omit<Bench, 'hasTime'>> {
  const { labName, workers, runs, quick } = options
  // One host is still needed to describe the machine.
  const isUnused = options.measures.every(({ hasOwnLab }) => hasOwnLab)
  const hosts = isUnused ? { managers: 1, workers: 0, images: false as const } : { managers: 3, workers: 2 }
  const lab = (name: string, swarmd: { program?: string } | false) =>
    Lab.up({ name, ...hosts, swarmd, engineArgs: trustRegistry(name), log: (line) => say(`  ${name}: ${line}`) })
  const formTheirs = async ({ title, swarmd }: Product): Promise<BenchCluster> =>
    BenchCluster.form(await lab(theirLabOf(labName), swarmd), swarmd ? 'swarmd' : 'engine', title)
  const peer = peerOf(options)
  if (!isUnused) say('two labs of 3 managers and 2 workers')
  const swarmd = options.swarmd ? { program: options.swarmd } : {}
  const ours = await BenchCluster.form(await lab(labName, swarmd), 'swarmd')
  const theirs = isUnused || !peer ? undefined : await formTheirs(peer)
  const profiler = options.profile === undefined ? undefined : new Profiler(options.profile)
  return { ours, theirs, peer, swarmd, labName, workers, profiler, runs, quick, say: (line) => say(`  ${line}`) }
}

/** How many milliseconds a measure gets for each minute that it asks for. */
function shares({ measures, quick }: Options): number {
  if (quick) return QUICK * 60_000
  const wanted = measures.reduce((sum, { minutes }) => sum + minutes, 0)
  return (SHARED_MINUTES / wanted) * 60_000
}

async function measure(options: Options, endMs: number): Promise<void> {
  const loadBefore = loadNow()
  const bench = await prepare(options)
  const [first] = bench.ours.lab.hosts
  if (!first) throw new Error('the lab has no hosts')
  const machine = await describeMachine({
    directory: bench.ours.lab.dir,
    engineSocket: first.paths.engineSocket,
    loadBefore,
  })
  const last = lastResults(machine)
  const figures: Figure[] = []
  const failed: string[] = []
  const shareMs = shares(options)
  try {
    for (const each of options.measures) {
      const shareOfMs = each.minutes * shareMs
      if (performance.now() + shareOfMs / 2 > endMs) {
        say(`\nno time for ${each.name}`)
        continue
      }
      say(`\n# ${each.name}`)
      const until = performance.now() + shareOfMs
      try {
        figures.push(...(await each.run({ ...bench, hasTime: (forMs = 0) => performance.now() + forMs < until })))
      } catch (error) {
        failed.push(each.name)
        say(`  ${each.name} failed: ${error instanceof Error ? error.message : String(error)}`)
      }
    }
  } finally {
    say(`\n${table(figures, last)}\n`)
  }
  const { runs, quick } = options
  const results: Results = {
    format: 1,
    date: new Date().toISOString(),
    revision: await gitRevision(),
    machine,
    loadAfter: loadNow(),
    options: { runs, quick },
    figures,
  }
  say(
    `${machine.cpus} × ${machine.cpu}, ${machine.memoryGiB} GiB, kernel ${machine.kernel}, engine ${machine.engine}, ` +
      `Node ${machine.node}, a sync takes ${machine.syncMs} ms; load before: ${loadBefore}; revision ${results.revision}`,
  )
  if (loadBefore > machine.cpus / 2) say('The machine was busy with other work: believe ratios rather than figures.')
  if (last) say(`The last results are of ${last.date}, revision ${last.revision}.`)
  if (options.save) say(`Kept in ${saveResults(results)}`)
  if (failed.length > 0) throw new Error(`these measures failed: ${failed.join(', ')}`)
}

async function main(options: Options): Promise<number> {
  const minutes = options.quick ? LIMIT_MINUTES.quick : LIMIT_MINUTES.full
  const limit = setTimeout(() => {
    say(`\nnot done within ${minutes} minutes`)
    process.exit(1)
  }, minutes * 60_000)
  try {
    await measure(options, performance.now() + (minutes - SPARE_MINUTES) * 60_000)
    return 0
  } catch (error) {
    say(`The bench failed: ${error instanceof Error ? error.message : String(error)}`)
    return 1
  } finally {
    clearTimeout(limit)
  }
}

const chosen = readOptions()
const code = await contained(
  () => main(chosen),
  async () => {
    const { labName } = chosen
    for (const name of [labName, theirLabOf(labName)].flatMap((one) => [one, newLabOf(one)])) await Lab.down({ name })
  },
)
// The labs' processes end only after this one, so it must not wait for its pipes and connections to them.
process.stdout.write('', () => process.exit(code))
