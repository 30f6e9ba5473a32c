/** One machine of debian-lab.ts: its disk, its power, and commands on it. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { removeCgroups } from './cgroups.ts'
import { tail } from './host-process.ts'
import { type HostPlan, projectRoot } from './layout.ts'
import { deleteNetns, disconnectHost, netnsPath } from './network.ts'
import { identify, isAlive, type ProcessId, processesInNetns, signal, waitGone } from './processes.ts'
import { must, type RunOptions, type RunResult, run } from './run.ts'

const BOOT_MS = 180_000
const POLL_MS = 200

export class DebianMachine {
  readonly plan: HostPlan
  readonly name: string
  readonly address: string
  readonly dir: string
  /** the files that differ from those of a new machine */
  readonly disk: string
  readonly #lab: { readonly name: string; readonly dir: string }

  constructor(lab: { readonly name: string; readonly dir: string }, plan: HostPlan, address: string) {
    this.#lab = lab
    this.plan = plan
    this.name = plan.name
    this.address = address
    this.dir = join(lab.dir, plan.name)
    this.disk = join(this.dir, 'disk')
  }

  /** Gives the machine its own name, id and host key. @returns its line for `known_hosts` */
  async install(hostsFile: string): Promise<string> {
    for (const folder of ['disk/etc/ssh', 'overlay', 'root', 'docker']) {
      mkdirSync(join(this.dir, folder), { recursive: true })
    }
    writeFileSync(join(this.disk, 'etc/hostname'), `${this.name}\n`)
    writeFileSync(join(this.disk, 'etc/hosts'), hostsFile)
    writeFileSync(join(this.disk, 'etc/machine-id'), `${randomBytes(16).toString('hex')}\n`)
    const key = join(this.disk, 'etc/ssh/ssh_host_ed25519_key')
    await must(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', key])
    return `${this.name},${this.address} ${readFileSync(`${key}.pub`, 'utf8')}`
  }

  /** Resolves when systemd has started all units. */
  async powerOn(): Promise<void> {
    const logFile = join(this.dir, 'console.log')
    if (!isAlive(this.#power())) {
      const log = openSync(logFile, 'a')
      const args = [join(projectRoot, 'build/lab/debian-power.js'), this.#lab.dir, this.name]
      const child = spawn(process.execPath, args, { detached: true, stdio: ['ignore', log, log], cwd: '/' })
      closeSync(log)
      child.unref()
      writeFileSync(join(this.dir, 'power.json'), JSON.stringify(identify(child.pid ?? 0) ?? {}))
    }
    for (let waitedMs = 0; waitedMs < BOOT_MS && isAlive(this.#power()); waitedMs += POLL_MS) {
      const state = this.#systemd() && (await this.exec(['systemctl', 'is-system-running', '--wait']))
      if (state && ['running', 'degraded'].includes(state.stdout.trim())) return
      await delay(POLL_MS)
    }
    throw new Error(`${this.name} did not boot\n${tail(logFile)}`)
  }

  /** Simulates a power loss: first the network goes silent, then all processes die at once. The disk stays. */
  async powerOff(): Promise<void> {
    await disconnectHost(this.#lab.name, this.plan)
    const all = [this.#power(), ...this.#processes()].filter((id) => id !== undefined)
    for (const id of all) signal(id, 'SIGKILL')
    if (!(await waitGone(all, 60_000))) throw new Error(`could not end the processes of ${this.name}`)
    await this.unplug()
  }

  /** Writes the end of systemd's journal to `journal.log` beside the machine's disk, if the machine runs. */
  async saveJournal(): Promise<void> {
    if (!this.#systemd()) return
    const argv = ['journalctl', '--no-pager', '--output=short-iso-precise', '--lines=20000']
    writeFileSync(join(this.dir, 'journal.log'), (await this.exec(argv)).stdout)
  }

  /** Removes what one boot has left in the kernel. */
  async unplug(): Promise<void> {
    await disconnectHost(this.#lab.name, this.plan)
    await deleteNetns(this.plan.netns)
    await removeCgroups(`/${this.plan.netns}`)
  }

  /** Runs a command as root, without ssh. */
  exec(argv: readonly string[], options: RunOptions = {}): Promise<RunResult> {
    return run(this.execArgv(argv), options)
  }

  /** The command line that runs `argv` on this machine. Like systemd, it can neither restart the real kernel nor set its clock. */
  execArgv(argv: readonly string[]): string[] {
    const systemd = this.#systemd()
    if (!systemd) throw new Error(`${this.name} is switched off`)
    const limited = ['setpriv', '--bounding-set=-sys_boot,-sys_module,-sys_rawio,-sys_time,-syslog']
    const env = ['env', '-i', 'PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', 'HOME=/root', 'LANG=C.UTF-8']
    const enter = [
      'nsenter',
      `--target=${systemd.pid}`,
      '--mount',
      '--uts',
      '--ipc',
      '--net',
      '--pid',
      '--root',
      '--wd',
    ]
    return [...enter, '--', ...env, ...limited, ...argv]
  }

  #power(): ProcessId | undefined {
    const file = join(this.dir, 'power.json')
    return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as ProcessId) : undefined
  }

  #processes(): readonly ProcessId[] {
    const netns = statSync(netnsPath(this.plan.netns), { throwIfNoEntry: false })
    return netns ? processesInNetns(netns.ino) : []
  }

  #systemd(): ProcessId | undefined {
    return this.#processes().find(({ pid }) => {
      try {
        const status = readFileSync(`/proc/${pid}/status`, 'utf8')
        return status.startsWith('Name:\tsystemd\n') && /^NSpid:.*\t1$/m.test(status)
      } catch {
        return false // it has ended
      }
    })
  }
}
