// The real Caddy without a lab, on its usual ports, configured by the worker's own code. Needs enterOwnNetwork.
// Needs: caddy

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { type IncomingHttpHeaders, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import { request as secureRequest } from 'node:https'
import { dirname, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { Test } from 'tap'
import { findServer } from '../../lab/image-sources.ts'
import { DEFAULT_PROXY_SETTINGS, proxySettings } from '../../src/api/http/proxy-settings.ts'
import { PROXY_FOLDER, PROXY_START_FILE, type Site, type SitesMessage } from '../../src/api/http/site.ts'
import type { ProxyReport } from '../../src/api/spec.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { goVersion, loadConfig, loadedId, probe } from '../../src/worker/caddy/caddy-admin.ts'
import { TableFolder, tableMount } from '../../src/worker/proxy/table-folder.ts'
import { TaskFiles } from '../../src/worker/docker/task-files.ts'
import { START_CONFIG } from '../../src/worker/caddy/caddy-config.ts'
import { TABLE_FOLDER } from '../../src/worker/caddy/caddy-lookup.ts'
import { ProxyKeeper } from '../../src/worker/proxy/proxy-keeper.ts'
import { labelSites, type Services, type Surroundings, WEB_ROOT } from './label-sites.ts'
import { RecordingTasks } from './recording-tasks.ts'

export interface Asked {
  readonly method?: string
  readonly headers?: OutgoingHttpHeaders
  readonly body?: string
  /** the client's address, in 127.0.0.0/8 */
  readonly from?: string
}

export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** one character for each byte */
  readonly body: string
}

export interface RealProxy {
  readonly tasks: RecordingTasks
  /** Caddy 2.6, which a machine without the default version runs */
  readonly isOld: boolean
  /** the lines that Caddy has written so far */
  readonly log: () => readonly string[]
  /** Replaces all routes, and waits until Caddy has them. @returns the problems of the labels */
  readonly serve: (services: Services, surroundings?: Surroundings) => Promise<readonly string[]>
  readonly load: (sites: readonly Site[], more?: Partial<SitesMessage>) => Promise<void>
  /** how many configurations Caddy has accepted */
  readonly reloads: () => number
  /** Forgets all that the worker's process knows. */
  readonly restartWorker: () => Promise<void>
  readonly pid: number
  readonly report: () => ProxyReport | undefined
}

export interface ProxyOptions {
  /** false: as in a container that an older worker has created */
  readonly hasTable?: boolean
  /** changes the text of each configuration */
  readonly edit?: (config: string) => string
  /** variables for Caddy */
  readonly env?: Readonly<Record<string, string>>
}

const TASK = 'proxy'

export function isOldCaddy(program: string = findServer('caddy')): boolean {
  return /^v?2\.6\./.test(execFileSync(program, ['version'], { encoding: 'utf8' }))
}

/** Runs until the end of `t`. Only one can run at a time. */
export async function realProxy(
  t: Test,
  program: string = findServer('caddy'),
  { hasTable = true, edit = (config) => config, env }: ProxyOptions = {},
): Promise<RealProxy> {
  const files = new TaskFiles('/run')
  const link = files.pathOf(TASK, 'proxy')
  for (const path of [PROXY_FOLDER, TABLE_FOLDER, dirname(link)]) {
    rmSync(path, { recursive: true, force: true })
    mkdirSync(path, { recursive: true })
  }
  symlinkSync(PROXY_FOLDER, link)
  symlinkSync(TABLE_FOLDER, files.pathOf(TASK, 'table'))
  if (hasTable) await tableMount(files, TASK, { rootUid: 0, rootGid: 0 })
  const start = join(PROXY_FOLDER, PROXY_START_FILE)
  writeFileSync(start, JSON.stringify(START_CONFIG))
  const caddy = spawn(program, ['run', '--config', start], {
    // The runner sets GOGC, which saves processor time.
    env: { HOME: '/run', GOGC: process.env.GOGC, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let log = ''
  for (const output of [caddy.stdout, caddy.stderr])
    output.on('data', (chunk: Buffer) => {
      log += chunk.toString()
    })

  const clock = new SystemClock()
  let reloads = 0
  const startWorker = () => {
    const keeper = new ProxyKeeper({
      running: () => [TASK],
      access: () => ({
        folder: new TableFolder(files, TASK, clock),
        loadedId: (signal) => loadedId(files, TASK, signal),
        probe: (request, signal) => probe(files, TASK, request, signal),
        goVersion: (signal) => goVersion(files, TASK, signal),
        load: async (config, signal) => {
          await loadConfig(files, TASK, edit(config), signal)
          reloads++
        },
      }),
      onReport: () => {},
      clock,
      log: silentLog,
    })
    const stop = new AbortController()
    const ended = keeper.run(stop.signal)
    const end = (): Promise<void> => {
      stop.abort()
      return ended
    }
    return { keeper, signal: stop.signal, end }
  }
  let worker = startWorker()
  const exited = once(caddy, 'exit')
  const tasks = new RecordingTasks()
  t.teardown(async () => {
    caddy.kill('SIGKILL')
    tasks.close()
    await Promise.all([worker.end(), exited])
  })

  const load: RealProxy['load'] = async (set, more) => {
    const { keeper, signal } = worker
    keeper.accept({
      kind: 'sites',
      complete: true,
      more: false,
      set,
      removed: [],
      thumbprint: '',
      settings: DEFAULT_PROXY_SETTINGS,
      ...more,
    })
    await keeper.configured(TASK, signal)
    if (keeper.report?.Problem.startsWith('could not')) throw new Error(keeper.report.Problem)
  }
  await load([])
  return {
    tasks,
    pid: caddy.pid ?? 0,
    isOld: isOldCaddy(program),
    reloads: () => reloads,
    report: () => worker.keeper.report,
    restartWorker: async () => {
      await worker.end()
      worker = startWorker()
    },
    log: () => log.split('\n').slice(0, -1),
    load,
    serve: async (services, surroundings) => {
      const { store, sites, problems } = labelSites(services, surroundings)
      await load(sites, { settings: proxySettings(store.cluster()?.spec) })
      return problems
    },
  }
}

/** Sends one request over HTTP/1.1 on a new connection, with the path as it is written. Resolves with the header. */
export function open(url: string, { method = 'GET', headers, body, from }: Asked = {}): Promise<IncomingMessage> {
  const [, scheme, host = '', path] = /^(https?):\/\/([^/]+)(.*)$/.exec(url) ?? []
  const tls = { ca: WEB_ROOT.certPem, servername: host.replace(/\.?(:\d+)?$/, '') }
  const options = { host: '127.0.0.1', localAddress: from, agent: false, method, path: path || '/', ...tls }
  return new Promise((resolve, reject) => {
    const send = scheme === 'https' ? secureRequest : request
    send({ ...options, headers: { host, ...headers } }, resolve)
      .on('error', reject)
      .end(body)
  })
}

export async function ask(url: string, asked?: Asked): Promise<Answer> {
  const answer = await open(url, asked)
  return { status: answer.statusCode ?? 0, headers: answer.headers, body: (await buffer(answer)).toString('latin1') }
}
