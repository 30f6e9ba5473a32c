/** Measures an unchanged `swarmctl up` beside a data folder with many files, and beside one with a single file. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { must } from '../../lab/run.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'

const FOLDERS = 200
const FILES_EACH = 1_000
const FILL_MS = 900_000
const COMPOSE_FILE =
  'services: {db: {image: busybox, pull_policy: never, volumes: [./data:/data], deploy: {update_config: {monitor: 1s}}}}'

function writeProject(folder: string, folders: number, filesEach: number): void {
  for (let at = 0; at < folders; at++) {
    mkdirSync(join(folder, `data/${at}`), { recursive: true })
    for (let file = 0; file < filesEach; file++) writeFileSync(join(folder, `data/${at}/${file}`), '')
  }
  writeFileSync(join(folder, 'compose.yaml'), COMPOSE_FILE)
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const { ours } = bench
  const root = mkdtempSync(join(tmpdir(), 'project-'))
  const env = (await ours.leader()).clientEnv(ours.to)
  const seconds = async (project: string, ...words: readonly string[]): Promise<number> => {
    const startMs = performance.now()
    await must([...ours.swarmctlArgv(), ...words], { env, cwd: join(root, project), timeoutMs: FILL_MS })
    return (performance.now() - startMs) / 1000
  }
  const up = (project: string): Promise<number> => seconds(project, 'up', '--resolve-image=never')
  const [elapsed, added] = [new Values(), new Values()]
  try {
    writeProject(join(root, 'large'), FOLDERS, FILES_EACH)
    writeProject(join(root, 'small'), 1, 1)
    bench.say(`the first up: ${(await up('large')).toFixed(1)} s beside ${(await up('small')).toFixed(1)} s`)
    for (const _ of rounds(bench)) {
      const [large, small] = [await up('large'), await up('small')]
      elapsed.add(ours.title, large)
      elapsed.add('one file', small)
      added.add(ours.title, large - small)
    }
    for (const project of ['large', 'small']) await seconds(project, 'down')
  } finally {
    rmSync(root, { recursive: true })
  }
  const about = { name: 'unchanged up beside 200,000 files', unit: 's', better: 'lower' } as const
  return [
    elapsed.figure(bench, about, 'one file'),
    added.figure(bench, { ...about, name: `${about.name}: added time`, limit: { median: 2 } }),
  ]
}

export const project: Measure = { name: 'project', minutes: 8, onlyIfNamed: true, run }
