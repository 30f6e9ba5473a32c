/**
 * Counts the requests that are lost while a service is updated or moved, or a machine breaks. The service has a published port, an
 * image from a real registry, and by default six replicas and no setting for updates or restarts. Each cluster gets the same stack
 * file from its own client.
 *
 * Docker's published ports need IPVS, which not every kernel has. Without it, Docker's requests come from a container on the
 * stack's network, which looks up the service's tasks for each one. Docker changes these names together with its load balancer.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LabHost } from '../../lab/lab-host.ts'
import { must } from '../../lab/run.ts'
import { mustDocker, Registry } from '../../test/e2e/support/registry.ts'
import { inContainer } from '../networks/traffic.ts'
import { type BenchCluster, pause, until } from '../support/bench-cluster.ts'
import { engineEvents } from '../support/engine-events.ts'
import {
  type Bench,
  type Figure,
  type Measure,
  rounds,
  type Sample,
  sampleOf,
  sides,
  Values,
} from '../support/measure.ts'
import { type Client, type Requests, requestsDuring } from '../support/request-stream.ts'
import { allRun, containers, runningTasks, tasksThatRun, updateEnd } from '../support/services.ts'
import { lacksBalancer } from '../support/site.ts'
import { brokenWorker, MACHINE_FAULTS, type MachineFault } from './broken-machines.ts'

const STACK = 'lost'
const SERVICE = `${STACK}_web`
const PORT = 8080
const NETWORK = `${STACK}_default`
const CLIENT = `${STACK}-client`
const REPLICAS = 6
const GOOD_ROUNDS = 2
const LISTENS_AFTER_S = 6
const ALONE_LISTENS_AFTER_S = 2
const NODE_LABEL = 'web'
const CRASHES_AFTER_S = 12
const CRASH_CODE = 42
/** A request that was sent this close to a crash is lost to the crash itself: no cluster can know of it yet. */
const CRASH_MS = 1000
/** How long requests go on after a change that has an end, and in all if it has none. */
const WATCH_MS = { afterwards: 2000, failure: 20_000, crashes: 45_000, fault: 40_000 } as const

const SERVE = 'exec httpd -f -h /'

interface Version {
  readonly image: string
  readonly script: string
  readonly healthcheck?: object
  readonly replicas: number
  /** further keys below `deploy` */
  readonly deploy?: object
}

interface Stage {
  readonly cluster: BenchCluster
  readonly leader: LabHost
  readonly registry: Registry
  /** the version that runs, and the same with a newer image that no node has */
  readonly first: Version
  readonly next: Version
}

interface Scenario {
  readonly name: string
  readonly program?: Partial<Version>
  /** true: the replicas start on one worker */
  readonly isOnOneNode?: boolean
  /** true: one worker has NODE_LABEL */
  readonly isLabelled?: boolean
  readonly fault?: MachineFault
  readonly answerMs?: number
  /** Requests are counted until this ends. @returns how long the change took, if that is a figure */
  readonly change: (stage: Stage) => Promise<number | undefined>
}

interface Outcome extends Requests {
  /** lost to a crash, or before a fault had to be noticed */
  readonly unavoidable: number
  readonly tookMs: number | undefined
}

const GOOD: Scenario = { name: 'a good update', change: (stage) => update(stage, 0) }

const ONE_REPLICA: Scenario = {
  name: 'one replica',
  // A held client may repeat its SYN only after 15 s.
  answerMs: 20_000,
  program: { replicas: 1, script: `sleep ${ALONE_LISTENS_AFTER_S}; ${SERVE}` },
  change: (stage) => update(stage, ALONE_LISTENS_AFTER_S * 1000),
}

const MOVED_LABEL: Scenario = {
  name: 'a moved label',
  isLabelled: true,
  program: {
    replicas: 3,
    script: `sleep ${LISTENS_AFTER_S}; ${SERVE}`,
    deploy: { placement: { constraints: [`node.labels.${NODE_LABEL}==1`] }, update_config: { order: 'start-first' } },
  },
  change: moveLabel,
}

