// The emulated machine as the worker of a lab host, which is the manager and runs the clients, because it is faster.

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { BootedMachine, type SecurityModule } from '../../lab/booted-machine.ts'
import { Lab } from '../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import { waitFor } from '../e2e/support/wait-for.ts'

const WAIT_MS = 1_200_000
const EVIDENCE = 'journalctl -b -n 60 --no-pager; journalctl -b -n 60 --no-pager -u swarmd'

export const IDLE = 'trap exit TERM; sleep 99999 & wait'

export function until<T>(description: string, fact: () => Promise<T | false | ''>): Promise<T> {
  return waitFor(description, fact, WAIT_MS)
}

export class BootedWorker {
  readonly lab: Lab
  readonly machine: BootedMachine
  readonly folder: string

  private constructor(lab: Lab, machine: BootedMachine, folder: string) {
    this.lab = lab
    this.machine = machine
    this.folder = folder
  }

  /** Boots the machine, which is no node yet. All ends with the test file. */
  static async boot(security: SecurityModule): Promise<BootedWorker> {
    const name = `e2e${security}`
    const dir = defaultLabDir(name)
    const folder = mkdtempSync(join(tmpdir(), 'booted-'))
    t.setTimeout(12 * WAIT_MS)
    t.teardown(async () => {
      await Lab.down({ name, dir })
      rmSync(folder, { recursive: true })
    })
    const lab = await Lab.up({ name, dir, managers: 1, workers: 0 })
    const machine = await BootedMachine.create(lab, folder, security)
    await machine.boot()
    return new BootedWorker(lab, machine, folder)
  }

  /** Copies an image from the lab host. */
  async load(image: string): Promise<void> {
    const archive = join(this.folder, 'image.tar')
    await this.lab.host('n1').docker(['save', '-o', archive, image])
    await this.machine.shell('docker load', readFileSync(archive))
  }

  /** Installs the .deb, and forms the cluster. */
  async join(): Promise<void> {
    const packages = join(projectRoot, 'dist/packages')
    const deb = readdirSync(packages).find((file) => file.endsWith('.deb')) ?? ''
    await this.machine.shell('cat >swarmctl.deb; dpkg --install swarmctl.deb', readFileSync(join(packages, deb)))
    const { address } = this.lab.host('n1')
    await this.swarmctl(`swarm init --advertise-addr ${address} --dispatcher-heartbeat 60s`)
    const token = await this.swarmctl('swarm join-token -q worker')
    await until('swarmd listens', () => this.machine.shell('ls /run/swarmd/swarmd.sock'))
    await this.machine.shell(`swarmctl swarm join --token ${token} ${address}`)
  }

  /** Runs the client on the lab host. @throws if it fails */
  async swarmctl(line: string, ...more: readonly string[]): Promise<string> {
    const args = [...line.split(' '), ...more]
    const { code, stdout, stderr } = await this.lab.host('n1').swarmctl(args, { timeoutMs: WAIT_MS })
    if (code !== 0) throw new Error(`${line}: ${stdout}${stderr}`)
    return stdout.trim()
  }

  /** Creates a service whose task runs a script in busybox. */
  create(name: string, flags: string, script: string = IDLE): Promise<string> {
    const image = '--no-resolve-image -l io.swarmctl.pull-policy=never busybox'
    return this.swarmctl(`service create --name ${name} ${flags} ${image} sh -c`, script)
  }

  inTask(service: string, script: string): Promise<string> {
    return this.swarmctl(`exec ${service} -- sh -c`, script)
  }

  /** Creates a service that has written `/data/folder/file` into the volume of its name on the lab host, and may leave that node. */
  async createWithData(name: string): Promise<void> {
    await this.swarmctl('node update --availability pause booted')
    await this.create(name, `--mount src=${name},dst=/data`)
    await this.swarmctl('node update --availability active booted')
    await this.inTask(name, 'mkdir /data/folder; echo first >/data/folder/file')
  }

  /** A test that prints the machine's journal if it throws. */
  test(fact: string, body: (t: Test) => Promise<void>): void {
    t.test(fact, async (own) => {
      own.setTimeout(4 * WAIT_MS)
      await body(own).catch(async (error: unknown) => {
        own.comment((await this.machine.shell(EVIDENCE).catch(() => this.machine.console)).replaceAll('\r', ''))
        throw error
      })
    })
  }
}
