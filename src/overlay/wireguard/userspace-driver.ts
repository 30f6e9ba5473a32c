// WireGuard for kernels that do not support it: a wireguard-go process for each device. The processes keep
// running while swarmd-net restarts, so that no packet is lost. Their sockets are in our state directory, not
// in /run/wireguard: nodes in several network namespaces may share /run and have devices of the same name.

import { spawn } from 'node:child_process'
import { mkdir, open, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { poll } from '../../lib/async/poll.ts'
import { CodedError } from '../../lib/errors.ts'
import { signalProcess } from '../../lib/process/signal-process.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { Command } from '../kernel/host-command.ts'
import type { TunnelDriver } from './driver.ts'
import type { DeviceChange, ObservedDevice } from './plan.ts'
import { askUapi, decodeDevice, encodeChanges } from './uapi.ts'

export interface UserspaceDriverOptions {
  /** Contains the devices' sockets, process ids and logs. */
  readonly directory: string
  /** Path of the host's network namespace; empty: this process's own. */
  readonly hostNamespace: string
  readonly command: Command
  readonly clock: Clock
  /**
   * Called when a device's process has ended, even if `remove` ended it. Not called for processes that an
   * earlier swarmd-net started.
   */
  readonly ended: (device: string) => void
}

const READY_WITHIN_MS = 5000
const READY_POLL_MS = 20
const ENDED_WITHIN_MS = 1000
/** wireguard-go always puts its socket into /var/run/wireguard, so our directory is mounted there. */
const START = 'mkdir -p /var/run/wireguard && mount --bind "$1" /var/run/wireguard && exec wireguard-go -f "$2"'

export class UserspaceDriver implements TunnelDriver {
  readonly #options: UserspaceDriverOptions

  constructor(options: UserspaceDriverOptions) {
    this.#options = options
  }

  async create(name: string, mtu: number): Promise<void> {
    await this.remove(name)
    const { directory, hostNamespace, clock, ended } = this.#options
    await mkdir(directory, { recursive: true, mode: 0o700 })
    const log = await open(join(directory, `${name}.log`), 'w', 0o600)
    try {
      const enter = hostNamespace === '' ? [] : ['nsenter', `--net=${hostNamespace}`]
      const [program = '', ...rest] = [...enter, 'unshare', '--mount', '--propagation', 'private']
      const child = spawn(program, [...rest, 'sh', '-c', START, 'sh', directory, name], {
        detached: true,
        stdio: ['ignore', log.fd, log.fd],
        env: { ...process.env, LOG_LEVEL: 'error' },
      })
      let running = true
      const end = () => {
        if (running) ended(name)
        running = false
      }
      child.on('exit', end)
      child.on('error', end)
      child.unref()
      if (child.pid !== undefined) await writeFile(this.#pidFile(name), `${child.pid}\n`)
      const deadline = clock.nowMs() + READY_WITHIN_MS
      while (running && clock.nowMs() < deadline) {
        if (await this.observe(name)) {
          const { status, stderr } = await this.#options.command(['ip', 'link', 'set', name, 'mtu', `${mtu}`])
          if (status === 0) return
          throw new CodedError('WIREGUARD_FAILED', `${name}: ${stderr.trim()}`, { retryable: true })
        }
        await sleep(clock, READY_POLL_MS)
      }
    } finally {
      await log.close()
    }
    const said = (await readFile(join(directory, `${name}.log`), 'utf8')).trim().split('\n').at(-1)
    throw new CodedError(
      'WIREGUARD_FAILED',
      `wireguard-go did not start for ${name}: ${said || 'it printed no reason'}`,
      {
        retryable: true,
      },
    )
  }

  async observe(name: string): Promise<ObservedDevice | undefined> {
    try {
      return decodeDevice(await this.#ask(name, 'get=1\n\n'))
    } catch {
      return undefined
    }
  }

  async configure(name: string, changes: readonly DeviceChange[]): Promise<void> {
    if (changes.length > 0) await this.#ask(name, encodeChanges(changes))
  }

  async remove(name: string): Promise<void> {
    const { command, clock, directory } = this.#options
    // wireguard-go ends when its device is deleted; if it hangs, it is killed below
    await command(['ip', 'link', 'delete', name])
    const pid = await this.#pid(name)
    const hasEnded = async (): Promise<boolean> => (await this.#pid(name)) === undefined
    if (pid !== undefined && !(await poll(clock, { everyMs: READY_POLL_MS, withinMs: ENDED_WITHIN_MS }, hasEnded)))
      signalProcess(pid, 'SIGKILL')
    await rm(this.#pidFile(name), { force: true })
    await rm(join(directory, `${name}.sock`), { force: true })
  }

  /**
   * Returns the process id of the device's wireguard-go; `undefined`: the process has ended. The command line
   * is checked, since another process may have the id now.
   */
  async #pid(name: string): Promise<number | undefined> {
    try {
      const pid = Number(await readFile(this.#pidFile(name), 'utf8'))
      const line = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).split('\0')
      return line.some((word) => word.endsWith('wireguard-go')) && line.includes(name) ? pid : undefined
    } catch {
      return undefined
    }
  }

  #ask(name: string, request: string): Promise<string> {
    return askUapi(join(this.#options.directory, `${name}.sock`), request, this.#options.clock)
  }

  #pidFile(name: string): string {
    return join(this.#options.directory, `${name}.pid`)
  }
}
