// One project under one of the two programs: runs its commands, and reads what they have done from the engine and the volumes' folders.

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { callApi } from '../../lab/engine-api.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import type { RunResult } from '../../lab/run.ts'
import type { ServiceJson, TaskJson } from '../../src/api/responses/docker-json.ts'
import { isTerminal } from '../../src/api/spec.ts'
import { anonymousVolume, firstVolumeName } from '../../src/api/volumes/project-names.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { type Command, wordsOf } from './commands.ts'
import type { Facts, ServiceFacts } from './facts.ts'
import { ANONYMOUS_PATH, FILES, NAMED_VOLUMES, PROGRAM, type Project, servicesOf, textOf } from './project.ts'

export interface Place {
  readonly host: LabHost
  /** the words of `docker compose` or `swarmctl compose` */
  readonly program: readonly string[]
  readonly folder: string
  /** A command that takes longer hangs. */
  readonly patienceMs: number
}

interface Container {
  readonly Id: string
  readonly State: string
  readonly Labels: Readonly<Record<string, string>>
  readonly Mounts: readonly { readonly Name?: string; readonly Destination: string }[]
}

/** What a side knows of a service. */
interface Found extends Omit<ServiceFacts, 'starts'> {
  readonly anonymousVolume: string | undefined
}

const STAMP = 'since-'

export abstract class Side {
  protected readonly name: string
  protected readonly host: LabHost
  readonly #place: Place
  readonly #project: Project
  /** The start times of the servers' containers at the last look. */
  #startedAt: ReadonlySet<string> = new Set()
  /** The engine's names, by the keys of `Facts.volumes`. */
  #volumeNames: ReadonlyMap<string, string | undefined> = new Map()
  #stamps = 0