const OTHERS: readonly Scenario[] = [
  {
    name: 'a slow listener',
    program: { script: `sleep ${LISTENS_AFTER_S}; ${SERVE}` },
    change: (stage) => update(stage, LISTENS_AFTER_S * 1000),
  },
  {
    name: 'a late crash',
    // Without a health check, an update can replace all replicas before the first one crashes, and nothing could stop it.
    program: { healthcheck: { test: ['CMD', 'true'], interval: '4s' } },
    change: (stage) => {
      const script = `httpd -h /; sleep ${CRASHES_AFTER_S}; exit ${CRASH_CODE}`
      return deployAndWatch(stage, { ...stage.next, script }, WATCH_MS.crashes)
    },
  },
  {
    name: 'a missing image',
    change: (stage) => deployAndWatch(stage, { ...stage.next, image: `${stage.next.image}-typo` }, WATCH_MS.failure),
  },
  {
    name: 'a dead registry',
    change: async (stage) => {
      await stage.registry.stop()
      return deployAndWatch(stage, stage.first, WATCH_MS.failure)
    },
  },
  { name: 'a drain', isOnOneNode: true, change: drain },
  ...MACHINE_FAULTS.map((fault) => ({ name: fault.name, fault, change: (stage: Stage) => suffer(stage, fault) })),
]

async function stackCommand({ cluster, leader, registry }: Stage, ...args: readonly string[]): Promise<void> {
  const client = cluster.to === 'engine' ? ['docker'] : cluster.swarmctlArgv()
  const argv = [...client, 'stack', ...args, STACK]
  await must(argv, { env: { ...leader.clientEnv(cluster.to), ...registry.loggedIn() } })
}

async function deploy(stage: Stage, version: Version): Promise<void> {
  const { image, script, healthcheck, replicas, deploy: more } = version
  const command = ['sh', '-c', script]
  const reached = lacksBalancer(stage.cluster)
    ? { deploy: { replicas, ...more, endpoint_mode: 'dnsrr' } }
    : { deploy: { replicas, ...more }, ports: [`${PORT}:80`] }
  const web = { image, command, init: true, healthcheck, ...reached }
  const file = join(stage.cluster.lab.dir, 'n1', `${STACK}.yml`)
  writeFileSync(
    file,
    JSON.stringify({ version: '3.8', services: { web }, networks: { default: { attachable: true } } }),
  )
  // docker does not wait in any case, and an old one lacks the flag.
  const detach = stage.cluster.to === 'engine' ? [] : ['--detach']
  await stackCommand(stage, 'deploy', ...detach, '--with-registry-auth', '-c', file)
}

/** @param lateMs how long after the update's end its last task may begin to listen */
async function update(stage: Stage, lateMs: number): Promise<number> {
  const startedMs = performance.now()
  await deploy(stage, stage.next)
  await updateEnd(stage.cluster, stage.leader, SERVICE, 'completed')
  const tookMs = performance.now() - startedMs
  await pause(lateMs + WATCH_MS.afterwards)
  return tookMs
}

async function deployAndWatch(stage: Stage, version: Version, forMs: number): Promise<undefined> {
  await deploy(stage, version)
  await pause(forMs)
  return undefined
}

async function drain(stage: Stage): Promise<undefined> {
  const { cluster, leader } = stage
  const [{ NodeID: drained = '' } = {}] = await tasksThatRun(cluster, leader, SERVICE)
  await setAvailability(stage, [drained], 'drain')
  await untilLeft(stage, drained)
  await pause(WATCH_MS.afterwards)
  await setAvailability(stage, [drained], 'active')
  return undefined
}

async function moveLabel(stage: Stage): Promise<undefined> {
  const { cluster, leader } = stage
  const [{ NodeID: from = '' } = {}] = await tasksThatRun(cluster, leader, SERVICE)
  await changeNodes(stage, [leader.name], { Labels: { [NODE_LABEL]: '1' } })
  await changeNodes(stage, [from], { Labels: {} })
  await untilLeft(stage, from)
  await pause(LISTENS_AFTER_S * 1000 + WATCH_MS.afterwards)
  return undefined
}

async function untilLeft({ cluster, leader, first }: Stage, nodeId: string): Promise<void> {
  await until('all replicas run elsewhere', async () => {
    const tasks = await tasksThatRun(cluster, leader, SERVICE)
    return tasks.filter(({ NodeID }) => NodeID !== nodeId).length === first.replicas
  })
}

async function suffer({ cluster }: Stage, { begin }: MachineFault): Promise<undefined> {
  await Promise.all([begin(cluster), pause(WATCH_MS.fault)])
  return undefined
}

function setAvailability(stage: Stage, nodes: readonly string[], to: string): Promise<void> {
  return changeNodes(stage, nodes, { Availability: to })
}

