/**
 * Measures a large file on its way out of a container on a worker and into it, by `exec` and by `cp`. The user is on a manager.
 * The reference is the same command through ssh: a real sshd on the worker, with its default cipher, and the worker's own engine.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type LabHost, swarmctlLauncher } from '../../lab/lab-host.ts'
import { productNode } from '../../lab/product-node.ts'
import { must } from '../../lab/run.ts'
import { startSshServer } from '../../test/e2e/support/ssh-server.ts'
import { type BenchCluster, until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import { createAndRun, removeServices, serviceSpec } from '../support/services.ts'

const SERVICE = 'bench-dump'
const SIZE_MIB = 512
const SIZE_BYTES = SIZE_MIB * 2 ** 20
const CLUSTER_SOCKET = 'unix:///run/swarmd/cluster.sock'
const SSH = 'ssh'
const TARGET = 0.8

/** Words of a shell that reach the container. */
interface Way {
  readonly title: string
  readonly exec: string
  readonly cp: string
  readonly container: string
}

interface Transfer {
  readonly name: string
  /** a line of a shell that prints how many bytes have arrived */
  readonly script: (way: Way, archive: string) => string
  /** removes what the transfer has left in the container, and prints how many bytes that were */
  readonly afterwards?: string
}

const TRANSFERS: readonly Transfer[] = [
  { name: 'exec, from another node', script: ({ exec, container }) => `${exec} ${container} cat /data | wc -c` },
  {
    name: 'exec, to another node',
    script: ({ exec, container }, archive) => `${exec} -i ${container} wc -c <${archive}`,
  },
  { name: 'cp, from another node', script: ({ cp, container }) => `${cp} ${container}:/data - | wc -c` },
  {
    name: 'cp, to another node',
    script: ({ cp, container }, archive) => `${cp} - ${container}:/back <${archive}`,
    afterwards: 'stat -c %s /back/data && rm /back/data',
  },
]

/** Starts a container on `host` that has the file `/data`. @returns its id */
async function containerWithData(cluster: BenchCluster, host: LabHost): Promise<string> {
  const spec = serviceSpec(SERVICE, { replicas: 1 })
  const TaskTemplate = { ...spec.TaskTemplate, Placement: { Constraints: [`node.hostname==${host.name}`] } }
  await createAndRun(cluster, await cluster.leader(), { ...spec, TaskTemplate })
  const id = (await onEngine(host, 'ps', '-q', '--filter', `name=${SERVICE}`)).trim()
  await onEngine(host, 'exec', id, 'sh', '-c', `mkdir /back && head -c ${SIZE_BYTES} /dev/urandom >/data`)
  return id
}

function onEngine(host: LabHost, ...args: readonly string[]): Promise<string> {
  return must(['docker', ...args], { env: host.clientEnv('engine') })
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const cluster = bench.ours
  const [worker] = cluster.lab.workers
  if (!worker) throw new Error('the lab has no worker')
  const manager = await cluster.leader()
  const shell = (script: string): Promise<string> =>
    must(manager.execArgv(['bash', '-o', 'pipefail', '-c', script]), { env: manager.clientEnv('swarmd') })
  const container = await containerWithData(cluster, worker)
  const folder = mkdtempSync(join(cluster.lab.dir, 'dump-'))
  const environment = { DOCKER_HOST: `unix://${worker.paths.engineSocket}` }
  const sshd = await startSshServer({ server: worker, client: manager, folder, environment })
  const ssh = `ssh -p ${sshd.port} ${worker.address}`
  const ways: readonly Way[] = [
    {
      title: cluster.title,
      exec: `${productNode} ${swarmctlLauncher} exec`,
      cp: `docker -H ${CLUSTER_SOCKET} cp`,
      container: `${SERVICE}.1`,
    },
    { title: SSH, exec: `${ssh} docker exec`, cp: `${ssh} docker cp`, container },
  ]
  const taken = new Map(TRANSFERS.map((transfer) => [transfer, new Values()]))
  try {
    await until('sshd answers', () => shell(`${ssh} echo yes`))
    const archive = join(folder, 'data.tar')
    // Without the sync, the kernel would write both files to the disk during a measurement.
    await shell(`${ssh} docker cp ${container}:/data - >${archive} && sync ${archive}`)
    await onEngine(worker, 'exec', container, 'sync', '/data')
    for (const round of rounds(bench)) {
      for (const [{ name, script, afterwards }, values] of taken) {
        for (const way of round % 2 === 0 ? ways : ways.toReversed()) {
          const startedMs = performance.now()
          const printed = await shell(script(way, archive))
          const rate = SIZE_MIB / ((performance.now() - startedMs) / 1000)
          const bytes = Number(afterwards ? await onEngine(worker, 'exec', container, 'sh', '-c', afterwards) : printed)
          if (!(bytes >= SIZE_BYTES)) throw new Error(`${name}, ${way.title}: only ${bytes} bytes have arrived`)
          values.add(way.title, rate)
          bench.say(`${name}, ${way.title}: ${rate.toFixed(0)} MiB/s`)
        }
      }
    }
  } finally {
    await sshd.stop()
    rmSync(folder, { recursive: true })
    await removeServices(cluster)
  }
  return [...taken].map(([{ name }, values]) =>
    values.figure(bench, { name, unit: 'MiB/s', better: 'higher', target: TARGET }, SSH),
  )
}

export const dump: Measure = { name: 'dump', minutes: 1.5, run }
