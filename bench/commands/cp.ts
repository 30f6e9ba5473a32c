/**
 * Measures `compose cp` of many small files and of one large file, into a volume and out of it, beside Docker Compose on the same server.
 * Each copy goes to a new place, and counts only if it has the checksum of its source. The processor time is that of the client, swarmd
 * and the engine together.
 */
import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Lab } from '../../lab/lab.ts'
import { must } from '../../lab/run.ts'
import { BenchCluster } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import { inNewLab } from '../support/new-lab.ts'
import { cpuMs, pidsOf, timedRun } from '../support/usage.ts'
import { argvOf, COMPOSE, type Tool, toolsOf } from './compose-tools.ts'

const MODEL = {
  services: { box: { image: 'busybox', pull_policy: 'never', command: ['pause'], volumes: ['data:/data'] } },
  volumes: { data: {} },
}
const TARGET = 1.5
const LOADS = [
  { name: '10,000 files of 1 KiB', folders: 100, filesEach: 100, sizeBytes: 1024 },
  { name: 'one file of 1 GiB', folders: 1, filesEach: 1, sizeBytes: 2 ** 30 },
] as const
const DAEMONS = /dockerd|swarmd/

type Load = (typeof LOADS)[number]

function writeLoad(root: string, { folders, filesEach, sizeBytes }: Load): void {
  for (let at = 0; at < folders; at++) {
    mkdirSync(join(root, String(at)), { recursive: true })
    for (let file = 0; file < filesEach; file++) writeFileSync(join(root, `${at}/${file}`), randomBytes(sizeBytes))
  }
}

function checksumOf(root: string): Promise<string> {
  return must(['sh', '-c', 'find . -type f | sort | xargs cksum | cksum'], { cwd: root })
}

async function measureLoad(
  bench: Bench,
  load: Load,
  tools: readonly Tool[],
  folder: string,
  daemons: readonly number[],
): Promise<readonly Figure[]> {
  const [source, copy] = [join(folder, 'source'), join(folder, 'copy')]
  writeLoad(source, load)
  const checksum = await checksumOf(source)
  const ways = [
    { name: 'into a container', operands: [source, 'box:/data/copy'] },
    { name: 'out of a container', operands: ['box:/data/copy', copy] },
  ].map((way) => ({ ...way, elapsed: new Values(), processor: new Values() }))
  for (const round of rounds(bench)) {
    for (const tool of round % 2 === 0 ? tools : tools.toReversed()) {
      for (const { name, operands, elapsed, processor } of ways) {
        // The kernel would otherwise write the last copy to the disk during this one.
        await must(['sync', '-f', folder])
        const beforeMs = cpuMs(daemons)
        const { elapsedMs, processorMs } = await timedRun([...tool.argv, 'cp', ...operands], tool.env)
        const daemonsMs = cpuMs(daemons) - beforeMs
        elapsed.add(tool.title, elapsedMs)
        processor.add(tool.title, processorMs + daemonsMs)
        const used = `client ${processorMs.toFixed(0)} ms, daemons ${daemonsMs} ms`
        bench.say(`${load.name} ${name}, ${tool.title}: ${elapsedMs.toFixed(0)} ms; ${used}`)
      }
      if ((await checksumOf(copy)) !== checksum) throw new Error(`${tool.title}: the copy of ${load.name} differs`)
      rmSync(copy, { recursive: true })
      await must(argvOf(tool, 'exec -T box rm -r /data/copy'), { env: tool.env })
    }
  }
  rmSync(source, { recursive: true })
  return ways.flatMap(({ name, elapsed, processor }) => {
    const about = { name: `compose cp, ${load.name} ${name}`, unit: 'ms', better: 'lower' } as const
    return [
      elapsed.figure(bench, { ...about, target: TARGET }, COMPOSE),
      processor.figure(bench, { ...about, name: `${about.name}: processor time` }, COMPOSE),
    ]
  })
}

async function compare(bench: Bench, lab: Lab, folder: string): Promise<readonly Figure[]> {
  await lab.loadImages()
  const cluster = await BenchCluster.form(lab, 'swarmd')
  const host = await cluster.leader()
  const tools = await toolsOf(cluster, host, folder, MODEL)
  for (const tool of tools) {
    await must(argvOf(tool, 'up -d --wait'), { env: tool.env })
    // Daily commands find their caches filled.
    await must([...tool.argv, 'cp', 'box:/etc/hostname', folder], { env: tool.env })
  }
  const daemons = pidsOf(host.process('init')!.pid, DAEMONS)
  const figures: Figure[] = []
  for (const load of LOADS) figures.push(...(await measureLoad(bench, load, tools, folder, daemons)))
  return figures
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const folder = mkdtempSync(join(tmpdir(), 'cp-'))
  try {
    return await inNewLab(bench.labName, bench.swarmd, (lab) => compare(bench, lab, folder), 1)
  } finally {
    rmSync(folder, { recursive: true })
  }
}

export const cp: Measure = { name: 'cp', minutes: 6, hasOwnLab: true, run }
