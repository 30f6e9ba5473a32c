/**
 * A machine with a kernel of its own on the switch of a lab. It shows what the lab's hosts cannot: systemd, cgroup v2, AppArmor or
 * SELinux, and a power cut that loses the page cache. It is emulated, so it needs no KVM and is slow. Its processes end with the lab.
 */
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { tail } from './host-process.ts'
import type { Lab } from './lab.ts'
import { CLOSED_HOSTS, projectRoot, subnetOf, switchNetns } from './layout.ts'
import { inNetns } from './network.ts'
import { must, type RunResult, run } from './run.ts'

const NAME = 'booted'
const PORT = 'pb'
const STEP_MS = 1_800_000
const LIFE_MS = 14_400_000
const POLL_MS = 2000
/** The emulator translates a program again at each new address, and empties its caches at each switch between processes. */
const SPARE_THE_EMULATOR = `echo 0 >/proc/sys/kernel/randomize_va_space; cd /sys/kernel/debug/sched
  echo 50000000 >base_slice_ns; echo NO_WAKEUP_PREEMPTION >features; echo none >preempt`

export type SecurityModule = 'apparmor' | 'selinux'

interface Power {
  readonly cut: AbortController
  readonly ended: Promise<RunResult>
}

export class BootedMachine {
  readonly name = NAME
  readonly address: string
  /** Leads to the machine's swarmd, so that clients need not run in the emulator. */
  readonly swarmdSocket: string
  readonly #lab: Lab
  readonly #image: string
  readonly #folder: string
  readonly #security: SecurityModule
  #power: Power | undefined

  private constructor(lab: Lab, image: string, folder: string, security: SecurityModule) {
    this.#lab = lab
    this.#image = image
    this.#folder = folder
    this.#security = security
    this.address = `${subnetOf(lab.name)}.150`
    this.swarmdSocket = join(folder, 'swarmd.sock')
  }

  /** Builds the image unless .build has it. @param folder for the machine's disk, console and sockets */
  static async create(lab: Lab, folder: string, security: SecurityModule = 'apparmor'): Promise<BootedMachine> {
    const script = join(projectRoot, 'lab/booted-image.sh')
    const hosts = `${CLOSED_HOSTS}127.0.0.1 ${NAME}`
    const version = createHash('sha256').update(readFileSync(script)).update(hosts).digest('hex').slice(0, 12)
    const image = join(projectRoot, `.build/booted-${version}`)
    if (!existsSync(image)) await must([script, image, hosts], { timeoutMs: STEP_MS })
    await must(['cp', '--sparse=always', join(image, 'disk.img'), folder])
    const input = `tuntap add ${PORT} mode tap\nlink set ${PORT} master br0 up\n`
    await must(['ip', '-n', switchNetns(lab.name), '-batch', '-'], { input })
    return new BootedMachine(lab, image, folder, security)
  }

  /** Resolves when systemd has started all units. @throws with the end of the console */
  async boot(): Promise<void> {
    const cut = new AbortController()
    const ended = run(this.#emulator(), { timeoutMs: LIFE_MS, kill: cut.signal })
    this.#power = { cut, ended }
    const tunnel = ['-o', 'StreamLocalBindUnlink=yes', '-L', `${this.swarmdSocket}:/run/swarmd/swarmd.sock`]
    const connect = this.#ssh(['-M', '-f', '-N', ...tunnel])
    const deadlineMs = performance.now() + STEP_MS
    // without its output, because the connection stays in the background
    while ((await run(['sh', '-c', 'exec "$@" >/dev/null 2>&1', 'sh', ...connect])).code !== 0) {
      const end = await Promise.race([ended, sleep(POLL_MS)])
      if (end || performance.now() > deadlineMs) throw new Error(`no boot: ${end?.stderr ?? ''}${this.console}`)
    }
    await this.shell(SPARE_THE_EMULATOR)
    await this.shell('systemctl is-system-running --wait || :')
  }

  get console(): string {
    return tail(join(this.#folder, 'console.log'))
  }

  /** Runs lines of a shell as root. @throws if one fails */
  shell(script: string, input: Uint8Array | string = ''): Promise<string> {
    return must([...this.#ssh([]), `set -e; ${script}`], { input, timeoutMs: STEP_MS })
  }

  async reboot(): Promise<void> {
    await this.shell('systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 systemctl reboot')
    await this.#disconnect()
    const late = sleep(STEP_MS, undefined, { ref: false })
    if (!(await Promise.race([this.#power?.ended, late]))) throw new Error(`no shutdown: ${this.console}`)
    await this.boot()
  }

  async cutPower(): Promise<void> {
    this.#power?.cut.abort()
    await this.#power?.ended
    await this.#disconnect()
  }

  async #disconnect(): Promise<void> {
    await run(this.#ssh(['-O', 'exit']))
  }

  #ssh(flags: readonly string[]): string[] {
    const settings = [
      'BatchMode=yes',
      'ConnectTimeout=60',
      'LogLevel=ERROR',
      'StrictHostKeyChecking=accept-new',
      `UserKnownHostsFile=${this.#folder}/known_hosts`,
      `ControlPath=${this.#folder}/ssh.sock`,
      `IdentityFile=${this.#image}/key`,
    ].flatMap((setting) => ['-o', setting])
    return this.#lab.clientArgv(['ssh', '-F', 'none', ...settings, ...flags, `root@${this.address}`])
  }

  #emulator(): string[] {
    // not `ip=`, with which the initramfs would wait for a network card
    const unit = `[Match]\nName=eth0\n[Network]\nAddress=${this.address}/24\n`
    const network = `net.ifnames=0 systemd.set_credential_binary=network.network.10-lan:${btoa(unit)}`
    return [
      ...inNetns(switchNetns(this.#lab.name)),
      'qemu-system-x86_64',
      ...'-accel tcg -smp 1 -cpu Nehalem -m 2560 -nodefaults -display none -no-reboot'.split(' '),
      ...['-kernel', join(this.#image, 'vmlinuz'), '-initrd', join(this.#image, 'initrd.img')],
      ...['-append', `root=/dev/vda rw console=ttyS0 quiet mitigations=off security=${this.#security} ${network}`],
      ...['-serial', `file:${this.#folder}/console.log`],
      // What the machine has written stays in this one's page cache, which outlives the emulator.
      ...['-drive', `file=${this.#folder}/disk.img,format=raw,if=virtio,cache=unsafe`],
      ...['-netdev', `tap,id=lan,ifname=${PORT},script=no,downscript=no`, '-device', 'virtio-net-pci,netdev=lan'],
      ...['-device', 'virtio-rng-pci'],
    ]
  }
}
