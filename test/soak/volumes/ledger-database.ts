// A Compose project with a real database, and a client that writes rows to it all the time and lists those that were committed.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type Docker from 'dockerode'
import { callApi } from '../../../lab/engine-api.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { ProblemJson, StatusJson } from '../../../src/api/observe/problems.ts'
import type { ServiceJson, TaskJson } from '../../../src/api/responses/docker-json.ts'
import type { Cluster } from '../../e2e/support/cluster.ts'
import { ComposeInstallation } from '../../e2e/support/compose-installation.ts'
import { mustDocker } from '../../e2e/support/registry.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import type { LedgerProgram } from './ledger-programs.ts'

const WAIT_MS = 180_000

/** `up` turns a project's folder into a volume. */
export type Storage = 'volume' | 'bind' | 'folder'

export interface LedgerSite {
  readonly t: { teardown(handler: () => void): void }
  readonly program: LedgerProgram
  readonly cluster: Cluster
  readonly nodes: readonly [manager: LabHost, worker: LabHost]
  /** a host outside the cluster */
  readonly client: LabHost
  /** a path at which each node has a folder of its own */
  readonly srv: string
}

export interface Server {
  readonly host: LabHost
  readonly id: string
}

interface Listed {
  readonly Id: string
}

export class LedgerDatabase {
  readonly site: LedgerSite
  readonly storage: Storage
  readonly stack: string
  /** the volume or path that the server mounts */
  readonly source: string
  /** the service's key in the file */
  key = 'db'
  readonly #port: number
  readonly #users: ReadonlyMap<LabHost, ComposeInstallation>
  #version = 0

  /** @param number differs for each database of a site */
  constructor(site: LedgerSite, storage: Storage, number: number) {
    const { t, nodes, srv } = site
    const stack = `${storage}${number}`
    this.site = site
    this.storage = storage
    this.stack = stack
    this.source = { volume: `${stack}_data`, bind: join(srv, stack), folder: `${stack}_dir-data` }[storage]
    this.#port = 5000 + number
    this.#users = new Map(nodes.map((host) => [host, new ComposeInstallation(t, stack, host, nodes[0])]))
  }

  get service(): string {
    return `${this.stack}_${this.key}`
  }

  /** The shell of a user in the project's folder, by default on the manager. */
  user(host = this.site.nodes[0]): ComposeInstallation {
    return this.#users.get(host)!
  }

