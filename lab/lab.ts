/**
 * A lab: several hosts on this machine, each with its own network namespace, Docker Engine and `swarmd`. All its state is on disk and in
 * the kernel, so any process can attach to a lab that another one has started.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, rmSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { removeCgroups, thawCgroups } from './cgroups.ts'
import { loadImages } from './engine-api.ts'
import { CONTAINERD_STORE, labEngine, unpackedEngines } from './engine-releases.ts'
import { buildImages, type ImageSet } from './images.ts'
import { keepLogs, noteLab } from './kept-logs.ts'
import { LabHost, swarmdProgram, type UnexpectedExit } from './lab-host.ts'
import * as layout from './layout.ts'
import * as network from './network.ts'
import { preflight } from './preflight.ts'
import { isAlive, type ProcessId, processesInNetns, signal, waitGone } from './processes.ts'
import { type RunOptions, type RunResult, run } from './run.ts'
import * as state from './state.ts'

export interface LabOptions {
  /** name of the lab's namespaces and cgroups; default `lab`. Labs with different names can run at the same time. */
  readonly name?: string
  /** folder for the lab's disks, sockets and logs; default `.lab` or `.lab-NAME` in the project */
  readonly dir?: string
  readonly managers?: number
  readonly workers?: number
  /** engines keep containers running while they restart; not possible with their own Swarm mode; default false */
  readonly liveRestore?: boolean
  /** additional flags for all engines */
  readonly engineArgs?: readonly string[]
  /** a host's engine, by host name: a Debian release (`trixie`, `sid`) or a folder with a slash; default: `LAB_ENGINE`, or the machine's */
  readonly engines?: Readonly<Record<string, string>>
  /** The daemon.json of a host's engine, by host name: `{ n2: { 'userns-remap': 'default' } }`. */
  readonly engineConfigs?: Readonly<Record<string, Readonly<Record<string, unknown>>>>
  /** images to load into every engine; default `base` */
  readonly images?: ImageSet | false
  /** options for starting `swarmd` on all hosts, or false; default `{}` if it is built, otherwise false */
  readonly swarmd?: state.SwarmdOptions | false
  /** called for each step */
  readonly log?: (line: string) => void
  /** called when an engine or `swarmd` ends although the lab did not stop it; default: `log` */
  readonly onUnexpectedExit?: (exit: UnexpectedExit) => void
}

interface LabParts {
  readonly record: state.LabRecord
  readonly dir: string
  readonly log: (line: string) => void
  readonly onUnexpectedExit: (exit: UnexpectedExit) => void
}

export class Lab {
  readonly name: string
  readonly dir: string
  readonly hosts: readonly LabHost[]
  readonly #log: (line: string) => void

  private constructor(parts: LabParts) {
    const { record, dir } = parts
    this.name = record.name
    this.dir = dir
    this.#log = parts.log
    this.hosts = layout
      .planHosts(record.name, record.managers, record.workers)
      .map((plan) => new LabHost({ labName: record.name, labDir: dir, plan, onUnexpectedExit: parts.onUnexpectedExit }))
  }

  /**
   * Starts a lab, after removing the remains of an earlier one with the same name and folder.
   * @throws with everything that this machine lacks, before anything is created. After a later failure, everything is removed again; the
   *   message contains the logs.
   */
  static async up(options: LabOptions = {}): Promise<Lab> {
    const name = options.name ?? layout.DEFAULT_LAB_NAME
    layout.checkLabName(name)
    const dir = resolve(options.dir ?? layout.defaultLabDir(name))
    const log = options.log ?? (() => {})
    const managers = options.managers ?? 3
    const workers = options.workers ?? 2
    if (managers + workers < 1 || managers + workers > layout.HOSTS_MAX) {
      throw new Error(`a lab can have 1 to ${layout.HOSTS_MAX} hosts, not ${managers + workers}`)
    }
    const plans = layout.planHosts(name, managers, workers)
    const unknown = Object.keys({ ...options.engines, ...options.engineConfigs }).find(
      (host) => !plans.some((plan) => plan.name === host),
    )
    if (unknown !== undefined)
      throw new Error(`cannot set the engine of host "${unknown}": the lab has only ${plans.length} hosts`)
    await preflight({ labDir: dir })
    refuseOther(name, dir)
    const { engines, engineConfigs } = enginesOf(plans, options)
    const engineRoots = await unpackedEngines(engines, log)
    await Lab.down({ name, dir })

    mkdirSync(join(dir, 'docker-config'), { recursive: true })
    const record: state.LabRecord = {
      format: 1,
      name,
      subnet: `${layout.subnetOf(name)}.0/${layout.SUBNET_PREFIX_LENGTH}`,
      managers,
      workers,
      liveRestore: options.liveRestore ?? false,
      engineArgs: options.engineArgs ?? [],
      client: { netns: layout.clientNetns(name), address: layout.clientAddress(name) },
      hosts: plans.map((plan) => ({
        name: plan.name,
        role: plan.role,
        address: plan.address,
        netns: plan.netns,
        engineSocket: layout.hostPaths(dir, plan.name).engineSocket,
        ...(engineRoots.has(plan.name) && { engineRoot: engineRoots.get(plan.name) ?? '' }),
        ...(engineConfigs[plan.name] && { engineConfig: engineConfigs[plan.name] ?? {} }),
        swarmdSocket: layout.hostPaths(dir, plan.name).swarmdSocket,
        pids: { init: null, engine: null, swarmd: null },
        startTicks: { init: null, engine: null, swarmd: null },
        swarmd: null,
      })),
    }
    state.writeState(dir, record)
    state.registerDir(name, dir)
    noteLab(dir)
    const lab = new Lab({ record, dir, log, onUnexpectedExit: exitReporter(options) })
    try {
      await lab.#start(options)
      return lab
    } catch (error) {
      await Lab.down({ name, dir })
      throw error
    }
  }

