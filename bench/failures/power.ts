/**
 * Measures how long a site is away after all hosts have lost their power: from the moment at which they are all switched on again, to the
 * first answer that a client gets from any of them. The site has a replica for each host, and default settings.
 *
 * Without IPVS, Docker's replicas publish their port in host mode, which spares them the routing mesh.
 */
import type { Lab } from '../../lab/lab.ts'
import { mustDocker, Registry } from '../../test/e2e/support/registry.ts'
import { type BenchCluster, pause } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, sides, Values } from '../support/measure.ts'
import { inNewLab } from '../support/new-lab.ts'
import { requestsDuring } from '../support/request-stream.ts'
import { lacksBalancer, PLAIN_SITE, SITE_PORT, untilAnswered, visitor, withSite } from '../support/site.ts'

const ROUNDS = 3
/** The stream of requests gives the time, so the wait for its end can poll slowly, and takes little from the hosts. */
const POLL_MS = 1000
const ENGINES = 'the engines alone'

async function outageSeconds(lab: Lab): Promise<number> {
  const { hosts } = lab
  await untilAnswered(lab, hosts)
  await Promise.all(hosts.map((host) => host.powerOff()))
  let onMs = 0
  const { answeredAtMs } = await requestsDuring(visitor(lab, hosts), async () => {
    onMs = Date.now()
    await Promise.all(hosts.map((host) => host.boot()))
    await untilAnswered(lab, hosts, POLL_MS)
    await pause(POLL_MS)
  })
  return (Math.min(...answeredAtMs) - onMs) / 1000
}

async function clusterSeconds(cluster: BenchCluster): Promise<number> {
  const { lab } = cluster
  const flags = [`--publish=published=${SITE_PORT},target=80,mode=${lacksBalancer(cluster) ? 'host' : 'ingress'}`]
  const registry = await Registry.start(lab, 'password')
  try {
    const image = await registry.publish(await cluster.leader(), 'site:power', 'power')
    return await withSite(cluster, { registry, image, replicas: lab.hosts.length, flags }, async () => {
      const seconds = await outageSeconds(lab)
      await cluster.whole()
      return seconds
    })
  } finally {
    await registry.stop()
  }
}

/** As many hosts without a cluster, each with a plain container that its engine starts again. */
function enginesSeconds({ labName, ours }: Bench): Promise<number> {
  const work = async (lab: Lab): Promise<number> => {
    await lab.loadImages()
    const args = ['run', '--detach', '--restart=always', ...PLAIN_SITE]
    await Promise.all(lab.hosts.map((host) => mustDocker(host, args)))
    return outageSeconds(lab)
  }
  return inNewLab(labName, false, work, ours.lab.hosts.length)
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (bench.quick) return []
  const values = new Values()
  const note = (title: string, seconds: number): void => {
    values.add(title, seconds)
    bench.say(`${title}: the site answers ${seconds.toFixed(1)} s after the power is back`)
  }
  for (const round of rounds(bench, Math.min(bench.runs, ROUNDS))) {
    for (const cluster of sides(bench, round)) note(cluster.title, await clusterSeconds(cluster))
    note(ENGINES, await enginesSeconds(bench))
  }
  const name = 'all hosts lose power → the site answers'
  const about = { unit: 's', better: 'lower' } as const
  return [
    values.figure(bench, { ...about, name, target: 0.5 }),
    values.figure(bench, { ...about, name: `${name}: ${ENGINES}` }, ENGINES),
  ]
}

export const power: Measure = { name: 'power', minutes: 2, run }
