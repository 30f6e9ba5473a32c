/**
 * A cluster that is measured: one of `swarmd`, or one of the engines' own Swarm mode to compare it with. Both run on
 * equal hosts and are formed with the same API requests, sent to different sockets.
 */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { callApi } from '../../lab/engine-api.ts'
import type { Lab } from '../../lab/lab.ts'
import { type LabHost, swarmctlProgram, type Target } from '../../lab/lab-host.ts'
import { readState } from '../../lab/state.ts'
import { cpuMs, pidsOf, residentMiB } from './usage.ts'

const CONTROL_PORT = 2377
export const SETTLE_MS = 240_000
/**
 * The pause between two polls: 20 ms, or 2 % of the elapsed time if that is longer. Frequent polls would slow the
 * cluster down.
 */
const POLL = { leastMs: 20, part: 0.02 } as const
const OUR_PROGRAMS = /swarmd(-net)?\.mjs/
const MANAGERS = `/nodes?filters=${encodeURIComponent(JSON.stringify({ role: ['manager'] }))}`
const RAFT_LEADER_LINE = /"term":(\d+)[^\n]*"msg":"the Raft leader has changed"/g

interface NodeObject {
  readonly Spec: { readonly Role: string }
  readonly Status: { readonly State: string }
  readonly Description: { readonly Hostname: string }
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability: string }
}

export class BenchCluster {
  readonly lab: Lab
  readonly to: Target
  /** the cluster's name in the table of results */
  readonly title: string

  private constructor(lab: Lab, to: Target, title: string) {
    this.lab = lab
    this.to = to
    this.title = title
  }

  static async form(
    lab: Lab,
    to: Target,
    title = to === 'engine' ? 'Docker Swarm' : 'swarmctl',
  ): Promise<BenchCluster> {
    const cluster = new BenchCluster(lab, to, title)
    const [first, ...others] = lab.hosts
    if (!first) throw new Error('the lab has no hosts')
    const own = (host: LabHost) => ({ ListenAddr: `0.0.0.0:${CONTROL_PORT}`, AdvertiseAddr: host.address })
    await cluster.api(first, 'POST', '/swarm/init', own(first))
    const { JoinTokens: tokens } = await cluster.api<{ JoinTokens: { Manager: string; Worker: string } }>(
      first,
      'GET',
      '/swarm',
    )
    for (const host of others) {
      await cluster.api(host, 'POST', '/swarm/join', {
        ...own(host),
        RemoteAddrs: [`${first.address}:${CONTROL_PORT}`],
        JoinToken: host.role === 'manager' ? tokens.Manager : tokens.Worker,
      })
    }
    await cluster.whole()
    return cluster
  }

  socket(host: LabHost): string {
    return this.to === 'engine' ? host.paths.engineSocket : host.paths.swarmdSocket
  }

  /** The words that run the swarmctl of this cluster's own build. */
  swarmctlArgv(): readonly string[] {
    const swarmd = readState(this.lab.dir)?.hosts[0]?.swarmd?.program
    return [process.execPath, swarmd ? join(dirname(swarmd), 'swarmctl.mjs') : swarmctlProgram]
  }

  /** Sends an API request and parses the answer. @throws for a status of 400 or more, with the error text */
  async api<T = unknown>(host: LabHost, method: string, path: string, body?: unknown): Promise<T> {
    const answer = await callApi(this.socket(host), { method, path, body })
    if (answer.status >= 400) {
      throw new Error(`${method} ${path} on ${host.name}: ${answer.status} ${answer.body.trim()}`)
    }
    return (answer.body.startsWith('{') || answer.body.startsWith('[') ? JSON.parse(answer.body) : undefined) as T
  }

  /** The current leader, as any manager reports it. */
  async leader(): Promise<LabHost> {
    return until('the cluster has a leader', async () => {
      for (const host of this.lab.managers) {
        const leader = await this.#leaderSeenBy(host)
        if (leader) return leader
      }
      return undefined
    })
  }

