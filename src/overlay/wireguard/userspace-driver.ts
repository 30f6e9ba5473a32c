// WireGuard for kernels that do not support it: a wireguard-go process for each device. The processes keep
// running while swarmd-net restarts, so that no packet is lost. Their sockets are in our state directory, not
// in /run/wireguard: nodes in several network namespaces may share /run and have devices of the same name.

import { spawn } from 'node:child_process'
import { mkdir, open, readFile, rm, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { poll } from '../../lib/async/poll.ts'
import { CodedError } from '../../lib/errors.ts'
import { signalProcess } from '../../lib/process/signal-process.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { Command } from '../kernel/commands.ts'
import type { TunnelDriver } from './driver.ts'
import type { DeviceChange, ObservedDevice, ObservedPeer } from './plan.ts'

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

const ANSWER_WITHIN_MS = 3000
/** The size limit for an answer. It is far more than needed: a device with 8,190 peers answers with about 2.4 MB. */
const ANSWER_BYTES_MAX = 16 * 1024 * 1024
const NO_KEY = '0'.repeat(64)

export function encodeChanges(changes: readonly DeviceChange[]): string {
  return ['set=1', ...changes.flatMap(linesOf), '', ''].join('\n')
}

function linesOf(change: DeviceChange): readonly string[] {
  switch (change.kind) {
    case 'identity':
      return [`private_key=${hexOf(change.privateKey)}`, `listen_port=${change.port}`]
    case 'remove-peer':
      return [`public_key=${hexOf(change.publicKey)}`, 'remove=true']
    case 'put-peer':
      return [
        `public_key=${hexOf(change.publicKey)}`,
        `endpoint=${change.peer.endpoint}`,
        `persistent_keepalive_interval=${change.peer.keepaliveSeconds}`,
        'replace_allowed_ips=true',
        ...change.peer.allowedIp.split(',').map((address) => `allowed_ip=${address}`),
      ]
  }
}

export function decodeDevice(text: string): ObservedDevice {
  let privateKey = ''
  let port = 0
  const peers = new Map<string, ObservedPeer>()
  let current = ''
  const change = (part: Partial<ObservedPeer>) => {
    const peer = peers.get(current)
    if (peer) peers.set(current, { ...peer, ...part })
  }
  for (const line of text.split('\n')) {
    const at = line.indexOf('=')
    const value = line.slice(at + 1)
    switch (line.slice(0, at)) {
      case 'private_key':
        privateKey = value === NO_KEY ? '' : base64Of(value)
        break
      case 'listen_port':
        port = Number(value)
        break
      case 'public_key':
        current = base64Of(value)
        peers.set(current, { endpoint: '', allowedIp: '', keepaliveSeconds: 0, handshakeAt: 0 })
        break
      case 'endpoint':
        change({ endpoint: value })
        break
      case 'allowed_ip':
        change({ allowedIp: [peers.get(current)?.allowedIp, value].filter(Boolean).join(',') })
        break
      case 'persistent_keepalive_interval':
        change({ keepaliveSeconds: Number(value) })
        break
      case 'last_handshake_time_sec':
        change({ handshakeAt: Number(value) })
        break
    }
  }
  return { privateKey, port, peers }
}

/**
 * Speaks WireGuard's configuration protocol for userspace implementations: `key=value` lines over a unix socket (wireguard.com/xplatform).
 * This protocol has keys in hexadecimal; all other code uses base64. Sends a request and returns the answer.
 * @throws {CodedError} WIREGUARD_SILENT: no answer; WIREGUARD_REFUSED with the system's error number in `details.errno`
 */
async function askUapi(socketPath: string, request: string, clock: Clock): Promise<string> {
  const answer = await new Promise<string>((resolve, reject) => {
    const socket = connect(socketPath)
    const chunks: Buffer[] = []
    let sizeBytes = 0
    const fail = (message: string, cause?: unknown) => {
      timer.cancel()
      socket.destroy()
      reject(new CodedError('WIREGUARD_SILENT', `${socketPath}: ${message}`, { retryable: true, cause }))
    }
    const timer = clock.setTimer(ANSWER_WITHIN_MS, () => fail('no answer in time'))
    socket.on('error', (error) => fail(error.message, error))
    socket.on('close', () => fail('closed without an answer'))
    socket.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      sizeBytes += chunk.length
      if (sizeBytes > ANSWER_BYTES_MAX) fail('too long an answer')
      else if (chunk.subarray(-2).equals(END) || (chunk.length < 2 && Buffer.concat(chunks).subarray(-2).equals(END))) {
        timer.cancel()
        socket.removeAllListeners('close')
        socket.destroy()
        resolve(Buffer.concat(chunks).toString('utf8'))
      }
    })
    socket.write(request)
  })
  const errno = Number(/^errno=(-?\d+)$/m.exec(answer)?.[1] ?? 0)
  if (errno !== 0)
    throw new CodedError('WIREGUARD_REFUSED', `WireGuard refused its configuration (error ${errno})`, {
      details: { errno },
    })
  return answer
}

const END = Buffer.from('\n\n')
const hexOf = (base64: string) => Buffer.from(base64, 'base64').toString('hex')
const base64Of = (hex: string) => Buffer.from(hex, 'hex').toString('base64')