async function changeNodes({ cluster, leader }: Stage, nodes: readonly string[], change: object): Promise<void> {
  for (const node of nodes) {
    await until(`${node} has ${JSON.stringify(change)}`, async () => {
      const shown = await cluster.api<{ ID: string; Version: { Index: number }; Spec: object }>(
        leader,
        'GET',
        `/nodes/${node}`,
      )
      const path = `/nodes/${shown.ID}/update?version=${shown.Version.Index}`
      await cluster.api(leader, 'POST', path, { ...shown.Spec, ...change })
      return true
    })
  }
}

async function startClient({ cluster, leader }: Stage, { fault }: Scenario): Promise<Client> {
  const { lab } = cluster
  const asked = lab.hosts.filter((host) => !fault?.losesWorker || host !== brokenWorker(cluster))
  if (!lacksBalancer(cluster))
    return { place: lab.clientArgv([]), urls: asked.map(({ address }) => `http://${address}:${PORT}/text`) }
  // The engine would pass a name without tasks on to the machine's name server.
  await mustDocker(leader, ['run', '-d', '--name', CLIENT, '--network', NETWORK, '--dns', '127.0.0.1', 'busybox'])
  return { place: await inContainer(leader, CLIENT), urls: [`http://${SERVICE}/text`] }
}

/** Deploys the first version, and waits until it answers every request. */
async function prepare(stage: Stage, scenario: Scenario): Promise<Client> {
  const { isOnOneNode, isLabelled } = scenario
  const { cluster, leader, first } = stage
  const paused = isOnOneNode ? cluster.lab.hosts.slice(0, -1).map(({ name }) => name) : []
  await setAvailability(stage, paused, 'pause')
  if (isLabelled) await changeNodes(stage, [brokenWorker(cluster).name], { Labels: { [NODE_LABEL]: '1' } })
  await deploy(stage, first)
  await allRun(cluster, leader, SERVICE, first.replicas)
  await setAvailability(stage, paused, 'active')
  const client = await startClient(stage, scenario)
  await until('the first version answers', async () => {
    const { lostAtMs } = await requestsDuring(client, () => pause(WATCH_MS.afterwards))
    return lostAtMs.length === 0
  })
  return client
}

async function observe(stage: Stage, { change, fault, answerMs }: Scenario, client: Client): Promise<Outcome> {
  const { lab } = stage.cluster
  const watching = new AbortController()
  try {
    const crashesAtMs: number[] = []
    const onEnd = (line: string): void => {
      const { Actor, timeNano } = JSON.parse(line) as { Actor: { Attributes: { exitCode: string } }; timeNano: number }
      if (Number(Actor.Attributes.exitCode) === CRASH_CODE) crashesAtMs.push(timeNano / 1e6)
    }
    for (const lines of await engineEvents(lab, 'die', watching.signal)) lines.on('line', onEnd).on('error', () => {})
    let tookMs: number | undefined
    let noticedAtMs = 0
    await fault?.before?.(stage.cluster, stage.leader)
    const requests = await requestsDuring({ ...client, answerMs }, async () => {
      if (fault) noticedAtMs = Date.now() + fault.noticeMs
      tookMs = await change(stage)
    })
    const isAtCrash = (atMs: number): boolean =>
      atMs < noticedAtMs || crashesAtMs.some((crashMs) => Math.abs(atMs - crashMs) <= CRASH_MS)
    return { ...requests, unavoidable: requests.lostAtMs.filter(isAtCrash).length, tookMs }
  } finally {
    watching.abort()
  }
}