  constructor(place: Place, project: Project, name: string) {
    this.name = name
    this.host = place.host
    this.#place = place
    this.#project = project
    for (const folder of [name, 'elsewhere', 'twin']) mkdirSync(this.#path(folder), { recursive: true })
    for (const file of FILES) writeFileSync(this.#path(name, file), textOf(project, file))
    writeFileSync(this.#path(name, '.env'), `VERSION=1\nTWIN=${this.#path('twin')}\n`)
    writeFileSync(this.#path('twin', 'program'), PROGRAM)
    writeFileSync(this.#path('twin', 'starts'), '')
  }

  /** @throws if something is still under way */
  protected abstract find(services: readonly string[]): Promise<ReadonlyMap<string, Found>>

  run(command: Command): Promise<RunResult> {
    const { program, patienceMs } = this.#place
    const folder = this.#path(command.files.length > 0 ? this.name : 'elsewhere')
    const env = { ...this.host.clientEnv('engine'), ...(command.version && { VERSION: command.version }) }
    const argv = ['env', '-C', folder, ...program, ...wordsOf(command, this.name)]
    return this.host.exec(argv, { env, timeoutMs: patienceMs })
  }

  /** Waits until the project is at rest. The starts are those since the last look. */
  async look(): Promise<Facts> {
    const found = await waitFor('the project comes to rest', () => this.#atRest(), this.#place.patienceMs)
    const starts = this.#starts()
    writeFileSync(this.#path('twin', 'starts'), '')
    this.#volumeNames = new Map([
      ...NAMED_VOLUMES.map((key) => [key, `${this.name}_${key}`] as const),
      ...[...found].map(([service, one]) => [service, one.anonymousVolume] as const),
    ])
    const valuesOf = (name: string): readonly string[] =>
      starts.flatMap(([who, value = '']) => (who === name ? value : []))
    return {
      services: Object.fromEntries(
        [...found].map(([name, { anonymousVolume: _, ...one }]) => [name, { ...one, starts: valuesOf(name) }]),
      ),
      runs: starts.filter(([who]) => who?.startsWith('run-')).map((line) => line.join('=')),
      volumes: this.#volumes(),
    }
  }

  /** Gives each new volume a file that no program writes, so that a volume that was replaced differs from one that was kept. */
  stamp(): Facts['volumes'] {
    this.#stamps++
    for (const key of this.#volumeNames.keys()) {
      const files = this.#filesOf(key)
      if (files.length > 0 && !files.some(isStamp)) this.fill(key, [...files, `${STAMP}${this.#stamps}`])
    }
    return this.#volumes()
  }

  /** Makes these the files of a volume. */
  fill(volume: string, files: readonly string[]): void {
    for (const file of this.#filesOf(volume)) rmSync(join(this.#folderOf(volume), file))
    for (const file of files) writeFileSync(join(this.#folderOf(volume), file), '')
  }

  /** Creates a named volume as Compose would. */
  async createVolume(key: string): Promise<void> {
    const Labels = { 'com.docker.compose.project': this.name, 'com.docker.compose.volume': key }
    const request = { method: 'POST', path: '/volumes/create', body: { Name: `${this.name}_${key}`, Labels } }
    const { status, body } = await callApi(this.host.paths.engineSocket, request)
    if (status !== 201) throw new Error(`the volume ${key} was not created: ${status} ${body}`)
  }

  protected containers(label: string): Promise<readonly Container[]> {
    return get(this.host.paths.engineSocket, `/containers/json?all=1&${labelled(`${label}=${this.name}`)}`)
  }

  async #atRest(): Promise<ReadonlyMap<string, Found>> {
    const services = servicesOf(this.#project)
    const found = await this.find(services.map(({ name }) => name))
    const startedAt = new Set<string>()
    for (const { name, role } of services) {
      const { running, container } = found.get(name)!
      if (running === 0) continue
      if (role !== 'server') throw new Error(`${name} still runs`)
      const path = `/containers/${container}/json`
      const { State } = await get<{ State: { StartedAt: string } }>(this.host.paths.engineSocket, path)
      const isReady = this.#startedAt.has(State.StartedAt) || this.#starts().some(([who]) => who === name)
      if (!isReady) throw new Error(`${name} is still starting`)
      startedAt.add(State.StartedAt)
    }
    this.#startedAt = startedAt
    return found
  }

  #starts(): readonly (readonly string[])[] {
    const lines = readFileSync(this.#path('twin', 'starts'), 'utf8').split('\n')
    return lines.filter(Boolean).map((line) => line.split(' '))
  }

  #volumes(): Facts['volumes'] {
    return Object.fromEntries([...this.#volumeNames.keys()].map((key) => [key, this.#filesOf(key)]))
  }

  #filesOf(volume: string): readonly string[] {
    const isThere = this.#volumeNames.get(volume) !== undefined && existsSync(this.#folderOf(volume))
    return isThere ? readdirSync(this.#folderOf(volume)).toSorted() : []
  }

  #folderOf(volume: string): string {
    return join(this.host.paths.engineData, 'volumes', this.#volumeNames.get(volume)!, '_data')
  }

  #path(...parts: readonly string[]): string {
    return join(this.#place.folder, this.name, ...parts)
  }
}

export class ComposeSide extends Side {
  /** A removed container leaves its anonymous volume behind, which still counts as the service's until it has another. */
  readonly #anonymous = new Map<string, string>()

  protected async find(services: readonly string[]): Promise<ReadonlyMap<string, Found>> {
    const all = await this.containers('com.docker.compose.project')
    if (all.some(({ Labels }) => Labels['com.docker.compose.oneoff'] === 'True'))
      throw new Error('the container of a run is still there')
    return new Map(
      services.map((name) => {
        const own = all.filter(({ Labels }) => Labels['com.docker.compose.service'] === name)
        const volume = own[0]?.Mounts.find(({ Destination }) => Destination === ANONYMOUS_PATH)?.Name
        if (volume) this.#anonymous.set(name, volume)
        return [name, { ...runningOf(own), exists: own.length > 0, anonymousVolume: this.#anonymous.get(name) }]
      }),
    )
  }
}

export class SwarmctlSide extends Side {
  protected async find(services: readonly string[]): Promise<ReadonlyMap<string, Found>> {
    const { swarmdSocket } = this.host.paths
    const filter = labelled(`com.docker.stack.namespace=${this.name}`)
    const deployed = await get<readonly ServiceJson[]>(swarmdSocket, `/services?${filter}`)
    const tasks = await get<readonly TaskJson[]>(swarmdSocket, `/tasks?${filter}`)
    const all = await this.containers('com.docker.stack.namespace')
    for (const service of deployed) requireRest(service, tasks)
    const isKept = ({ Labels }: Container): boolean =>
      tasks.some(({ ID, DesiredState }) => ID === Labels['com.docker.swarm.task.id'] && DesiredState === 'running')
    if (all.some((one) => one.State === 'running' && !isKept(one))) throw new Error('a container is still stopping')
    return new Map(
      services.map((name) => {
        const scoped = `${this.name}_${name}`
        const service = deployed.find(({ Spec }) => Spec.Name === scoped)
        const own = all.filter(({ Labels }) => Labels['com.docker.swarm.service.name'] === scoped)
        const volume = `${this.name}_${firstVolumeName(anonymousVolume(name, ANONYMOUS_PATH))}`
        const facts = { exists: service !== undefined, isStopped: service?.StoppedAt !== undefined }
        return [name, { ...runningOf(own), ...facts, anonymousVolume: volume }]
      }),
    )
  }
}

const isStamp = (file: string): boolean => file.startsWith(STAMP)

function requireRest({ ID, Spec, StoppedAt, UpdateStatus }: ServiceJson, tasks: readonly TaskJson[]): void {
  const own = tasks.filter(({ ServiceID }) => ServiceID === ID)
  const busy = own.find(
    ({ Status, DesiredState }) =>
      !isTerminal(Status.State) && (Status.State !== 'running' || DesiredState !== 'running'),
  )
  if (busy) throw new Error(`a task of ${Spec.Name} is ${busy.Status.State}: ${busy.Status.Err ?? busy.Status.Message}`)
  if (StoppedAt) return
  if (own.length === 0) throw new Error(`${Spec.Name} has no task`)
  if (UpdateStatus?.State === 'updating') throw new Error(`${Spec.Name} is being updated`)
}

function runningOf(containers: readonly Container[]): Pick<Found, 'running' | 'container'> {
  const running = containers.filter(({ State }) => State === 'running')
  return { running: running.length, container: (running[0] ?? containers[0])?.Id }
}

const labelled = (label: string): string => `filters=${encodeURIComponent(JSON.stringify({ label: [label] }))}`

async function get<T>(socket: string, path: string): Promise<T> {
  const { status, body } = await callApi(socket, { path })
  if (status !== 200) throw new Error(`GET ${path}: ${status} ${body}`)
  return JSON.parse(body) as T
}
