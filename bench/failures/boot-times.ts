/** A project of five services, and the time from a server's power-on to the first answer through its web server from its application. */
import type { Lab } from '../../lab/lab.ts'
import type { RunResult } from '../../lab/run.ts'
import { pause, until } from '../support/bench-cluster.ts'
import { type Bench, rounds, Values } from '../support/measure.ts'
import { requestsDuring } from '../support/request-stream.ts'
import { SITE_PORT, untilAnswered, visitor } from '../support/site.ts'

export interface Server {
  readonly title: string
  readonly address: string
  /** starts the project for the first time */
  readonly bringUp: () => Promise<unknown>
  readonly docker: (args: readonly string[]) => Promise<RunResult>
  readonly boot: () => Promise<void>
  readonly powerOff: () => Promise<void>
}

type Clients = Pick<Lab, 'client' | 'clientArgv'>

export const COMPOSE = 'Compose'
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

export const PROJECT_FILES = { 'compose.yaml': JSON.stringify(PROJECT), 'site.conf': SITE_CONF } as const
export const BOOT_FIGURE = {
  name: 'one server with five services gets its power back → the site answers',
  unit: 's',
  better: 'lower',
} as const

/** The seconds of each boot, by the server's title. Only one server is on at a time. */
export async function bootTimes(bench: Bench, lab: Clients, servers: readonly Server[]): Promise<Values> {
  for (const server of servers) {
    await server.bringUp()
    await cutPowerWhenAllRun(lab, server)
  }
  const values = new Values()
  for (const round of rounds(bench)) {
    for (const server of round % 2 === 0 ? servers : servers.toReversed()) {
      const seconds = await bootSeconds(lab, server)
      values.add(server.title, seconds)
      bench.say(`${server.title}: the site answers ${seconds.toFixed(1)} s after the power is back`)
      await cutPowerWhenAllRun(lab, server)
    }
  }
  return values
}

async function cutPowerWhenAllRun(lab: Clients, server: Server): Promise<void> {
  await untilAnswered(lab, [server])
  const running = async (): Promise<number> => (await server.docker(['ps', '--quiet'])).stdout.trim().split('\n').length
  await until('all services run', async () => (await running()) === Object.keys(PROJECT.services).length)
  await pause(UPTIME_MS)
  await server.powerOff()
}

async function bootSeconds(lab: Clients, server: Server): Promise<number> {
  let onMs = 0
  const { answeredAtMs } = await requestsDuring(visitor(lab, [server]), async () => {
    onMs = Date.now()
    await server.boot()
    await untilAnswered(lab, [server], POLL_MS)
    await pause(POLL_MS)
  })
  return (Math.min(...answeredAtMs) - onMs) / 1000
}