async function play(bench: Bench, cluster: BenchCluster, scenario: Scenario): Promise<Outcome> {
  const leader = await cluster.leader()
  const registry = await Registry.start(cluster.lab, 'password')
  try {
    const version = async (): Promise<Version> => {
      const tag = String(Date.now())
      return {
        script: SERVE,
        replicas: REPLICAS,
        ...scenario.program,
        image: await registry.publish(leader, `web:${tag}`, tag),
      }
    }
    const stage = { cluster, leader, registry, first: await version(), next: await version() }
    const outcome = await observe(stage, scenario, await prepare(stage, scenario))
    if (scenario.isLabelled) await changeNodes(stage, [leader.name], { Labels: {} })
    if (scenario.fault) {
      await scenario.fault.end(cluster)
      await cluster.whole()
    }
    const { sent, lostAtMs, unavoidable, tookMs } = outcome
    const facts = [
      `${lostAtMs.length} of ${sent} requests lost${unavoidable > 0 ? `, ${unavoidable} of them ${unavoidableText(scenario)}` : ''}`,
      `${await runningTasks(cluster, leader, SERVICE)} of ${stage.first.replicas} replicas run`,
      ...(tookMs === undefined ? [] : [`${(tookMs / 1000).toFixed(1)} s`]),
    ]
    bench.say(`${cluster.title}, ${scenario.name}: ${facts.join('; ')}`)
    if (lacksBalancer(cluster)) await mustDocker(leader, ['rm', '-f', CLIENT])
    // Docker may still count a removed task as a user of the network.
    await until('the stack is removed', () => stackCommand(stage, 'rm').then(() => true))
    await until('the stack is gone', async () => {
      const networks = await cluster.api<readonly { Name: string }[]>(leader, 'GET', '/networks')
      return !networks.some(({ Name }) => Name === NETWORK) && (await containers(cluster, 'all')) === 0
    })
    return outcome
  } finally {
    await registry.stop()
  }
}

function unavoidableText({ fault }: Scenario): string {
  return fault ? `in its first ${fault.noticeMs / 1000} s` : `within ${CRASH_MS / 1000} s of a crash`
}

type Outcomes = readonly (readonly [BenchCluster, Outcome])[]

/** Adds up the rounds. Requests that no cluster can save have a figure of their own, without a limit. */
function figuresOf({ ours, theirs }: Bench, scenario: Scenario, outcomes: Outcomes): readonly Figure[] {
  const { name } = scenario
  const figure = (title: string, count: (outcome: Outcome) => number): Figure => {
    const sample = (of: BenchCluster): Sample => {
      const own = outcomes.filter(([cluster]) => cluster === of).map(([, outcome]) => outcome)
      const sum = (value: typeof count): number => own.reduce((total, outcome) => total + value(outcome), 0)
      return { ...sampleOf([sum(count)]), outOf: sum(({ sent }) => sent) }
    }
    const what = (of: BenchCluster): string => `${of.title}${lacksBalancer(of) ? ', by name (no IPVS)' : ''}`
    const reference = theirs && { reference: { what: what(theirs), sample: sample(theirs) } }
    return { name: `requests lost: ${title}`, unit: 'requests', better: 'lower', ours: sample(ours), ...reference }
  }
  const lost = { ...figure(name, ({ lostAtMs, unavoidable }) => lostAtMs.length - unavoidable), limit: { median: 0 } }
  if (outcomes.every(([, { unavoidable }]) => unavoidable === 0)) return [lost]
  return [lost, figure(`${name}, and ${unavoidableText(scenario)}`, ({ unavoidable }) => unavoidable)]
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const good: Outcomes[number][] = []
  const seconds = new Values()
  for (const round of rounds(bench, Math.min(bench.runs, GOOD_ROUNDS))) {
    for (const cluster of sides(bench, round)) {
      const outcome = await play(bench, cluster, GOOD)
      good.push([cluster, outcome])
      seconds.add(cluster.title, (outcome.tookMs ?? 0) / 1000)
    }
  }
  const name = `${GOOD.name} of ${REPLICAS} replicas, default settings`
  const figures = [
    seconds.figure(bench, { name, unit: 's', better: 'lower', target: 1 }),
    ...figuresOf(bench, GOOD, good),
  ]
  for (const scenario of bench.quick ? [] : OTHERS) figures.push(...(await runOnce(bench, scenario)))
  return figures
}

/** Both clusters are measured at once, because they mostly wait. */
async function runOnce(bench: Bench, scenario: Scenario): Promise<readonly Figure[]> {
  const both = sides(bench, 0).map(async (cluster) => [cluster, await play(bench, cluster, scenario)] as const)
  return figuresOf(bench, scenario, await Promise.all(both))
}

export const lostRequests: Measure = { name: 'requests', minutes: 12, run }
export const oneReplica: Measure = {
  name: 'single',
  partOf: 'requests',
  minutes: 0.5,
  run: (bench) => runOnce(bench, ONE_REPLICA),
}
export const movedLabel: Measure = {
  name: 'label',
  partOf: 'requests',
  minutes: 1,
  run: (bench) => runOnce(bench, MOVED_LABEL),
}