  /** The lab in `dir`. @throws if there is none */
  static attach(options: Pick<LabOptions, 'dir' | 'log' | 'onUnexpectedExit'> = {}): Lab {
    const dir = resolve(options.dir ?? layout.defaultLabDir(layout.DEFAULT_LAB_NAME))
    const record = state.readState(dir)
    if (!record) throw new Error(`there is no lab in ${dir}: start one with "make lab-up"`)
    return new Lab({ record, dir, log: options.log ?? (() => {}), onUnexpectedExit: exitReporter(options) })
  }

  /**
   * Removes a lab: processes, namespaces, cgroups, mounts and its folder. It needs only the name, the folder and the kernel's state, so
   * it also works after an interrupted `up`, a crash or a reboot. Succeeds if there is no lab.
   */
  static async down(options: Pick<LabOptions, 'name' | 'dir'> = {}): Promise<void> {
    const name = options.name ?? layout.DEFAULT_LAB_NAME
    layout.checkLabName(name)
    const dir = resolve(options.dir ?? layout.defaultLabDir(name))
    refuseOther(name, dir)
    const record = state.readState(dir)
    if (record && record.name !== name) throw new Error(`${dir} contains the lab "${record.name}", not "${name}"`)
    keepLogs(dir)
    const namespaces = (await network.listNetns()).filter((netns) => layout.isNetnsOf(name, netns))
    // The first process of each host is killed first, because all processes of its pid namespace, including containers,
    // end with it.
    const inits = (record?.hosts ?? [])
      .map((host) => state.recordedProcess(dir, host.name, 'init'))
      .filter((id) => id !== undefined)
    // Engines and `swarmd` are removed from the record before they end, so that their end is not reported as
    // unexpected.
    for (const { name: host } of record?.hosts ?? []) {
      for (const process of ['engine', 'swarmd'] as const) state.recordProcess(dir, host, process, undefined)
    }
    for (const init of inits) signal(init, 'SIGKILL')
    for (let round = 0; ; round++) {
      const alive = namespaces.flatMap((netns) => processesInNetns(inodeOf(netns)))
      const all: ProcessId[] = [...inits, ...alive]
      for (const id of alive) signal(id, 'SIGKILL')
      thawCgroups(`/${name}`)
      if (await waitGone(all, 10_000)) break
      if (round === 2) throw new Error(`could not kill the processes ${all.map((id) => id.pid).join(', ')}`)
    }
    await Promise.all(namespaces.map(network.deleteNetns))
    const cgroups = await removeCgroups(`/${name}`)
    if (cgroups.length > 0) throw new Error(`could not remove the cgroups ${cgroups.join(', ')}`)
    await removeDir(dir)
    state.unregister(name)
  }

  host(name: string): LabHost {
    const found = this.hosts.find((host) => host.name === name)
    if (!found)
      throw new Error(`there is no host "${name}" in this lab: ${this.hosts.map((host) => host.name).join(' ')}`)
    return found
  }

  get managers(): readonly LabHost[] {
    return this.hosts.filter((host) => host.role === 'manager')
  }

  get workers(): readonly LabHost[] {
    return this.hosts.filter((host) => host.role === 'worker')
  }

  get clientAddress(): string {
    return layout.clientAddress(this.name)
  }

  /** Runs a command on the client: a machine on the same switch that is not part of the cluster and has this machine's files. */
  client(argv: readonly string[], options: RunOptions = {}): Promise<RunResult> {
    return run(this.clientArgv(argv), options)
  }

  /** The command line that runs `argv` on the client, for a caller that starts the process itself. */
  clientArgv(argv: readonly string[]): string[] {
    return [...network.inNetns(layout.clientNetns(this.name)), ...argv]
  }

