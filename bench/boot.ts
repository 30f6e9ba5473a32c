/**
 * Measures how long the site of a single server is away after a power cut: from the moment at which it is switched on again, to the first
 * answer that a client gets through the web server from the application. One host runs the project with `swarmctl up` and default
 * settings, another one with Docker Compose. With --against, a third one runs the other build. Only one host is on at a time.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Lab } from '../lab/lab.ts'
import type { LabHost } from '../lab/lab-host.ts'
import { must } from '../lab/run.ts'
import type { SwarmdOptions } from '../lab/state.ts'
import { COMPOSE_PROGRAM, WITHOUT_COMPOSE } from '../test/e2e/support/compose-installation.ts'
import { pause, until } from './bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from './measure.ts'
import { inNewLab } from './new-lab.ts'
import { requestsDuring } from './request-stream.ts'
import { SITE_PORT, untilAnswered, visitor } from './site.ts'

const COMPOSE = 'Compose'
/** The stream of requests gives the time, so the wait for its end can poll slowly, and takes little from the host. */
const POLL_MS = 1000
/** A server runs for a while before its power fails, so its daemons have stored what they know. */
const UPTIME_MS = 3000
const SERVER = { image: 'busybox', restart: 'always', command: ['sh', '-c', 'httpd -p 80 -h /etc && exec pause'] }
const PROJECT = {
  services: {
    web: {
      image: 'nginx:alpine',
      restart: 'always',
      depends_on: ['app'],
      ports: [`${SITE_PORT}:80`],
      volumes: ['./site.conf:/etc/nginx/conf.d/default.conf:ro'],
    },
    app: { ...SERVER, depends_on: ['db', 'cache'] },
    worker: { image: 'busybox', restart: 'always', depends_on: ['db'] },
    cache: SERVER,
    db: {
      image: 'postgres:15-alpine',
      restart: 'always',
      environment: { POSTGRES_PASSWORD: 'bench' },
      volumes: ['data:/var/lib/postgresql/data'],
    },
  },
  volumes: { data: {} },
}
const SITE_CONF = 'server { listen 80; location / { proxy_pass http://app; } }\n'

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

async function cutPowerWhenAllRun(lab: Lab, host: LabHost): Promise<void> {
  await untilAnswered(lab, [host])
  const running = async (): Promise<number> => (await host.docker(['ps', '--quiet'])).stdout.trim().split('\n').length
  await until('all services run', async () => (await running()) === Object.keys(PROJECT.services).length)
  await pause(UPTIME_MS)
  await host.powerOff()
}

async function bootSeconds(lab: Lab, host: LabHost): Promise<number> {
  let onMs = 0
  const { answeredAtMs } = await requestsDuring(visitor(lab, [host]), async () => {
    onMs = Date.now()
    await host.boot()
    await untilAnswered(lab, [host], POLL_MS)
    await pause(POLL_MS)
  })
  return (Math.min(...answeredAtMs) - onMs) / 1000
}

async function compare(bench: Bench, lab: Lab, sides: readonly Side[], file: string): Promise<readonly Figure[]> {
  await lab.loadImages('compose')
  const servers = sides.map((side, at) => ({ side, host: lab.hosts[at]! }))
  for (const { side, host } of servers) {
    await bringUp(host, side, file)
    await cutPowerWhenAllRun(lab, host)
  }
  const values = new Values()
  for (const round of rounds(bench)) {
    for (const { side, host } of round % 2 === 0 ? servers : servers.toReversed()) {
      const seconds = await bootSeconds(lab, host)
      values.add(side.title, seconds)
      bench.say(`${side.title}: the site answers ${seconds.toFixed(1)} s after the power is back`)
      await cutPowerWhenAllRun(lab, host)
    }
  }
  const name = 'one server with five services gets its power back → the site answers'
  const about = { unit: 's', better: 'lower' } as const
  return [
    values.figure(bench, { ...about, name, target: 1.4 }, COMPOSE),
    ...sides.slice(2).map(({ title }) => values.figure(bench, { ...about, name: `${name}: beside ${title}` }, title)),
  ]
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
    writeFileSync(file, JSON.stringify(PROJECT))
    writeFileSync(join(folder, 'site.conf'), SITE_CONF)
    return await inNewLab(labName, false, (lab) => compare(bench, lab, sides, file), sides.length)
  } finally {
    rmSync(folder, { recursive: true })
  }
}

export const boot: Measure = { name: 'boot', minutes: 2, hasOwnLab: true, run }
