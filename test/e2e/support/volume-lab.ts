/** Reads the state of volumes and their tasks in a lab's cluster. */
import { join } from 'node:path'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { VolumeJson } from '../../../src/api/volumes/json.ts'
import type { Cluster } from './cluster.ts'

const WAIT_MS = 240_000

export interface VolumeTask {
  readonly ID: string
  readonly NodeID: string
  readonly Status: {
    readonly State: string
    readonly Err?: string
    readonly ContainerStatus?: { readonly ContainerID: string }
  }
}

export class VolumeLab {
  readonly #cluster: Cluster
  /** the manager that is asked */
  manager: LabHost

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.manager = cluster.manager()
  }

  host(name: string): LabHost {
    return this.#cluster.lab.host(name)
  }

  /** Runs swarmctl with the words of `line`, followed by `more`. */
  swarmctl(line: string, ...more: string[]): Promise<string> {
    return this.#cluster.swarmctl(this.manager, ...line.split(' '), ...more)
  }

  /** The error text of a command that has to fail. */
  async refusal(line: string, input?: Uint8Array): Promise<string> {
    const { code, stderr, stdout } = await this.manager.swarmctl(line.split(' '), input && { input })
    if (code === 0) throw new Error(`swarmctl ${line} has succeeded: ${stdout}`)
    return stderr
  }

  until<T>(description: string, fact: () => Promise<T | undefined | false>): Promise<T> {
    return this.#cluster.waitFor(description, fact, WAIT_MS, this.manager)
  }

  /** Waits for a volume whose name matches and that passes the test. */
  volume(name: string | RegExp, passes: (volume: VolumeJson) => unknown = () => true): Promise<VolumeJson> {
    return this.until(`volume ${name}: ${passes}`, async () => {
      const all = await this.#cluster.api<VolumeJson[]>(this.manager, 'GET', '/swarmd/volumes')
      return all.find((one) => (typeof name === 'string' ? one.Name === name : name.test(one.Name)) && passes(one))
    })
  }

  /** Waits for a task of the service that should run and passes the test. */
  task(service: string, passes: (task: VolumeTask) => unknown): Promise<VolumeTask> {
    const filters = encodeURIComponent(JSON.stringify({ service: [service], 'desired-state': ['running', 'ready'] }))
    return this.until(`a task of ${service}: ${passes}`, async () =>
      (await this.#cluster.api<VolumeTask[]>(this.manager, 'GET', `/tasks?filters=${filters}`)).find(passes),
    )
  }

  async runningOn(service: string, host: LabHost): Promise<VolumeTask> {
    const { NodeID } = await this.#cluster.swarmState(host)
    return this.task(service, (task) => task.NodeID === NodeID && task.Status.State === 'running')
  }
}

export function volumeDirectory(host: LabHost, name: string): string {
  return join(host.paths.engineData, 'volumes', name, '_data')
}

/** Runs a script on the host. @throws if it fails */
export async function shell(host: LabHost, script: string): Promise<string> {
  const { code, stdout, stderr } = await host.exec(['bash', '--norc', '-euc', script])
  if (code !== 0) throw new Error(`${script}: exit code ${code}: ${stderr}`)
  return stdout
}

/** How many bytes the host receives from other hosts during `work`. */
export async function bytesInto(host: LabHost, work: () => Promise<unknown>): Promise<number> {
  const count = async (): Promise<number> =>
    Number(/^\s*eth0:\s*(\d+)/m.exec(await shell(host, 'cat /proc/net/dev'))?.[1])
  const before = await count()
  await work()
  return (await count()) - before
}

/** Boots the host with its engine's data on XFS, which has reflinks. The first call gives the engine a new, empty disk. */
export async function useXfs(host: LabHost): Promise<void> {
  const { dir, engineData } = host.paths
  await host.powerOff()
  await host.powerOn()
  await shell(
    host,
    `cd ${dir}; [ -f xfs ] || { truncate -s 8G xfs; mkfs.xfs -q xfs; }; mount -o loop xfs ${engineData}`,
  )
  await host.boot()
}
