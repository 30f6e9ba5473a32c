/**
 * Measures the processor time of a short command of swarmctl, of the same with docker, and of a Node.js program that does nothing.
 * swarmctl runs as the packages install it, with Node's compile cache, and as npm does, without one.
 */
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { swarmctlProgram } from '../../lab/lab-host.ts'
import { productNode } from '../../lab/product-node.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import { processorMs } from '../support/usage.ts'
import { installedCommand } from './installed-command.ts'

const BARE = 'node -e 0'
const ROUNDS = 40
const DOCKER = 'docker'

async function run(bench: Bench): Promise<readonly Figure[]> {
  const client = (await bench.ours.leader()).clientEnv('swarmd')
  const env = { ...client, PATH: `${dirname(productNode)}:${client.PATH}` }
  const folder = mkdtempSync(join(tmpdir(), 'command-'))
  const fromNpm = join(folder, 'swarmctl.mjs')
  const [ofPackage, ofNpm] = [new Values(), new Values()]
  try {
    const packaged = await installedCommand(folder, env)
    copyFileSync(swarmctlProgram, fromNpm)
    for (const _ of rounds(bench, ROUNDS)) {
      ofPackage.add(bench.ours.title, await processorMs([packaged, 'node', 'ls'], env))
      ofNpm.add(bench.ours.title, await processorMs([fromNpm, 'node', 'ls'], env))
      const bareMs = await processorMs([productNode, '-e', '0'], env)
      for (const values of [ofPackage, ofNpm]) values.add(BARE, bareMs)
      ofPackage.add(DOCKER, await processorMs([DOCKER, 'node', 'ls'], env))
    }
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
  const about = { name: 'processor time of `node ls`', unit: 'ms', better: 'lower' } as const
  return [
    ofPackage.figure(bench, about, BARE),
    ofPackage.figure(bench, { ...about, name: `${about.name}: ${DOCKER}` }, DOCKER),
    ofNpm.figure(bench, { ...about, name: `${about.name}: from npm` }, BARE),
  ]
}

export const command: Measure = { name: 'command', minutes: 1, run }