  /**
   * Cuts the traffic between `from` and `to` (with `oneWay`, only from `from` to `to`), or without `to`, the whole
   * cable of `from`. A cut drops packets silently: no connection is reset or refused.
   */
  async cut(from: string, to?: string, options: { oneWay?: boolean } = {}): Promise<void> {
    await this.#setLink(from, to, options.oneWay ?? false, false)
  }

  /** Ends a cut; without arguments, all cuts. */
  async heal(from?: string, to?: string, options: { oneWay?: boolean } = {}): Promise<void> {
    if (from === undefined) {
      await network.healAll(
        this.name,
        this.hosts.map((host) => host.plan),
      )
    } else await this.#setLink(from, to, options.oneWay ?? false, true)
  }

  /** The current cuts: `n1` for a cable, `n1>n2` for the traffic from n1 to n2. */
  cuts(): Promise<string[]> {
    return network.listCuts(
      this.name,
      this.hosts.map((host) => host.plan),
    )
  }

  /** Loads a set of images into every engine. */
  async loadImages(set: ImageSet = 'base'): Promise<void> {
    const archive = await buildImages(this.#log, set)
    await Promise.all(this.hosts.map((host) => loadImages(host.paths.engineSocket, archive)))
  }

  down(): Promise<void> {
    return Lab.down({ name: this.name, dir: this.dir })
  }

  async #setLink(from: string, to: string | undefined, oneWay: boolean, open: boolean): Promise<void> {
    const a = this.host(from).plan
    if (to === undefined) return network.setCable(this.name, a, open)
    const b = this.host(to).plan
    await network.setPath(this.name, a, b, open)
    if (!oneWay) await network.setPath(this.name, b, a, open)
  }

  async #start(options: LabOptions): Promise<void> {
    // the images are built while the hosts start
    const archive = options.images === false ? undefined : buildImages(this.#log, options.images)
    archive?.catch(() => {}) // an error is thrown where `archive` is awaited below
    await network.createSwitch(this.name)
    await network.connectClient(this.name)
    this.#log(`starting ${this.hosts.length} hosts and their engines`)
    await Promise.all(this.hosts.map((host) => host.powerOn()))
    if (archive) {
      const file = await archive
      this.#log('loading images')
      await Promise.all(this.hosts.map((host) => host.startEngineWith(file)))
    } else await Promise.all(this.hosts.map((host) => host.startEngine()))
    const swarmd = options.swarmd ?? (existsSync(swarmdProgram) ? {} : false)
    if (swarmd) {
      this.#log('starting swarmd on each')
      await Promise.all(this.hosts.map((host) => host.startSwarmd(swarmd)))
    }
  }
}

function enginesOf(
  plans: readonly layout.HostPlan[],
  options: LabOptions,
): Required<Pick<LabOptions, 'engines' | 'engineConfigs'>> {
  const engines = { ...options.engines }
  const engineConfigs = { ...options.engineConfigs }
  const engine = labEngine()
  for (const { name } of plans) {
    if (engine === undefined || name in engines) continue
    engines[name] = engine
    engineConfigs[name] ??= CONTAINERD_STORE
  }
  return { engines, engineConfigs }
}

const inodeOf = (netns: string): number => statSync(network.netnsPath(netns)).ino

function refuseOther(name: string, dir: string): void {
  const other = state.registeredDir(name)
  if (!other || other === dir) return
  const record = state.readState(other)
  if (record?.name === name && record.hosts.some((host) => isAlive(state.recordedProcess(other, host.name, 'init')))) {
    throw new Error(`a lab called "${name}" runs in ${other}: stop it first, or give this one another name`)
  }
}

function exitReporter(options: Pick<LabOptions, 'log' | 'onUnexpectedExit'>): (exit: UnexpectedExit) => void {
  const log = options.log ?? ((line: string) => process.stderr.write(`${line}\n`))
  return (
    options.onUnexpectedExit ??
    ((exit) => log(`${exit.process} on ${exit.host} ended unexpectedly: ${exit.how}\n${exit.logTail}`))
  )
}

/** Removes the lab's files from its folder, and the folder if it is empty then. */
async function removeDir(dir: string): Promise<void> {
  if (!existsSync(dir)) return
  const below = readFileSync('/proc/self/mountinfo', 'utf8')
    .split('\n')
    .map((line) => line.split(' ')[4] ?? '')
    .filter((point) => point.startsWith(`${dir}/`))
  for (const point of below.toReversed()) await run(['umount', '-l', point])
  for (const entry of readdirSync(dir)) {
    if (/^n\d{1,2}$|^hosts\.json(\.\d+)?$|^docker-config$|^trial-\d+$/.test(entry)) {
      rmSync(join(dir, entry), { recursive: true, force: true, maxRetries: 5 })
    }
  }
  if (readdirSync(dir).length === 0) rmdirSync(dir)
}
