/** Measures the processor time of a short command of swarmctl, of the same with docker, and of a Node.js program that does nothing. */
import { swarmctlProgram } from '../lab/lab-host.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from './measure.ts'
import { processorMs } from './usage.ts'

const BARE = 'node -e 0'
const ROUNDS = 20
const TARGET = 1.5
const DOCKER = 'docker'
const LIMIT_MS = 100

async function run(bench: Bench): Promise<readonly Figure[]> {
  const env = (await bench.ours.leader()).clientEnv('swarmd')
  const values = new Values()
  for (const _ of rounds(bench, ROUNDS)) {
    values.add(bench.ours.title, await processorMs([process.execPath, swarmctlProgram, 'node', 'ls'], env))
    values.add(BARE, await processorMs([process.execPath, '-e', '0'], env))
    values.add(DOCKER, await processorMs([DOCKER, 'node', 'ls'], env))
  }
  const about = { name: 'processor time of `node ls`', unit: 'ms', better: 'lower' } as const
  return [
    values.figure(bench, { ...about, target: TARGET }, BARE),
    values.figure(bench, { ...about, name: `${about.name}: ${DOCKER}`, limit: { median: LIMIT_MS } }, DOCKER),
  ]
}

export const command: Measure = { name: 'command', minutes: 1, run }
