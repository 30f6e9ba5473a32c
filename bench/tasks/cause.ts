/** Measures the time from a task's first crash or failed health check until a terminal names that failure, in a first deployment. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Lab } from '../../lab/lab.ts'
import { must } from '../../lab/run.ts'
import { COMPOSE_PROGRAM } from '../../test/e2e/support/compose-installation.ts'
import { onTerminal } from '../../test/e2e/support/terminal.ts'
import { BenchCluster } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import { newLabOf } from '../support/new-lab.ts'

const WAIT_MS = 150_000
const COMPOSE = 'Compose --wait'
const SWARM = 'Docker Swarm'
/** `event` is the engine's. Compose and Swarm print no output of the program or check, so their mention of the failure counts. */
const FAILURES = [
  {
    name: 'a crash',
    command: 'sleep 1; echo no database; exit 3',
    event: 'die',
    ours: /no database/,
    theirs: /exit(ed)? \(3\)/,
  },
  { name: 'a failed check', command: 'sleep 600', event: 'exec_die', ours: /curl: not found/, theirs: /unhealthy/ },
] as const

interface Tool {
  readonly title: string
  readonly up: string
  readonly down: string
}

function toolsOf(cluster: BenchCluster): readonly Tool[] {
  const swarmctl = cluster.swarmctlArgv().join(' ')
  if (cluster.to === 'swarmd')
    return [{ title: cluster.title, up: `${swarmctl} up --resolve-image never`, down: `${swarmctl} down` }]
  const stack = '$COMPOSE_PROJECT_NAME'
  return [
    {
      title: SWARM,
      up: `docker stack deploy --detach=false --resolve-image never -c compose.yaml ${stack}`,
      down: `docker stack rm ${stack}`,
    },
    ...(COMPOSE_PROGRAM
      ? [{ title: COMPOSE, up: `${COMPOSE_PROGRAM} up --wait --pull never`, down: `${COMPOSE_PROGRAM} down` }]
      : []),
  ]
}

/** undefined if the screen has not named the failure in time */
async function secondsUntilShown(
  cluster: BenchCluster,
  tool: Tool,
  failure: (typeof FAILURES)[number],
): Promise<number | undefined> {
  const host = await cluster.leader()
  const docker = (...words: readonly string[]): Promise<string> =>
    must(['docker', ...words], { env: host.clientEnv('engine') })
  const cwd = mkdtempSync(join(tmpdir(), 'cause-'))
  const stack = `cause${Date.now()}`
  const env = { ...host.clientEnv(cluster.to), COMPOSE_PROJECT_NAME: stack }
  // No tool asks a registry about an image that is given by its id.
  const image = (await docker('image', 'inspect', '--format={{.Id}}', 'busybox')).trim()
  const web = {
    image,
    command: ['sh', '-c', failure.command],
    healthcheck: { test: 'curl -f 127.0.0.1' },
    labels: [stack],
    stop_signal: 'SIGKILL',
  }
  try {
    writeFileSync(join(cwd, 'compose.yaml'), JSON.stringify({ services: { web } }))
    const until = cluster.to === 'swarmd' ? failure.ours : failure.theirs
    const { code, atMs } = await onTerminal(tool.up, { cwd, env, timeoutMs: WAIT_MS, until })
    const times = await docker(
      'events',
      '--since=1h',
      `--until=${Date.now() / 1000}`,
      `--filter=label=${stack}`,
      `--filter=event=${failure.event}`,
      '--format={{.TimeNano}}',
    )
    if (times === '') throw new Error(`${tool.title} has not come as far as ${failure.name}`)
    await must(['sh', '-c', tool.down], { cwd, env })
    return code === undefined ? (atMs - Number.parseInt(times, 10) / 1e6) / 1000 : undefined
  } finally {
    rmSync(cwd, { recursive: true })
  }
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const rows = FAILURES.map((failure) => ({ failure, values: new Values() }))
  const withDocker = bench.peer?.swarmd === false
  for (const swarmd of withDocker ? [bench.swarmd, false as const] : [bench.swarmd]) {
    const lab = await Lab.up({ name: newLabOf(bench.labName), managers: 1, workers: 0, swarmd })
    try {
      const cluster = await BenchCluster.form(lab, swarmd ? 'swarmd' : 'engine')
      const turns = [...rounds(bench)].flatMap(() =>
        toolsOf(cluster).flatMap((tool) => rows.map((row) => ({ tool, ...row }))),
      )
      for (const { tool, failure, values } of turns) {
        const seconds = await secondsUntilShown(cluster, tool, failure)
        bench.say(`${tool.title}, ${failure.name}: ${seconds === undefined ? 'not shown' : `${seconds.toFixed(1)} s`}`)
        if (seconds !== undefined || swarmd) values.add(tool.title, seconds ?? WAIT_MS / 1000)
      }
    } finally {
      await lab.down()
    }
  }
  const about = { unit: 's', better: 'lower', limit: { worst: 5 } } as const
  return rows.flatMap(({ failure, values }) =>
    [SWARM, COMPOSE].map((other) =>
      values.figure(bench, { ...about, name: `from ${failure.name} to its cause, beside ${other}` }, other, 'swarmctl'),
    ),
  )
}

export const cause: Measure = { name: 'cause', minutes: 25, onlyIfNamed: true, hasOwnLab: true, run }