  /** The leader that all managers report. One that has just returned may still name its predecessor. */
  async agreedLeader(): Promise<LabHost> {
    return until('all managers name the same leader', async () => {
      const [first, ...others] = await Promise.all(this.lab.managers.map((host) => this.#leaderSeenBy(host)))
      return others.every((other) => other?.name === first?.name) && first
    })
  }

  async #leaderSeenBy(host: LabHost): Promise<LabHost | undefined> {
    const nodes = await this.api<NodeObject[]>(host, 'GET', MANAGERS).catch(() => [])
    const leader = nodes.find((node) => node.ManagerStatus?.Leader)
    return leader && this.lab.host(leader.Description.Hostname)
  }

  /** Waits until all nodes are ready, all managers are reachable, and one of them leads. */
  async whole(): Promise<void> {
    await until('all nodes are ready', async () => {
      const nodes = await this.api<NodeObject[]>(await this.leader(), 'GET', '/nodes')
      const managers = nodes.filter((node) => node.ManagerStatus?.Reachability === 'reachable')
      const ready = nodes.filter((node) => node.Status.State === 'ready')
      return ready.length === this.lab.hosts.length && managers.length === this.lab.managers.length
    })
  }

  async setHeartbeatPeriod(periodMs: number): Promise<void> {
    const leader = await this.leader()
    await until('the heartbeat period is set', async () => {
      const { Version, Spec } = await this.api<{ Version: { Index: number }; Spec: object }>(leader, 'GET', '/swarm')
      const spec = { ...Spec, Dispatcher: { HeartbeatPeriod: periodMs * 1e6 } }
      await this.api(leader, 'POST', `/swarm/update?version=${Version.Index}`, spec)
      return true
    })
  }

  /** Where and how a worker joins. */
  async invitation(): Promise<{ readonly manager: string; readonly token: string }> {
    const leader = await this.leader()
    const { JoinTokens } = await this.api<{ JoinTokens: { Worker: string } }>(leader, 'GET', '/swarm')
    return { manager: `${leader.address}:${CONTROL_PORT}`, token: JoinTokens.Worker }
  }

  async killDaemon(host: LabHost): Promise<void> {
    await (this.to === 'engine' ? host.killEngine() : host.killSwarmd())
  }

  async startDaemon(host: LabHost): Promise<void> {
    await (this.to === 'engine' ? host.startEngine() : host.startSwarmd())
  }

  /** Processor time of the daemons on all hosts since their start. */
  cpuMs(): number {
    return cpuMs(this.lab.hosts.map((host) => this.pid(host)))
  }

  /** The cluster's processes on this host. With Swarm mode, that is the whole engine. */
  pids(host: LabHost): readonly number[] {
    const init = host.process('init')?.pid
    return this.to === 'engine' || init === undefined ? [this.pid(host)] : pidsOf(init, OUR_PROGRAMS)
  }

  residentMiB(host: LabHost): number {
    return residentMiB(this.pids(host))
  }

  /** The highest term in the managers' logs; 0 for Swarm mode, whose logs are not read. */
  raftTerm(): number {
    if (this.to === 'engine') return 0
    const terms = this.lab.managers.flatMap((host) =>
      [...readFileSync(host.paths.swarmdLog, 'utf8').matchAll(RAFT_LEADER_LINE)].map((match) => Number(match[1])),
    )
    return terms.reduce((most, term) => Math.max(most, term), 0)
  }

  /** The process that serves the API on this host. */
  pid(host: LabHost): number {
    const pid = host.process(this.to)?.pid
    if (pid === undefined) throw new Error(`${this.to} does not run on ${host.name}`)
    return pid
  }
}

/** Repeats `fact` until it returns a truthy value, and returns this value. An error counts as false. */
export async function until<T>(
  what: string,
  fact: () => Promise<T | undefined | false>,
  leastMs: number = POLL.leastMs,
  limitMs: number = SETTLE_MS,
): Promise<T> {
  const startedMs = performance.now()
  let last: unknown = 'it was not'
  for (;;) {
    try {
      const value = await fact()
      if (value) return value
    } catch (error) {
      last = error instanceof Error ? error.message : error
    }
    const passedMs = performance.now() - startedMs
    if (passedMs > limitMs) throw new Error(`not reached within ${limitMs / 1000} s: ${what} (${last})`)
    await pause(Math.max(leastMs, passedMs * POLL.part))
  }
}

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))
