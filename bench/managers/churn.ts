/**
 * Stacks with names of their own are deployed, updated and removed, as previews of branches are. The heaps of all daemons and their metric
 * series must not grow meanwhile. The audit log and Raft's log get small limits, so that they are full before the first reading.
 * --profile saves snapshots of the heaps at the end.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import type { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { run as runCommand } from '../../src/cli/run.ts'
import { fewAtOnce } from '../../src/lib/async/few-at-once.ts'
import { BenchCluster, until } from '../support/bench-cluster.ts'
import { Heaps } from '../support/heaps.ts'
import { type Bench, type Figure, type Measure, sampleOf } from '../support/measure.ts'
import { inNewLab } from '../support/new-lab.ts'
import { loadProxyImage } from '../support/services.ts'
import { pidsOf } from '../support/usage.ts'

/** The first stacks load and compile the code, and fill the logs. */
const WARM_UP = 150
const STACKS = 1_500
const AT_ONCE = 8
/** Only one of so many stacks runs containers, because the engines would otherwise take nearly all of the time. */
const RUNS_ONE_IN = 25
const SMALL_LOGS = ['--snapshot-interval=200', '--label-add=io.swarmctl.audit.records=200']
const METRICS = '127.0.0.1:9323'
/** The store keeps the revisions of a removed stack for ten minutes. */
const REST = { everyMs: 10_000, withinMs: 15 * 60_000 } as const
const TARGET = { heap: 1.1, series: 1 } as const

type Reading = Pick<Figure, 'name' | 'unit'> & { readonly value: number; readonly target: number }

function composeFile(stack: string, version: number, replicas: number): object {
  const base = { image: 'busybox', pull_policy: 'never', environment: { VERSION: String(version) } }
  const update_config = { monitor: '1s' }
  const labels = { 'io.swarmctl.http': `https://${stack}.test:8080` }
  const schedule = { 'io.swarmctl.schedule': '30 2 * * *' }
  return {
    services: {
      web: { ...base, configs: ['site'], ports: ['8080'], deploy: { replicas, labels, update_config } },
      db: { ...base, environment: {}, secrets: ['key'], volumes: ['data:/data'], deploy: { replicas } },
      nightly: { ...base, command: ['true'], deploy: { mode: 'replicated-job', labels: schedule } },
    },
    configs: { site: { name: `${stack}_site${version}`, file: 'site' } },
    secrets: { key: { file: 'key' } },
    volumes: { data: {} },
  }
}

/** In this process, because the start of a command would take longer than its work. */
async function swarmctl(host: LabHost, ...words: readonly string[]): Promise<void> {
  const [stdin, stdout, stderr] = [new PassThrough().end(), new PassThrough().resume(), new PassThrough()]
  const errors = text(stderr)
  const code = await runCommand(words, host.clientEnv('swarmd'), { stdin, stdout, stderr })
  stderr.end()
  if (code !== 0) throw new Error(`swarmctl ${words.join(' ')}: ${await errors}`)
}

async function comeAndGo(cluster: BenchCluster, number: number): Promise<void> {
  const { lab } = cluster
  const stack = `preview${number}`
  const host = lab.managers[number % lab.managers.length]!
  const replicas = Number(number % RUNS_ONE_IN === 0)
  const folder = join(lab.dir, 'stacks', stack)
  const file = join(folder, 'compose.yml')
  mkdirSync(folder, { recursive: true })
  for (const name of ['site', 'key']) writeFileSync(join(folder, name), `${name} of ${stack}`)
  for (const version of [1, 2]) {
    writeFileSync(file, JSON.stringify(composeFile(stack, version, replicas)))
    await swarmctl(host, 'stack', 'deploy', '--resolve-image=never', '-c', file, stack)
  }
  if (replicas > 0) {
    await swarmctl(host, 'service', 'logs', `${stack}_web`)
    await swarmctl(host, 'exec', `${stack}_web`, 'true')
    await cluster.api(host, 'GET', '/swarmd/status')
  }
  await swarmctl(host, 'stack', 'rm', '--volumes', stack)
  rmSync(folder, { recursive: true })
}

