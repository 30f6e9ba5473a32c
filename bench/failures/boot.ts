/**
 * Measures how long the site of a single server is away after a power cut. One host runs the project of boot-times.ts with `swarmctl up`
 * and default settings, another one with Docker Compose. With --against, a third one runs the other build.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { must } from '../../lab/run.ts'
import type { SwarmdOptions } from '../../lab/state.ts'
import { COMPOSE_PROGRAM, WITHOUT_COMPOSE } from '../../test/e2e/support/compose-installation.ts'
import type { Bench, Figure, Measure } from '../support/measure.ts'
import { inNewLab } from '../support/new-lab.ts'
import { BOOT_FIGURE, bootTimes, COMPOSE, PROJECT_FILES, type Server } from './boot-times.ts'

interface Side {
  readonly title: string
  /** false: Compose runs the project */
  readonly swarmd: SwarmdOptions | false
}

async function bringUp(host: LabHost, { swarmd }: Side, file: string): Promise<void> {
  if (!swarmd) {
    if (!COMPOSE_PROGRAM) throw new Error(String(WITHOUT_COMPOSE))
    const argv = [COMPOSE_PROGRAM, '-f', file, '-p', 'shop', 'up', '-d', '--pull=never']
    await must(argv, { env: host.clientEnv('engine') })
    return
  }
  await host.startSwarmd(swarmd)
  for (const args of [
    ['swarm', 'init'],
    ['up', '-f', file, '-p', 'shop', '--resolve-image=never'],
  ]) {
    const { code, stderr } = await host.swarmctl(args, { env: { HOME: join(file, '..') }, timeoutMs: 300_000 })
    if (code !== 0) throw new Error(`swarmctl ${args.join(' ')}: ${stderr}`)
  }
}

function serverOn(host: LabHost, side: Side, file: string): Server {
  return {
    title: side.title,
    address: host.address,
    bringUp: () => bringUp(host, side, file),
    docker: (args) => host.docker(args),
    boot: () => host.boot(),
    powerOff: () => host.powerOff(),
  }
}

async function compare(bench: Bench, lab: Lab, sides: readonly Side[], file: string): Promise<readonly Figure[]> {
  await lab.loadImages('compose')
  const servers = sides.map((side, at) => serverOn(lab.hosts[at]!, side, file))
  const values = await bootTimes(bench, lab, servers)
  const beside = ({ title }: Side): Figure =>
    values.figure(bench, { ...BOOT_FIGURE, name: `${BOOT_FIGURE.name}: beside ${title}` }, title)
  return [values.figure(bench, { ...BOOT_FIGURE, target: 1.4 }, COMPOSE), ...sides.slice(2).map(beside)]
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (bench.quick) return []
  const { ours, peer, swarmd, labName } = bench
  const sides: readonly Side[] = [
    { title: ours.title, swarmd },
    { title: COMPOSE, swarmd: false },
    ...(peer?.swarmd ? [peer] : []),
  ]
  const folder = mkdtempSync(join(tmpdir(), 'boot-'))
  const file = join(folder, 'compose.yaml')
  try {
    for (const [name, text] of Object.entries(PROJECT_FILES)) writeFileSync(join(folder, name), text)
    return await inNewLab(labName, false, (lab) => compare(bench, lab, sides, file), sides.length)
  } finally {
    rmSync(folder, { recursive: true })
  }
}

export const boot: Measure = { name: 'boot', minutes: 2, hasOwnLab: true, run }