  /** Writes the file with a new variable, so that the next deployment replaces the task. */
  edit(order = 'start-first'): void {
    const { image, command, environment, labels, directory, port, healthCheck } = this.site.program
    const db = {
      image,
      ...(command.length > 0 && { command }),
      environment: { ...environment, VERSION: String(++this.#version) },
      volumes: [`${{ volume: 'data', bind: this.source, folder: './data' }[this.storage]}:${directory}`],
      // With start-first, the old server would take rows until the new one is healthy.
      ...(this.storage === 'volume' && {
        healthcheck: { test: ['CMD', ...healthCheck], interval: '3s', retries: 20 },
      }),
      deploy: {
        // The lab has no registry, and Docker's CLI does not know `pull_policy`.
        labels: { ...labels, 'io.swarmctl.pull-policy': 'never' },
        update_config: { order, monitor: '1s' },
        rollback_config: { order, monitor: '1s' },
        restart_policy: { delay: '1s' },
      },
    }
    const file = (more: object): string =>
      JSON.stringify({ services: { [this.key]: { ...db, ...more } }, volumes: { data: {} } })
    // The published port would keep a second service from starting, and the name of the project's network does that to Compose.
    for (const user of this.#users.values())
      user.write({
        'compose.yaml': file({ ports: [`${this.#port}:${port}`] }),
        'no-port.yaml': file({}),
        'no-network.yaml': file({ network_mode: 'none' }),
      })
  }

  up(flags = ''): Promise<string> {
    return this.user().type(`swarmctl up -q --resolve-image never ${flags}`)
  }

  /** Keeps new tasks away from the other node meanwhile. */
  async onlyOn(host: LabHost, work: () => Promise<unknown>): Promise<void> {
    const other = this.site.nodes.find((one) => one !== host)!
    await this.user().type(`docker -H ${this.socket()} node update --availability pause ${other.name}`)
    await work()
    await this.user().type(`docker -H ${this.socket()} node update --availability active ${other.name}`)
  }

  socket(host = this.site.nodes[0]): string {
    return `unix://${host.paths.swarmdSocket}`
  }

  async create(host: LabHost): Promise<void> {
    const { nodes, client, program } = this.site
    this.edit()
    mkdirSync(join(this.user().folder, 'data'))
    if (this.storage === 'bind') for (const node of nodes) await this.user(node).type(`mkdir ${this.source}`)
    await this.onlyOn(host, () => this.up())
    const variables = [`HOST=${nodes[0].address}`, `PORT=${this.#port}`]
    const writer = `touch /ledger; until ${program.client.prepare}; do usleep 500000; done
      while :; do n=$((n + 1)); ${program.client.write} && echo $n >>/ledger; usleep 500000; done`
    await mustDocker(client, [
      'run',
      '-d',
      '--name',
      this.stack,
      '--network=host',
      ...variables.map((one) => `--env=${one}`),
      program.image,
      'sh',
      '-c',
      writer,
    ])
    await this.waitFor('the first row', () => mustDocker(client, ['exec', this.stack, 'cat', '/ledger']))
  }

  async remove(): Promise<void> {
    await mustDocker(this.site.client, ['rm', '-fv', this.stack])
    await this.user().type('swarmctl down')
  }

  /** Waits until the service's only task runs, and no other container of the project does. */
  server(): Promise<Server> {
    const { cluster, nodes } = this.site
    return this.waitFor('one server', async () => {
      const { ID, UpdateStatus } = await cluster.api<ServiceJson>(nodes[0], 'GET', `/services/${this.service}`)
      if (['updating', 'rollback_started'].includes(UpdateStatus?.State ?? '')) return false
      const [task, ...more] = (await cluster.api<readonly TaskJson[]>(nodes[0], 'GET', '/tasks')).filter(
        ({ ServiceID, DesiredState = '' }) => ServiceID === ID && ['ready', 'running'].includes(DesiredState),
      )
      const [server, ...others] = await this.containers()
      const { State, ContainerStatus } = task?.Status ?? {}
      return (
        more.length + others.length === 0 &&
        State === 'running' &&
        ContainerStatus?.ContainerID === server?.id &&
        server
      )
    })
  }

  /** The project's running containers on both nodes. */
  async containers(): Promise<readonly Server[]> {
    const filters = JSON.stringify({ name: [`^/${this.stack}[_-]`] })
    const lists = this.site.nodes.map(async (host) => {
      const { body } = await callApi(host.paths.engineSocket, {
        path: `/containers/json?filters=${encodeURIComponent(filters)}`,
      })
      return (JSON.parse(body) as readonly Listed[]).map(({ Id }) => ({ host, id: Id }))
    })
    return (await Promise.all(lists)).flat()
  }

  /** Whether `old` has ended only after the present server's start. So short an overlap loses rows only now and then. */
  async hasOverlapped(old: Server): Promise<boolean> {
    const timeOf = async ({ host, id }: Server, event: 'StartedAt' | 'FinishedAt'): Promise<number> => {
      const { status, body } = await callApi(host.paths.engineSocket, { path: `/containers/${id}/json` })
      return status === 404 ? 0 : Date.parse((JSON.parse(body) as Docker.ContainerInspectInfo).State[event])
    }
    const present = await this.server()
    return present.id !== old.id && (await timeOf(old, 'FinishedAt')) > (await timeOf(present, 'StartedAt'))
  }

  /** Compares the ledger with the table, after a further commit. An empty database has lost every row. */
  async audit(): Promise<{ readonly committed: number; readonly lost: readonly string[] }> {
    await this.server()
    const { prepare, write, list } = this.site.program.client
    const script = `cat /ledger; echo table; n=0; ${prepare} && ${write} && ${list}`
    const text = await this.waitFor('an answer', () =>
      mustDocker(this.site.client, ['exec', this.stack, 'sh', '-c', script]),
    )
    const [ledger = [], table] = text.split('table').map((part) => part.trim().split('\n'))
    const rows = new Set(table)
    return { committed: ledger.length, lost: ledger.filter((row) => !rows.has(row)) }
  }

  /** A problem of `status` that names `culprit` and says how to go on. */
  async problemWith(culprit: string): Promise<ProblemJson | undefined> {
    const { cluster, nodes } = this.site
    const { Problems } = await cluster.api<StatusJson>(nodes[0], 'GET', '/swarmd/status')
    return Problems.find(({ Stack, Summary, Cause, Advice, Command }) => {
      const text = [Stack, Summary, Cause, Advice, Command].join(' ')
      return text.includes(this.stack) && text.includes(culprit) && Advice !== ''
    })
  }

  waitFor<T>(what: string, fact: () => Promise<T | undefined | false | ''>): Promise<T> {
    return waitFor(`${this.service}: ${what}`, fact, WAIT_MS)
  }
}
