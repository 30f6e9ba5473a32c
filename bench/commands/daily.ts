/**
 * Measures the commands that scripts and cron jobs call, beside Docker Compose on the same server. Both get the same file, with default
 * settings, and the same words. swarmctl runs as the packages install it. A time counts only if the command has had its result.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { must } from '../../lab/run.ts'
import { BenchCluster, pause, until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import { inNewLab } from '../support/new-lab.ts'
import { type TimedRun, timedRun } from '../support/usage.ts'
import { engineCall } from '../tasks/bare.ts'
import { argvOf, COMPOSE, type Tool, toolsOf } from './compose-tools.ts'

const LABEL = 'bench.project'
const READY = 'ready to serve'
/** What the daemons still do after a command must not fall into the time of the next one. */
const REST_MS = 500
const SERVER = {
  image: 'busybox',
  pull_policy: 'never',
  command: ['sh', '-c', `httpd -p 80 && echo ${READY} && exec pause`],
  labels: [`${LABEL}=$PROJECT`],
}
const SERVICES = {
  web: { ...SERVER, depends_on: ['db'], ports: ['$PORT:80'], environment: { ROLE: 'web' } },
  worker: { ...SERVER, depends_on: ['db'] },
  db: { ...SERVER, volumes: ['data:/data'] },
}
const NAMES = Object.keys(SERVICES)

interface Container {
  readonly Id: string
  readonly Names: readonly string[]
  readonly State: string
}

/** The output of a command, and the project's running containers before it and at its end. */
interface Outcome {
  readonly stdout: string
  readonly before: readonly Container[]
  readonly after: readonly Container[]
}

interface Command {
  readonly words: string
  readonly target?: number
  readonly hasWorked: (outcome: Outcome) => boolean
  /** true: it makes a container, which may be removed only after the command's end */
  readonly isOneOff?: boolean
}

const idsOf = (containers: readonly Container[]): readonly string[] => containers.map(({ Id }) => Id).toSorted()
const hasWeb = (containers: readonly Container[]): boolean => containers.some(({ Names }) => /web/.test(Names.join()))

/** In this order, they leave the project as they found it. */
const COMMANDS: readonly Command[] = [
  { words: 'ps', hasWorked: ({ stdout }) => NAMES.every((name) => new RegExp(` ${name} .* Up `).test(stdout)) },
  { words: 'exec -T web printenv ROLE', hasWorked: ({ stdout }) => stdout === 'web\n' },
  { words: 'logs --tail 10 web', hasWorked: ({ stdout }) => stdout.includes(READY) },
  { words: 'run --rm web echo done', target: 1.5, isOneOff: true, hasWorked: ({ stdout }) => stdout === 'done\n' },
  { words: 'up -d', hasWorked: ({ before, after }) => isDeepStrictEqual(idsOf(before), idsOf(after)) },
  { words: 'stop web', hasWorked: ({ after }) => after.length === NAMES.length - 1 && !hasWeb(after) },
  { words: 'start web', hasWorked: ({ after }) => after.length === NAMES.length && hasWeb(after) },
]

async function containersOf(host: LabHost, { project }: Tool): Promise<readonly Container[]> {
  const filters = encodeURIComponent(JSON.stringify({ label: [`${LABEL}=${project}`] }))
  return JSON.parse(await engineCall(host.paths.engineSocket, 'GET', `/containers/json?all=1&filters=${filters}`))
}

/** @throws if the command fails, or has not had its result */
async function measureOnce(host: LabHost, tool: Tool, { words, hasWorked, isOneOff }: Command): Promise<TimedRun> {
  const running = (all: readonly Container[]): readonly Container[] => all.filter(({ State }) => State === 'running')
  const known = await containersOf(host, tool)
  const result = await timedRun(argvOf(tool, words), tool.env)
  const after = running(await containersOf(host, tool))
  if (!hasWorked({ stdout: result.stdout, before: running(known), after })) {
    const names = after.flatMap(({ Names }) => Names).join(', ')
    throw new Error(`${tool.title}: "${words}" has not had its result. Running: ${names}. Output: ${result.stdout}`)
  }
  if (isOneOff)
    await until(`${tool.title} has removed the container of "${words}"`, async () =>
      (await containersOf(host, tool)).every(({ Id }) => idsOf(known).includes(Id)),
    )
  await pause(REST_MS)
  return result
}

async function compare(bench: Bench, lab: Lab, folder: string): Promise<readonly Figure[]> {
  await lab.loadImages()
  const cluster = await BenchCluster.form(lab, 'swarmd')
  const host = await cluster.leader()
  const tools = await toolsOf(cluster, host, folder, { services: SERVICES, volumes: { data: {} } })
  for (const tool of tools) {
    await must(argvOf(tool, 'up -d --wait'), { env: tool.env })
    // Daily commands find their caches filled.
    for (const command of COMMANDS) await measureOnce(host, tool, command)
  }
  const rows = COMMANDS.map((command) => ({ command, elapsed: new Values(), processor: new Values() }))
  for (const round of rounds(bench)) {
    for (const { command, elapsed, processor } of rows) {
      for (const tool of round % 2 === 0 ? tools : tools.toReversed()) {
        const { elapsedMs, processorMs } = await measureOnce(host, tool, command)
        elapsed.add(tool.title, elapsedMs)
        processor.add(tool.title, processorMs)
      }
    }
  }
  return rows.flatMap(({ command: { words, target }, elapsed, processor }) => {
    const about = { name: `compose ${words}`, unit: 'ms', better: 'lower' } as const
    return [
      elapsed.figure(bench, { ...about, ...(target !== undefined && { target }) }, COMPOSE),
      processor.figure(bench, { ...about, name: `${about.name}: the client's processor time` }, COMPOSE),
    ]
  })
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const folder = mkdtempSync(join(tmpdir(), 'daily-'))
  try {
    return await inNewLab(bench.labName, bench.swarmd, (lab) => compare(bench, lab, folder), 1)
  } finally {
    rmSync(folder, { recursive: true })
  }
}

export const daily: Measure = { name: 'daily', minutes: 3, hasOwnLab: true, run }
