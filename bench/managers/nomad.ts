/**
 * Three Nomad servers on a lab's managers, with the disk and the links that swarmd has there. They know only each other, and look for
 * nothing else: no updates, no Consul, no Vault, and without a client no cloud. They end with their lab.
 */
import { spawn } from 'node:child_process'
import { closeSync, existsSync, mkdirSync, openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fromConda } from '../../lab/image-sources.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { inNetns } from '../../lab/network.ts'
import { must } from '../../lab/run.ts'
import { until } from '../support/bench-cluster.ts'
import { load } from './load.ts'
import type { LoadResult } from './load-generator.ts'

export const NOMAD = 'Nomad'
export const NO_NOMAD = 'Nomad is not installed, so it is left out; scripts/deps.sh --bench takes it from conda-forge'
/** What each task reserves. It is Nomad that needs a reservation. */
export const RESERVED = { milliCpus: 100, memoryMiB: 64 } as const

/** Nomad has no unix socket for its API. */
const API = { host: '127.0.0.1', port: 4646 } as const
const RPC_PORT = 4647
const POLL_MS = 100

export function findNomad(): string | undefined {
  const installed = (process.env.PATH ?? '').split(':').map((folder) => join(folder, 'nomad'))
  return fromConda('nomad') ?? installed.find(existsSync)
}

export class Nomad {
  readonly pids: readonly number[]
  /** at the start; nothing in a measure causes an election */
  readonly #leader: LabHost

  private constructor(pids: readonly number[], leader: LabHost) {
    this.pids = pids
    this.#leader = leader
  }

  static async start(program: string, hosts: readonly LabHost[]): Promise<Nomad> {
    const pids = hosts.flatMap((host) => startServer(program, host, hosts) ?? [])
    const findLeader = async (): Promise<LabHost | undefined> => {
      const address = await get<string>(hosts[0]!, '/v1/status/leader')
      return hosts.find((host) => address === `${host.address}:${RPC_PORT}`)
    }
    const leader = await until('Nomad has a leader', findLeader, POLL_MS)
    // Without a key it cannot sign the identities of tasks, and so places none.
    const hasKey = async () => (await get<{ keys: unknown[] }>(leader, '/.well-known/jwks.json')).keys.length > 0
    await until('Nomad has a key', hasKey, POLL_MS)
    return new Nomad(pids, leader)
  }

  /** Registers a service job of each name at the leader. */
  register(names: readonly string[], replicas: number, clients: number): Promise<LoadResult> {
    const requests = names.map((name) => ({ method: 'PUT', path: '/v1/jobs', body: { Job: job(name, replicas) } }))
    return load({ socketPath: API, clients, requests }, inNetns(this.#leader.plan.netns))
  }

  /** Adds nodes that count as ready, and have no process. */
  async addNodes(count: number): Promise<void> {
    const program = join(import.meta.dirname, 'nomad-nodes-program.js')
    const words = [this.#leader.address, RPC_PORT, count].map(String)
    await must([...inNetns(this.#leader.plan.netns), process.execPath, program, ...words])
    const nodes = await get<readonly { Status: string }[]>(this.#leader, '/v1/nodes')
    const ready = nodes.filter(({ Status }) => Status === 'ready').length
    if (ready !== count) throw new Error(`Nomad has ${ready} of ${count} nodes`)
  }

  /** For each task that has a node, the wall time at which the leader proposed that. */
  async placedAtMs(): Promise<readonly number[]> {
    const allocations = await get<readonly { CreateTime: number }[]>(this.#leader, '/v1/allocations')
    return allocations.map(({ CreateTime }) => CreateTime / 1e6)
  }
}

async function get<T>(host: LabHost, path: string): Promise<T> {
  const url = `http://${API.host}:${API.port}${path}`
  return JSON.parse(await must([...inNetns(host.plan.netns), 'curl', '-fsS', '--noproxy', '*', url])) as T
}

function job(name: string, replicas: number): unknown {
  const Resources = { CPU: RESERVED.milliCpus, MemoryMB: RESERVED.memoryMiB }
  const task = { Name: name, Driver: 'docker', Config: { image: 'busybox:latest' }, Resources }
  // With an update strategy, Nomad would also store and watch a deployment for each job.
  return {
    ID: name,
    Type: 'service',
    Update: { MaxParallel: 0 },
    TaskGroups: [{ Name: name, Count: replicas, Tasks: [task] }],
  }
}

/** @returns its pid */
function startServer(program: string, host: LabHost, all: readonly LabHost[]): number | undefined {
  const folder = join(host.paths.dir, 'nomad')
  mkdirSync(folder)
  const peers = JSON.stringify(all.map(({ address }) => address))
  const config = `
    name = "${host.name}"
    data_dir = "${folder}"
    bind_addr = "${host.address}"
    addresses { http = "${API.host}" }
    advertise { http = "${API.host}" }
    disable_update_check = true
    disable_anonymous_signature = true
    consul {
      # Nomad calls Consul even without discovery. This socket does not exist.
      address = "unix://${folder}/no-consul"
      auto_advertise = false
      server_auto_join = false
      client_auto_join = false
    }
    vault { enabled = false }
    client { enabled = false }
    server {
      enabled = true
      bootstrap_expect = ${all.length}
      heartbeat_grace = "1h"
      server_join {
        retry_join = ${peers}
        retry_interval = "1s"
      }
      default_scheduler_config { scheduler_algorithm = "spread" }
    }
  `
  writeFileSync(join(folder, 'server.hcl'), config)
  const log = openSync(join(folder, 'server.log'), 'a')
  const [command = '', ...args] = [...inNetns(host.plan.netns), program, 'agent', '-config=server.hcl']
  // Its own session, as swarmd has: the kernel may share processor time by session.
  const env = { PATH: process.env.PATH }
  const { pid } = spawn(command, args, { cwd: folder, detached: true, stdio: ['ignore', log, log], env })
  closeSync(log)
  return pid
}