async function series(host: LabHost): Promise<readonly string[]> {
  const { stdout } = await host.exec(['curl', '-sf', '-m', '10', '--noproxy', '*', `http://${METRICS}/metrics`])
  return stdout.split('\n').filter((line) => /^\w/.test(line))
}

async function prepare(cluster: BenchCluster): Promise<void> {
  const leader = await cluster.leader()
  await cluster.lab.loadImages('base')
  const image = await loadProxyImage(cluster)
  await swarmctl(leader, 'swarm', 'update', `--label-add=io.swarmctl.http.image=${image}`, ...SMALL_LOGS)
  // A lasting route keeps the proxy running.
  const lasting = ['--name=lasting', '--replicas=0', '--label=io.swarmctl.http=lasting.test:80']
  await swarmctl(leader, 'service', 'create', '--no-resolve-image', ...lasting, 'busybox')
}

/** Reads all hosts, when the last object of a stack has left the store. */
async function readAtRest(cluster: BenchCluster, heaps: Heaps, savesSnapshots: boolean): Promise<readonly Reading[]> {
  const leader = await cluster.leader()
  const isAtRest = async () => (await series(leader)).includes('swarmctl_store_objects{kind="revision"} 0')
  await until('the store has no revision', isAtRest, REST.everyMs, REST.withinMs)
  const readings: Reading[] = []
  for (const host of cluster.lab.hosts) {
    const who = host === leader ? 'leader' : host.role === 'manager' ? 'follower' : 'worker'
    readings.push({ name: `${who}'s series`, unit: '', value: (await series(host)).length, target: TARGET.series })
    const [net] = pidsOf(host.process('init')!.pid, /swarmd-net\.mjs.serve/)
    if (net === undefined) throw new Error(`swarmd-net does not run on ${host.name}`)
    for (const [program, pid] of Object.entries({ swarmd: cluster.pid(host), 'swarmd-net': net })) {
      const value = await heaps.mib(pid, savesSnapshots ? `churn-${who}-${program}` : undefined)
      readings.push({ name: `heap of the ${who}'s ${program}`, unit: 'MiB', value, target: TARGET.heap })
    }
  }
  return readings
}

async function measure(bench: Bench, cluster: BenchCluster, heaps: Heaps): Promise<readonly Figure[]> {
  const readAfter = async (first: number, count: number): Promise<readonly Reading[]> => {
    const numbers = Array.from({ length: count }, (_, at) => first + at)
    await fewAtOnce(numbers, AT_ONCE, (number) => comeAndGo(cluster, number))
    bench.say(`${first + count} stacks have come and gone`)
    const readings = await readAtRest(cluster, heaps, first > 0 && bench.profiler !== undefined)
    bench.say(readings.map(({ name, value }) => `${name}: ${Number(value.toFixed(1))}`).join('; '))
    return readings
  }
  await prepare(cluster)
  const before = await readAfter(0, WARM_UP)
  return (await readAfter(WARM_UP, STACKS)).map(({ name, unit, value, target }) => ({
    ...{ name: `after ${STACKS} stacks: ${name}`, unit, better: 'lower', ours: sampleOf([value]), target },
    reference: { what: 'before them', sample: sampleOf([before.find((one) => one.name === name)!.value]) },
  }))
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const { profiler, labName } = bench
  const heaps = new Heaps(profiler?.directory ?? join(bench.ours.lab.dir, 'heaps'))
  const swarmd = { ...bench.swarmd, args: [`--metrics-addr=${METRICS}`], env: heaps.env }
  const work = async (lab: Lab) => measure(bench, await BenchCluster.form(lab, 'swarmd'), heaps)
  return await inNewLab(labName, swarmd, work, 2, 1)
}

export const churn: Measure = { name: 'churn', minutes: 35, onlyIfNamed: true, hasOwnLab: true, run }
