/**
 * One host of a lab: its power, its engine, its `swarmd`, and commands on it. All state is in hosts.json, none in this
 * class.
 */
import { spawn } from 'node:child_process'
import { closeSync, existsSync, mkdirSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { delegateControllers, hostCgroup, removeCgroups, thawCgroups, withDaemonShare } from './cgroups.ts'
import { loadImages } from './engine-api.ts'
import { inHost, startInHost, tail } from './host-process.ts'
import { keepImageStore, restoreImageStore } from './image-store.ts'
import { saveNetLog } from './kept-logs.ts'
import { CLOSED_HOSTS, type HostPaths, type HostPlan, hostPaths, projectRoot } from './layout.ts'
import { connectHost, deleteNetns, disconnectHost, inNetns } from './network.ts'
import { childrenOf, isAlive, type ProcessId, resume, signal, waitGone } from './processes.ts'
import { productNode } from './product-node.ts'
import { type RunOptions, type RunResult, run } from './run.ts'
import {
  type ProcessName,
  readState,
  recordedProcess,
  recordProcess,
  recordSwarmdOptions,
  type SwarmdOptions,
} from './state.ts'

/** `swarmd` or an engine that ended although the lab did not stop it. */
export interface UnexpectedExit {
  readonly host: string
  readonly process: 'engine' | 'swarmd'
  readonly how: string
  readonly logTail: string
}

export interface LabHostOptions {
  readonly labName: string
  readonly labDir: string
  readonly plan: HostPlan
  readonly onUnexpectedExit: (exit: UnexpectedExit) => void
}

/** Where a docker command is sent: to the host's own engine, or to its `swarmd`. */
export type Target = 'engine' | 'swarmd'

// If a program ends, the wait for it ends at once, so these time limits matter only for programs that hang. They are
// long, because the machine may be busy.
const ENGINE_READY_MS = 120_000
const SWARMD_READY_MS = 120_000
const STOP_MS = 90_000

export const swarmdProgram = join(projectRoot, 'dist/swarmd.mjs')
export const swarmctlProgram = join(projectRoot, 'dist/swarmctl.mjs')
/** Runs `swarmctlProgram` with a cache of its compiled code, as the installed command does. */
export const swarmctlLauncher = join(projectRoot, 'dist/swarmctl-launcher.cjs')

export class LabHost {
  readonly plan: HostPlan
  readonly paths: HostPaths
  readonly #labName: string
  readonly #labDir: string
  readonly #onUnexpectedExit: (exit: UnexpectedExit) => void

  constructor(options: LabHostOptions) {
    this.plan = options.plan
    this.paths = hostPaths(options.labDir, options.plan.name)
    this.#labName = options.labName
    this.#labDir = options.labDir
    this.#onUnexpectedExit = options.onUnexpectedExit
  }

  get name(): string {
    return this.plan.name
  }

  get address(): string {
    return this.plan.address
  }

  get role(): 'manager' | 'worker' {
    return this.plan.role
  }

  /** Returns the host's process of this name, with its pid on the machine; undefined if it does not run. */
  process(name: ProcessName): ProcessId | undefined {
    const id = recordedProcess(this.#labDir, this.name, name)
    return isAlive(id) ? id : undefined
  }

  // Power

  /** Switches the host on: network cable, namespaces and file systems, but neither engine nor `swarmd`. */
  async powerOn(): Promise<void> {
    if (this.process('init')) return
    mkdirSync(this.paths.dir, { recursive: true })
    const missing = delegateControllers(this.#labName, this.name)
    if (missing.includes('memory') || missing.includes('pids')) {
      throw new Error(
        `${this.name} does not get the cgroup controllers ${missing.join(', ')}: ` +
          "run this where / of the cgroups is the machine's own (in a container: --cgroupns=host)",
      )
    }
    await connectHost(this.#labName, this.plan)
    const record = readState(this.#labDir)
    const names = record?.hosts.map((host) => `${host.address} ${host.name}\n`).join('') ?? ''
    writeFileSync(join(this.paths.dir, 'hosts'), CLOSED_HOSTS + names)
    recordProcess(this.#labDir, this.name, 'init', await this.#startInit())
  }

  async #startInit(): Promise<ProcessId> {
    const log = openSync(this.paths.initLog, 'a')
    const script = join(projectRoot, 'lab/host-init.sh')
    const flags = ['--mount', '--uts', '--ipc', '--pid', '--fork', '--kill-child', '--mount-proc']
    const own = readState(this.#labDir)?.hosts.find((host) => host.name === this.name)
    const init = ['bash', script, this.paths.dir, this.name, own?.engineRoot ?? '']
    const unshare = ['unshare', ...flags, '--propagation', 'private', ...init]
    const [program = '', ...args] = [...inNetns(this.plan.netns), ...unshare]
    const child = spawn(program, args, { detached: true, stdio: ['ignore', 'pipe', log], env: hostEnv(), cwd: '/' })
    closeSync(log)
    await new Promise<void>((resolve, reject) => {
      child.once('error', reject)
      child.once('exit', (code) =>
        reject(new Error(`${this.name} did not boot: exit code ${code}\n${tail(this.paths.initLog)}`)),
      )
      child.stdout?.once('data', () => resolve())
    })
    child.stdout?.destroy()
    child.unref()
    const [id] = childrenOf(child.pid ?? 0)
    if (!isAlive(id)) throw new Error(`${this.name} stopped right after its boot\n${tail(this.paths.initLog)}`)
    return id
  }

  /** Simulates a power loss: first the network goes silent, then all processes die at once. The disk stays. */
  async powerOff(): Promise<void> {
    await disconnectHost(this.#labName, this.plan)
    saveNetLog(this.#labDir, this.name)
    const all = (['init', 'engine', 'swarmd'] as const)
      .map((name) => this.process(name))
      .filter((id) => id !== undefined)
    const init = this.process('init')
    for (const name of ['init', 'engine', 'swarmd'] as const) recordProcess(this.#labDir, this.name, name, undefined)
    signal(init, 'SIGKILL')
    thawCgroups(hostCgroup(this.#labName, this.name))
    if (!(await waitGone(all, 20_000)))
      throw new Error(`${this.name}: processes are left after the end of their pid namespace`)
    await deleteNetns(this.plan.netns)
    const left = await removeCgroups(hostCgroup(this.#labName, this.name))
    if (left.length > 0) throw new Error(`${this.name}: cgroups remain: ${left.join(', ')}`)
  }

  /** Simulates the return of power: starts the host, its engine, and `swarmd` if it has run before (unless `swarmd: false`). */
  async boot(options: { swarmd?: boolean } = {}): Promise<void> {
    await this.powerOn()
    // A running host has its data plane. A second one could start late, and so outlive a `swarm leave`.
    if (!this.process('engine')) await this.startNet()
    await this.startEngine()
    if (options.swarmd ?? this.#lastSwarmd() !== undefined) await this.startSwarmd()
  }

  // The engine

  async startEngine(): Promise<void> {
    if (this.process('engine')) return
    const record = readState(this.#labDir)
    const { paths } = this
    mkdirSync(paths.dir, { recursive: true })
    // its own file, because /etc/docker/daemon.json belongs to the machine's engine
    const own = record?.hosts.find((host) => host.name === this.name)
    writeFileSync(paths.engineConfig, `${JSON.stringify(own?.engineConfig ?? {})}\n`)
    rmSync(paths.engineSocket, { force: true })
    await this.#start('engine', paths.engineSocket, paths.engineLog, ENGINE_READY_MS, {}, [
      'dockerd',
      `--config-file=${paths.engineConfig}`,
      `--data-root=${paths.engineData}`,
      '--exec-root=/run/docker',
      '--pidfile=/run/docker.pid',
      `--host=unix://${paths.engineSocket}`,
      `--cgroup-parent=${hostCgroup(this.#labName, this.name)}`,
      '--exec-opt=native.cgroupdriver=cgroupfs',
      // Naming a driver turns containerd's image store off.
      ...(this.#hasUsualEngine() ? ['--storage-driver=overlay2'] : []),
      ...(record?.liveRestore ? ['--live-restore'] : []),
      ...(record?.engineArgs ?? []),
    ])
  }

  /** The first start of the engine, which then has the images of this archive. */
  async startEngineWith(archive: string): Promise<void> {
    const { engineData, engineSocket } = this.paths
    const isRestored = this.#hasUsualEngine() && (await restoreImageStore(archive, engineData))
    await this.startEngine()
    if (isRestored) return
    await loadImages(engineSocket, archive)
    if (this.#hasUsualEngine()) await keepImageStore(archive, engineData)
  }

  /** A host with its own daemon.json chooses its image store there, and another engine keeps the default that its users get. */
  #hasUsualEngine(): boolean {
    const own = readState(this.#labDir)?.hosts.find((host) => host.name === this.name)
    return !own?.engineConfig && !own?.engineRoot
  }

  async killEngine(): Promise<void> {
    await this.#end('engine', 'SIGKILL')
  }

  async stopEngine(): Promise<void> {
    await this.#end('engine', 'SIGTERM')
  }

  async restartEngine(): Promise<void> {
    await this.stopEngine()
    await this.startEngine()
  }

  // swarmd

  /**
   * Starts the data plane before the engine, as systemd's socket units do at a boot. Without its network driver, the
   * engine would wait 15 s for each end point that the power loss has left in its records. Does nothing if `swarmd` has
   * never had a data plane on this host.
   */
  async startNet(): Promise<void> {
    const program = join(dirname(this.#lastSwarmd()?.program ?? swarmdProgram), 'swarmd-net.mjs')
    const state = join(this.paths.swarmdData, 'net')
    if (!existsSync(program) || !existsSync(join(state, 'desired.jsonl'))) return
    const run = '/run/swarmd/net'
    const start = `mkdir -p ${run} && exec "$0" "$@" >>${run}/swarmd-net.log 2>&1`
    const argv = [productNode, program, 'start', `--state-dir=${state}`, `--run-dir=${run}`]
    const [file = '', ...args] = [
      ...inHost(this.#init()),
      ...withDaemonShare(this.#labName, this.name),
      'sh',
      '-c',
      start,
      ...argv,
    ]
    spawn(file, args, { detached: true, stdio: 'ignore', env: hostEnv(), cwd: '/' }).unref()
    const answers = `until test -S ${run}/control.sock; do sleep 0.02; done`
    await this.exec(['timeout', '20', 'sh', '-c', answers])
  }

  /** Starts `swarmd`, by default with the options of its last start on this host. */
  async startSwarmd(options: SwarmdOptions = this.#lastSwarmd() ?? {}): Promise<void> {
    if (this.process('swarmd')) return
    recordSwarmdOptions(this.#labDir, this.name, options)
    const { paths } = this
    mkdirSync(paths.swarmdData, { recursive: true })
    rmSync(paths.swarmdSocket, { force: true })
    const argv = [...withDaemonShare(this.#labName, this.name), ...this.swarmdArgv(options)]
    await this.#start('swarmd', paths.swarmdSocket, paths.swarmdLog, SWARMD_READY_MS, options.env ?? {}, argv)
  }

  /** The command line of `swarmd`, for a caller that runs it itself and expects it to end. */
  swarmdArgv(options: SwarmdOptions = this.#lastSwarmd() ?? {}): readonly string[] {
    const { paths } = this
    return [
      productNode,
      options.program ?? swarmdProgram,
      `--engine=unix://${paths.engineSocket}`,
      `--host=unix://${paths.swarmdSocket}`,
      `--data-root=${paths.swarmdData}`,
      '--exec-root=/run/swarmd',
      '--pidfile=/run/swarmd.pid',
      `--swarm-default-advertise-addr=${this.address}`,
      ...(options.args ?? []),
    ]
  }

  async killSwarmd(): Promise<void> {
    await this.#end('swarmd', 'SIGKILL')
  }

  /** Sends SIGTERM to `swarmd` and waits until it has ended. */
  async stopSwarmd(): Promise<void> {
    await this.#end('swarmd', 'SIGTERM')
  }

  async restartSwarmd(options?: SwarmdOptions): Promise<void> {
    await this.stopSwarmd()
    await this.startSwarmd(options)
  }

  #lastSwarmd(): SwarmdOptions | undefined {
    return readState(this.#labDir)?.hosts.find((host) => host.name === this.name)?.swarmd ?? undefined
  }

  /** Suspends a process (SIGSTOP): it keeps its connections and answers nothing. */
  pause(name: Target): void {
    if (!signal(this.process(name), 'SIGSTOP')) throw new Error(`${name} does not run on ${this.name}`)
  }

  resume(name: Target): void {
    if (!resume(this.process(name))) throw new Error(`${name} does not run on ${this.name}`)
  }

  // Commands

  /** Runs a command in all namespaces of the host. */
  async exec(argv: readonly string[], options: RunOptions = {}): Promise<RunResult> {
    return run([...inHost(this.#init()), ...argv], { env: hostEnv(), ...options })
  }

  /** The command line that runs `argv` on this host, for a caller that starts the process itself. */
  execArgv(argv: readonly string[]): string[] {
    return [...inHost(this.#init()), ...argv]
  }

  /** Runs the machine's docker client with this host's engine or `swarmd`. */
  docker(args: readonly string[], options: RunOptions & { to?: Target } = {}): Promise<RunResult> {
    const { to = 'engine', ...rest } = options
    return run(['docker', ...args], { ...rest, env: { ...this.clientEnv(to), ...rest.env } })
  }

  /** Runs `swarmctl` with this host's `swarmd`. */
  swarmctl(args: readonly string[], options: RunOptions = {}): Promise<RunResult> {
    const argv = [productNode, this.#lastSwarmd()?.client ?? swarmctlLauncher, ...args]
    return run(argv, { ...options, env: { ...this.clientEnv('swarmd'), ...options.env } })
  }

  /** An environment in which docker and swarmctl use this host and ignore the user's docker settings. */
  clientEnv(to: Target): NodeJS.ProcessEnv {
    const socket = to === 'engine' ? this.paths.engineSocket : this.paths.swarmdSocket
    return {
      ...hostEnv(),
      DOCKER_HOST: `unix://${socket}`,
      DOCKER_CONFIG: join(this.#labDir, 'docker-config'),
      ...(process.env.TERM && { TERM: process.env.TERM }),
    }
  }

  #init(): number {
    const init = this.process('init')
    if (!init) throw new Error(`${this.name} is switched off`)
    return init.pid
  }

  async #start(
    name: Target,
    socketPath: string,
    logFile: string,
    readyMs: number,
    env: Readonly<Record<string, string>>,
    argv: readonly string[],
  ): Promise<void> {
    const id = await startInHost({
      title: `${name} on ${this.name}`,
      initPid: this.#init(),
      argv,
      env: { ...hostEnv(), ...env },
      logFile,
      socketPath,
      readyMs,
      onExit: (how) => {
        // a process that is stopped on purpose is removed from the record first
        const recorded = recordedProcess(this.#labDir, this.name, name)
        if (recorded?.pid !== id.pid || recorded.startTicks !== id.startTicks) return
        this.#onUnexpectedExit({ host: this.name, process: name, how, logTail: tail(logFile) })
      },
    })
    recordProcess(this.#labDir, this.name, name, id)
  }

  async #end(name: Target, by: NodeJS.Signals): Promise<void> {
    const id = this.process(name)
    recordProcess(this.#labDir, this.name, name, undefined)
    if (!id) return
    signal(id, by)
    resume(id)
    if (await waitGone([id], STOP_MS, { reaped: true })) return
    recordProcess(this.#labDir, this.name, name, id)
    throw new Error(`${name} on ${this.name} still runs ${STOP_MS} ms after ${by}`)
  }
}

/** The environment of programs on a host, without variables of the machine's session (NOTIFY_SOCKET, DOCKER_HOST, proxies). */
function hostEnv(): NodeJS.ProcessEnv {
  const { PATH = '/usr/sbin:/usr/bin:/sbin:/bin', GOGC } = process.env
  return { PATH, HOME: '/root', LANG: 'C.UTF-8', ...(GOGC && { GOGC }) }
}
