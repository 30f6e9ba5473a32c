/**
 * Measures an unchanged `swarmctl up`, and one that changes one of five services, beside `docker compose up -d --wait` on the same server.
 * No service has a health check. Compose has no monitor period, so ours is subtracted.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { Lab } from '../../lab/lab.ts'
import { swarmdProgram } from '../../lab/lab-host.ts'
import { productNode } from '../../lab/product-node.ts'
import { COMPOSE_PROGRAM, WITHOUT_COMPOSE } from '../../test/e2e/support/compose-installation.ts'
import { BenchCluster } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import { newLabOf } from '../support/new-lab.ts'
import { processorMs } from '../support/usage.ts'

const COMPOSE = 'Compose --wait'
const MONITOR_MS = 1_000
const SERVER = {
  image: 'busybox',
  command: ['sh', '-c', 'httpd -p 80 && exec pause'],
  deploy: { update_config: { monitor: `${MONITOR_MS}ms` } },
}
const PROJECT = {
  services: {
    web: { ...SERVER, depends_on: ['api'], ports: ['$PORT:80'], environment: ['VERSION'] },
    api: { ...SERVER, depends_on: ['db', 'cache'] },
    worker: { ...SERVER, depends_on: ['db'] },
    cache: SERVER,
    db: { ...SERVER, volumes: ['data:/data'] },
  },
  volumes: { data: {} },
}

interface Tool {
  readonly title: string
  readonly argv: readonly string[]
  readonly env: NodeJS.ProcessEnv
  readonly monitorMs: number
}

async function toolsOf(bench: Bench, cluster: BenchCluster, file: string): Promise<readonly Tool[]> {
  if (!COMPOSE_PROGRAM) throw new Error(String(WITHOUT_COMPOSE))
  const host = await cluster.leader()
  // The packages run this file, which turns on Node's compile cache.
  const launcher = join(dirname(bench.swarmd.program ?? swarmdProgram), 'swarmctl-launcher.cjs')
  return [
    {
      title: cluster.title,
      argv: [productNode, launcher, 'up', '-f', file, '-p', 'ours', '--resolve-image=never'],
      env: { ...host.clientEnv('swarmd'), HOME: dirname(file), PORT: '8001' },
      monitorMs: MONITOR_MS,
    },
    {
      title: COMPOSE,
      argv: [COMPOSE_PROGRAM, '--progress=quiet', '-f', file, '-p', 'theirs', 'up', '-d', '--wait', '--pull=never'],
      env: { ...host.clientEnv('engine'), PORT: '8002' },
      monitorMs: 0,
    },
  ]
}

async function compare(bench: Bench, tools: readonly Tool[]): Promise<readonly Figure[]> {
  const rows = [
    { name: 'up that changes one of five services', changes: true, elapsed: new Values(), processor: new Values() },
    { name: 'unchanged up', changes: false, elapsed: new Values(), processor: new Values() },
  ]
  for (const { argv, env } of tools) await processorMs(argv, { ...env, VERSION: 'first' })
  for (const round of rounds(bench)) {
    for (const { changes, elapsed, processor } of rows) {
      for (const { title, argv, env, monitorMs } of round % 2 === 0 ? tools : tools.toReversed()) {
        const startMs = performance.now()
        processor.add(title, await processorMs(argv, { ...env, VERSION: String(round) }))
        elapsed.add(title, performance.now() - startMs - (changes ? monitorMs : 0))
      }
    }
  }
  const about = { unit: 'ms', better: 'lower' } as const
  return rows.flatMap(({ name, elapsed, processor }) => [
    elapsed.figure(bench, { ...about, name, target: 1 }, COMPOSE),
    processor.figure(bench, { ...about, name: `${name}: the client's processor time` }, COMPOSE),
  ])
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const lab = await Lab.up({ name: newLabOf(bench.labName), managers: 1, workers: 0, swarmd: bench.swarmd })
  const file = join(mkdtempSync(join(tmpdir(), 'up-')), 'compose.yaml')
  try {
    writeFileSync(file, JSON.stringify(PROJECT))
    return await compare(bench, await toolsOf(bench, await BenchCluster.form(lab, 'swarmd'), file))
  } finally {
    rmSync(dirname(file), { recursive: true })
    await lab.down()
  }
}

export const up: Measure = { name: 'up', minutes: 2, onlyIfNamed: true, hasOwnLab: true, run }
