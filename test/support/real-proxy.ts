// The real HAProxy without a lab, on its usual ports, started and configured by the worker's own code. Needs enterOwnNetwork.
// Needs: haproxy

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { type IncomingHttpHeaders, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import { request as secureRequest } from 'node:https'
import { buffer } from 'node:stream/consumers'
import type { Test } from 'tap'
import { findServer } from '../../lab/image-sources.ts'
import { DEFAULT_PROXY_SETTINGS, proxySettings } from '../../src/api/http/proxy-settings.ts'
import { PROXY_FOLDER, type Site, type SitesMessage } from '../../src/api/http/site.ts'
import type { ProxyReport } from '../../src/api/spec.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { HAPROXY } from '../../src/worker/haproxy/haproxy.ts'
import { PasswordSockets } from '../../src/worker/proxy/password-sockets.ts'
import { prepareProxy, proxyAccess } from '../../src/worker/proxy/proxy-access.ts'
import { ProxyKeeper } from '../../src/worker/proxy/proxy-keeper.ts'
import { type ProxyProgram, TABLE_FOLDER } from '../../src/worker/proxy/proxy-program.ts'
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
  /** the lines that the proxy has written so far */
  readonly log: () => readonly string[]
  /** Replaces all routes, and waits until the proxy has them. @returns the problems of the labels */
  readonly serve: (services: Services, surroundings?: Surroundings) => Promise<readonly string[]>
  readonly load: (sites: readonly Site[], more?: Partial<SitesMessage>) => Promise<void>
  /** how often HAProxy has reloaded */
  readonly reloads: () => number
  /** Ends the worker's part, as when swarmd stops. */
  readonly stopWorker: () => Promise<void>
  /** Forgets all that the worker's process knows. */
  readonly restartWorker: () => Promise<void>
  readonly pid: number
  /** the pids of HAProxy's workers, the newest last */
  readonly workers: () => readonly number[]
  /** the exit code of the container's first process */
  readonly exited: Promise<unknown>
  readonly report: () => ProxyReport | undefined
}

const TASK = 'proxy'
const FOLDERS = { own: '/run/proxy-task', sockets: PROXY_FOLDER, table: TABLE_FOLDER } as const
const PROGRAMS = '/run/proxy-programs'

function childrenOf(pid: number): readonly number[] {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ').map(Number)
}

/** Runs until the end of `t`. Only one can run at a time. */
export async function realProxy(t: Test, program: ProxyProgram = HAPROXY): Promise<RealProxy> {
  const clock = new SystemClock()
  // The image has a folder for the log there, and this machine's must stay as it is.
  if (!existsSync(PROGRAMS)) execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', '/var/lib'])
  for (const path of [...Object.values(FOLDERS), PROGRAMS, program.logFolder]) {
    rmSync(path, { recursive: true, force: true })
    mkdirSync(path, { recursive: true })
  }
  const name = program === HAPROXY ? 'haproxy' : 'caddy'
  symlinkSync(findServer(name), `${PROGRAMS}/${name}`)
  await prepareProxy(program, FOLDERS, { rootUid: 0, rootGid: 0 }, clock)
  const [command = '', ...args] = program.containerSpec({}).Command ?? []
  const proxy = spawn(command, args, {
    env: { HOME: '/run', PATH: `${PROGRAMS}:${process.env.PATH}` },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  const pid = proxy.pid!
  let log = ''
  for (const output of [proxy.stdout, proxy.stderr])
    output.on('data', (chunk: Buffer) => {
      log += chunk.toString()
      if (process.env.PROXY_LOG) process.stderr.write(chunk)
    })

  const startWorker = () => {
    const passwords = new PasswordSockets()
    const container = { folders: FOLDERS, sandbox: async () => `/proc/${pid}/ns/net`, clock, log: silentLog }
    const connect = (): Promise<ProxyProgram> => passwords.open(TASK, PROXY_FOLDER).then(() => program)
    const keeper = new ProxyKeeper({
      running: () => (proxy.exitCode === null ? [TASK] : []),
      access: () => proxyAccess(container, connect),
      onReport: () => {},
      clock,
      log: silentLog,
    })
    const stop = new AbortController()
    const ended = keeper.run(stop.signal)
    const end = (): Promise<void> => {
      stop.abort()
      passwords.close(TASK)
      return ended
    }
    return { keeper, signal: stop.signal, end }
  }
  let worker = startWorker()
  const closed = once(proxy, 'close')
  const tasks = new RecordingTasks()
  t.teardown(async () => {
    process.kill(-pid, 'SIGKILL')
    tasks.close()
    await Promise.all([worker.end(), closed])
  })

  const workers = (): readonly number[] => childrenOf(childrenOf(pid).at(-1)!)
  const loadedBy = new Set<number>()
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
    if (proxy.exitCode !== null) throw new Error(`the proxy has ended: ${log}`)
    if (program === HAPROXY) loadedBy.add(workers().at(-1)!)
    if (keeper.report?.Problem.startsWith('could not')) throw new Error(keeper.report.Problem)
  }
  await load([])
  return {
    tasks,
    pid,
    workers,
    exited: once(proxy, 'exit').then(([code]) => code),
    reloads: () => loadedBy.size - 1,
    stopWorker: () => worker.end(),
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
