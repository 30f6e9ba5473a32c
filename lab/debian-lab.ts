/**
 * A lab of bare Debian 12 machines on one switch, with systemd and sshd and without our package, and a client that can log in to them.
 * They are containers on this kernel. All share the files of debian-root.sh, and each keeps its changes in an overlay.
 */

import { createHash } from 'node:crypto'
import { chmodSync, copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { DebianMachine } from './debian-machine.ts'
import { buildImages, type ImageSet } from './images.ts'
import { keepLogs, LOGS_VARIABLE, noteLab } from './kept-logs.ts'
import { swarmctlLauncher } from './lab-host.ts'
import * as layout from './layout.ts'
import * as network from './network.ts'
import { productNode } from './product-node.ts'
import { createRouter, publicAddress } from './router.ts'
import { must, type RunOptions, type RunResult, run } from './run.ts'

export interface DebianLabOptions {
  readonly name: string
  /** default: `.lab-NAME` in the project */
  readonly dir?: string
  /** default 3 */
  readonly count?: number
  /** Whether the engine and the other dependencies of our package are installed; default true. Otherwise apt has them. */
  readonly engine?: boolean
  /** Whether the machines have public addresses at two providers (router.ts); default: they share a LAN */
  readonly isRouted?: boolean
  /** images to load into every engine; default: none */
  readonly images?: ImageSet
}

interface Stored {
  readonly name: string
  readonly count: number
  readonly layers: string
  readonly isRouted: boolean
}

const FILE = 'machines.json'
const BUILD_MS = 900_000

export class DebianLab {
  readonly name: string
  readonly dir: string
  /** the lower folders of each machine's overlay */
  readonly layers: string
  readonly isRouted: boolean
  readonly machines: readonly DebianMachine[]
  /** the configuration of the client's `ssh` */
  readonly sshConfig: string
  readonly #home: string

  private constructor(dir: string, { name, count, layers, isRouted }: Stored) {
    this.isRouted = isRouted
    this.name = name
    this.dir = dir
    this.layers = layers
    this.machines = layout
      .planHosts(name, count, 0)
      .map((plan) => new DebianMachine({ name, dir }, plan, isRouted ? publicAddress(plan) : plan.address))
    this.#home = join(dir, 'client')
    this.sshConfig = join(this.#home, '.ssh/config')
  }

  /** Starts the lab, after removing an earlier one in the same folder. The first call builds the shared files, which takes a minute. */
  static async up(options: DebianLabOptions): Promise<DebianLab> {
    const { name, count = 3, engine = true, isRouted = false } = options
    layout.checkLabName(name)
    if (!Number.isInteger(count) || count < 1 || count > layout.HOSTS_MAX) {
      throw new Error(`a lab can have 1 to ${layout.HOSTS_MAX} machines, not ${count}`)
    }
    const dir = resolve(options.dir ?? layout.defaultLabDir(name))
    if (existsSync(join(dir, FILE))) await DebianLab.attach(dir).down()
    if ((await network.listNetns()).some((netns) => layout.isNetnsOf(name, netns))) {
      throw new Error(`another lab is called "${name}": stop it first, or give this one another name`)
    }
    const shared = await sharedFiles()
    const layers = [...(engine ? ['engine'] : []), 'bare'].map((layer) => join(shared, layer)).join(':')
    mkdirSync(dir, { recursive: true })
    writeFileSync(join(dir, FILE), JSON.stringify({ name, count, layers, isRouted } satisfies Stored))
    noteLab(dir)
    const lab = DebianLab.attach(dir)
    try {
      await lab.#start(join(shared, 'key'))
      if (options.images) await lab.loadImages(options.images)
      return lab
    } catch (error) {
      await lab.down()
      throw error
    }
  }

  /** The lab in `dir`. @throws if there is none */
  static attach(dir: string): DebianLab {
    if (!existsSync(join(dir, FILE)))
      throw new Error(`there is no lab of Debian machines in ${dir}: start one with "up"`)
    return new DebianLab(dir, JSON.parse(readFileSync(join(dir, FILE), 'utf8')) as Stored)
  }

  machine(name: string): DebianMachine {
    const found = this.machines.find((machine) => machine.name === name)
    if (!found) throw new Error(`there is no machine "${name}" in this lab: it has n1 to n${this.machines.length}`)
    return found
  }

  /** Runs a command on the client, which has this machine's files, its own home, and `ssh` and `swarmctl` in its PATH. */
  client(argv: readonly string[], options: RunOptions = {}): Promise<RunResult> {
    return run(this.clientArgv(argv), options)
  }

  /** The command line that runs `argv` on the client, for a caller that starts the process itself. */
  clientArgv(argv: readonly string[]): string[] {
    const home = this.#home
    const env = [`HOME=${home}`, `DOCKER_CONFIG=${home}/.docker`, `PATH=${home}/bin:${process.env.PATH}`]
    const unset = ['DOCKER_HOST', 'DOCKER_CONTEXT', 'SSH_AUTH_SOCK'].map((name) => `--unset=${name}`)
    return [...network.inNetns(layout.clientNetns(this.name)), 'env', ...unset, ...env, ...argv]
  }

  swarmctl(args: readonly string[], options: RunOptions = {}): Promise<RunResult> {
    return this.client(['swarmctl', ...args], options)
  }

  /** Loads a set of images into every engine. */
  async loadImages(set: ImageSet): Promise<void> {
    const input = readFileSync(await buildImages(undefined, set))
    await Promise.all(this.machines.map((machine) => must(machine.execArgv(['docker', 'load', '-q']), { input })))
  }

  async down(): Promise<void> {
    if (process.env[LOGS_VARIABLE]) await Promise.all(this.machines.map((machine) => machine.saveJournal()))
    keepLogs(this.dir)
    await Promise.all(this.machines.map((machine) => machine.powerOff()))
    await network.deleteNetns(layout.clientNetns(this.name))
    await network.deleteNetns(layout.switchNetns(this.name))
    for (const path of [...this.machines.map(({ dir }) => dir), this.#home, join(this.dir, FILE)]) {
      rmSync(path, { recursive: true, force: true, maxRetries: 5 })
    }
    await run(['rmdir', this.dir]) // only if it is empty
  }

  async #start(key: string): Promise<void> {
    const names = this.machines.map(({ address, name }) => `${address} ${name}\n`).join('')
    const hostKeys = await Promise.all(this.machines.map((each) => each.install(layout.CLOSED_HOSTS + names)))
    await this.#writeHome(key, hostKeys.join(''))
    await network.createSwitch(this.name)
    await network.connectClient(this.name)
    if (this.isRouted) await createRouter(this.name)
    await Promise.all(this.machines.map((machine) => machine.powerOn()))
  }

  async #writeHome(key: string, knownHosts: string): Promise<void> {
    const home = this.#home
    for (const folder of ['.ssh', 'bin']) mkdirSync(join(home, folder), { recursive: true })
    copyFileSync(key, join(home, '.ssh/key'))
    chmodSync(join(home, '.ssh/key'), 0o600)
    writeFileSync(join(home, '.ssh/known_hosts'), knownHosts)
    const hosts = this.machines.map(({ name, address }) => `Host ${name}\n  HostName ${address}\n`).join('')
    const all = `Host *\n  IdentityFile "${home}/.ssh/key"\n  UserKnownHostsFile "${home}/.ssh/known_hosts"\n`
    writeFileSync(this.sshConfig, hosts + all)
    // ssh takes its home from /etc/passwd, not from HOME
    const ssh = (await must(['sh', '-c', 'command -v ssh'])).trim()
    const programs = { ssh: `'${ssh}' -F '${this.sshConfig}'`, swarmctl: `'${productNode}' '${swarmctlLauncher}'` }
    for (const [name, line] of Object.entries(programs)) {
      writeFileSync(join(home, 'bin', name), `#!/bin/sh\nexec ${line} "$@"\n`, { mode: 0o755 })
    }
  }
}

/** Builds the files of debian-root.sh unless .build has them, and returns their folder. */
async function sharedFiles(): Promise<string> {
  const script = join(layout.projectRoot, 'lab/debian-root.sh')
  const version = createHash('sha256').update(readFileSync(script)).digest('hex').slice(0, 12)
  const folder = join(layout.projectRoot, `.build/debian-${version}`)
  if (!existsSync(folder)) await must([script, folder], { timeoutMs: BUILD_MS })
  return folder
}
