/**
 * Measures `swarmctl stack deploy` of a large stack until the command ends. Few of the services have a replica, because the engines would
 * otherwise take nearly all of the time.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type BenchCluster, until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, sides, Values } from '../support/measure.ts'
import { containers } from '../support/services.ts'
import { processorMs } from '../support/usage.ts'

const SERVICES = 300
const CONTAINERS = 20
const DEPLOYMENTS = [
  { name: 'first', version: 1 },
  { name: 'unchanged', version: 1 },
  { name: 'all changed', version: 2 },
] as const

interface Cost {
  readonly elapsedMs: number
  readonly daemonsMs: number
  readonly clientMs: number
}

function stackFile(version: number): string {
  const services = Array.from({ length: SERVICES }, (_, index) => [
    `s${index}`,
    {
      image: 'busybox',
      environment: { VERSION: String(version) },
      deploy: { replicas: index % (SERVICES / CONTAINERS) === 0 ? 1 : 0, update_config: { monitor: '1s' } },
    },
  ])
  // The usual /24 has too few addresses for the services.
  const networks = { default: { ipam: { config: [{ subnet: '10.77.0.0/22' }] } } }
  return JSON.stringify({ services: Object.fromEntries(services), networks })
}

async function swarmctl(cluster: BenchCluster, ...args: readonly string[]): Promise<Cost> {
  const env = (await cluster.leader()).clientEnv(cluster.to)
  const [startMs, cpuMs] = [performance.now(), cluster.cpuMs()]
  const clientMs = await processorMs([...cluster.swarmctlArgv(), ...args], env)
  return { elapsedMs: performance.now() - startMs, daemonsMs: cluster.cpuMs() - cpuMs, clientMs }
}

function deploy(cluster: BenchCluster, version: number): Promise<Cost> {
  const file = join(cluster.lab.dir, 'n1', 'large.yml')
  writeFileSync(file, stackFile(version))
  return swarmctl(cluster, 'stack', 'deploy', '--resolve-image=never', '-c', file, 'large')
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const deployments = DEPLOYMENTS.map((each) => ({ ...each, elapsed: new Values(), cpu: new Values() }))
  for (const round of rounds(bench)) {
    for (const cluster of sides(bench, round)) {
      for (const { name, version, elapsed, cpu } of deployments) {
        const { elapsedMs, daemonsMs, clientMs } = await deploy(cluster, version)
        const running = await containers(cluster, 'running')
        if (running !== CONTAINERS) throw new Error(`${cluster.title}, ${name}: ${running} containers run`)
        elapsed.add(cluster.title, elapsedMs / 1000)
        cpu.add(cluster.title, (daemonsMs + clientMs) / 1000)
        bench.say(
          `${cluster.title}, ${name}: ${elapsedMs.toFixed(0)} ms; CPU-ms: daemons ${daemonsMs}, client ${clientMs.toFixed(0)}`,
        )
      }
      await swarmctl(cluster, 'stack', 'rm', 'large')
      await until('no container is left', async () => (await containers(cluster, 'all')) === 0)
    }
  }
  return deployments.flatMap(({ name, elapsed, cpu }) => {
    const about = { name: `stack of ${SERVICES} services, ${name}`, unit: 's', better: 'lower' } as const
    return [
      elapsed.figure(bench, { ...about, target: 1 }),
      cpu.figure(bench, { ...about, name: `${about.name}: CPU of daemons and client` }),
    ]
  })
}

export const stack: Measure = { name: 'stack', minutes: 2, onlyIfNamed: true, run }
