/**
 * Measures updates to a large image that no node has, from a real registry over slow links, with default settings: how long six replicas
 * on the three managers take, and for how long a client gets no answer from a single replica on a worker.
 */
import type { LabHost } from '../../lab/lab-host.ts'
import { setRate } from '../../lab/network.ts'
import { mustDocker, Registry } from '../../test/e2e/support/registry.ts'
import { type BenchCluster, pause } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, sides, Values } from '../support/measure.ts'
import { requestsDuring } from '../support/request-stream.ts'
import { updateEnd } from '../support/services.ts'
import {
  clusterCommand,
  lacksBalancer,
  PLAIN_SITE,
  SITE,
  SITE_PORT,
  untilAnswered,
  visitor,
  withSite,
} from '../support/site.ts'
import { engineCall } from './bare.ts'

const REPLICAS = 6
/** The image is one layer of random bytes, so the registry sends as much. */
const IMAGE_MB = 300
/** The rate of Fast Ethernet and of many cheap servers. The registry's own link has no limit, like that of a public one. */
const LINK_MEGABITS = 100
const REQUESTS_PER_SECOND = 100
/** How often the engine alone replaces its container. */
const ENGINE_TURNS = 5
/** Requests go on for this long before and after a replacement. */
const MARGIN_MS = 1000
const ENGINE = 'the engine alone'
const PUBLISH = `--publish=${SITE_PORT}:80`

interface Stage {
  readonly cluster: BenchCluster
  readonly registry: Registry
  readonly small: string
  readonly large: string
}

async function withStage<T>(cluster: BenchCluster, work: (stage: Stage) => Promise<T>): Promise<T> {
  const { lab } = cluster
  const registry = await Registry.start(lab, 'password')
  const limit = (megabits: number | undefined): Promise<unknown> =>
    Promise.all(lab.hosts.map(({ plan }) => setRate(lab.name, plan, megabits)))
  try {
    const builder = lab.workers.at(-1)!
    const tag = String(Date.now())
    const small = await registry.publish(builder, `site:${tag}-small`, tag)
    const fill = `head -c ${IMAGE_MB * 1e6} /dev/urandom >/data`
    await mustDocker(builder, ['run', '--name', tag, '--network', 'none', 'busybox', 'sh', '-c', fill])
    await mustDocker(builder, ['commit', tag, tag])
    await mustDocker(builder, ['rm', tag])
    const large = await registry.publish(builder, `site:${tag}-large`, tag, tag)
    await mustDocker(builder, ['rmi', tag])
    await limit(LINK_MEGABITS)
    return await work({ cluster, registry, small, large })
  } finally {
    await limit(undefined)
    await registry.stop()
    await Promise.all(lab.hosts.map((host) => removeImages(host, `${registry.address}/site`)))
  }
}

async function removeImages(host: LabHost, repository: string): Promise<void> {
  const ids = (await mustDocker(host, ['images', '--quiet', repository])).split('\n').filter((id) => id !== '')
  if (ids.length > 0) await mustDocker(host, ['rmi', '--force', ...new Set(ids)])
}

function beginUpdate({ cluster, registry, large }: Stage): Promise<void> {
  const args = ['service', 'update', '--detach', '--with-registry-auth', '--image', large, SITE]
  return clusterCommand(cluster, args, registry.loggedIn())
}

/** From the command until the update is complete, which includes the monitor period. */
function updateMs(stage: Stage): Promise<number> {
  const { cluster, registry, small } = stage
  const flags = ['--constraint=node.role==manager', ...(lacksBalancer(cluster) ? [] : [PUBLISH])]
  return withSite(cluster, { registry, image: small, replicas: REPLICAS, flags }, async () => {
    const leader = await cluster.leader()
    const startedMs = performance.now()
    await beginUpdate(stage)
    await updateEnd(cluster, leader, SITE, 'completed')
    return performance.now() - startedMs
  })
}

/** The longest time between two answers of `host` while `replace` runs. */
async function gapMs({ lab }: BenchCluster, host: LabHost, replace: () => Promise<void>): Promise<number> {
  await untilAnswered(lab, [host])
  const { answeredAtMs } = await requestsDuring(
    { ...visitor(lab, [host]), perSecond: REQUESTS_PER_SECOND },
    async () => {
      await pause(MARGIN_MS)
      await replace()
      // A gap counts only if an answer follows it.
      await untilAnswered(lab, [host])
      await pause(MARGIN_MS)
    },
  )
  return Math.max(...answeredAtMs.map((atMs, index) => atMs - (answeredAtMs[index - 1] ?? atMs)))
}

function replicaGapMs(stage: Stage, host: LabHost): Promise<number> {
  const { cluster, registry, small } = stage
  const flags = [`--constraint=node.hostname==${host.name}`, PUBLISH]
  return withSite(cluster, { registry, image: small, replicas: 1, flags }, async () => {
    const leader = await cluster.leader()
    return gapMs(cluster, host, async () => {
      await beginUpdate(stage)
      await updateEnd(cluster, leader, SITE, 'completed')
    })
  })
}

/**
 * How long the engine takes to stop a plain container and start another one, which exists already. The two calls are timed, and no
 * client, so that its own delays cannot lengthen the reference.
 */
async function engineGapsMs(host: LabHost): Promise<readonly number[]> {
  const create = async (): Promise<string> => (await mustDocker(host, ['create', ...PLAIN_SITE])).trim()
  const ask = async (id: string, action: string): Promise<void> => {
    await engineCall(host.paths.engineSocket, 'POST', `/containers/${id}/${action}`)
  }
  let running = await create()
  await ask(running, 'start')
  const gaps: number[] = []
  while (gaps.length < ENGINE_TURNS) {
    const [old, next] = [running, await create()]
    await pause(MARGIN_MS)
    const startedMs = performance.now()
    await ask(old, 'stop')
    await ask(next, 'start')
    gaps.push(Math.round(performance.now() - startedMs))
    await mustDocker(host, ['rm', old])
    running = next
  }
  await mustDocker(host, ['rm', '--force', running])
  return gaps
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (bench.quick) return []
  const [seconds, gaps] = [new Values(), new Values()]
  const { ours } = bench
  const timeUpdate = async (stage: Stage): Promise<void> => {
    const took = (await updateMs(stage)) / 1000
    seconds.add(stage.cluster.title, took)
    bench.say(`${stage.cluster.title}, ${REPLICAS} replicas to a new image: ${took.toFixed(1)} s`)
  }
  const timeGap = async (stage: Stage): Promise<void> => {
    const worker = ours.lab.workers[0]!
    const [gap, alone] = [await replicaGapMs(stage, worker), await engineGapsMs(worker)]
    gaps.add(ours.title, gap)
    for (const each of alone) gaps.add(ENGINE, each)
    bench.say(`a single replica gives no answer for ${gap} ms; ${ENGINE}: ${alone.join(', ')} ms`)
  }
  for (const round of rounds(bench)) {
    for (const cluster of sides(bench, round)) {
      await withStage(cluster, async (stage) => {
        await timeUpdate(stage)
        if (cluster === ours) await timeGap(stage)
      })
    }
  }
  const name = `update to a new image of ${IMAGE_MB} MB at ${LINK_MEGABITS} Mbit/s`
  return [
    seconds.figure(bench, { name: `${name}: ${REPLICAS} replicas`, unit: 's', better: 'lower', target: 0.4 }),
    gaps.figure(bench, { name: `${name}: gap of a single replica`, unit: 'ms', better: 'lower', target: 1.3 }, ENGINE),
  ]
}

export const newImage: Measure = { name: 'image', minutes: 4, run }
