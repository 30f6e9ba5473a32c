/** A cluster with a task of a plain and of an encrypted network on each node, for tests that change the machines below it. */
import type { Lab } from '../../../lab/lab.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { must } from '../../../lab/run.ts'
import type { NetworkCheckJson } from '../../../src/api/networks/network-check.ts'
import { Cluster } from './cluster.ts'
import { type Inside, insideOf } from './inside.ts'

const WAIT_MS = 180_000

/** Runs lines of a shell on the host. @throws if one fails */
export function shell(host: LabHost, script: string): Promise<string> {
  return must(host.execArgv(['sh', '-ec', script]))
}

export class NetworkLab {
  readonly cluster: Cluster
  readonly #size: number

  private constructor(cluster: Cluster, size: number) {
    this.cluster = cluster
    this.#size = size
  }

  /**
   * The first host is a manager. The service `plain` publishes port 8080; `sealed` publishes none, so it uses the egress network.
   * @param addressOf the address that a host announces
   */
  static async form(
    lab: Lab,
    others: 'manager' | 'worker',
    addressOf: (host: LabHost) => string = ({ address }) => address,
  ): Promise<NetworkLab> {
    const [first, ...rest] = lab.hosts as readonly [LabHost, ...LabHost[]]
    const swarmctl = async (host: LabHost, line: string): Promise<string> => {
      const { code, stdout, stderr } = await host.swarmctl(line.split(' '))
      if (code !== 0) throw new Error(`${line}: ${stderr}`)
      return stdout.trim()
    }
    await swarmctl(first, `swarm init --advertise-addr ${addressOf(first)}`)
    const token = await swarmctl(first, `swarm join-token -q ${others}`)
    for (const host of rest)
      await swarmctl(host, `swarm join --token ${token} --advertise-addr ${addressOf(host)} ${addressOf(first)}`)
    const made = new NetworkLab(await Cluster.form(lab), lab.hosts.length)
    await made.swarmctl('network create -d overlay plain')
    await made.swarmctl('network create -d overlay --opt encrypted sealed')
    // A connection that a test keeps open must not end because the network pauses.
    const create = 'service create -d --no-resolve-image -e IDLE_MS=0 -l io.swarmctl.pull-policy=never'
    await made.swarmctl(`${create} --name plain --mode global --network plain -p 8080:8080 hello:1`)
    await made.swarmctl(`${create} --name sealed --mode global --network sealed hello:1`)
    await Promise.all([made.tasks('plain'), made.tasks('sealed')])
    return made
  }

  swarmctl(line: string): Promise<string> {
    return this.cluster.swarmctl(this.cluster.manager(), ...line.split(' '))
  }

  until<T>(description: string, fact: () => Promise<T | undefined | false | ''>): Promise<T> {
    return this.cluster.waitFor(description, fact, WAIT_MS)
  }

  /** Waits for the running tasks of a service, by default one on each node. Sorted by host. */
  tasks(service: string, count = this.#size): Promise<readonly [Inside, ...Inside[]]> {
    return this.until(`${service} runs`, async () => {
      const [first, ...rest] = (await insideOf(this.cluster, service)).toSorted(
        (a, b) => a.host.plan.number - b.host.plan.number,
      )
      return first && rest.length + 1 === count && ([first, ...rest] as const)
    })
  }

  async containerIds(): Promise<readonly string[]> {
    return [...(await this.tasks('plain')), ...(await this.tasks('sealed'))].map(({ containerId }) => containerId)
  }

  check(): Promise<NetworkCheckJson> {
    return this.cluster.api(this.cluster.manager(), 'GET', '/swarmd/network-check')
  }

  /** Waits until packets of full size pass between all nodes, on ingress and on both networks. */
  whole(): Promise<true> {
    return this.until('every link works', async () => {
      const { Probes, Problems } = await this.check()
      const wanted = 3 * this.#size * (this.#size - 1)
      if (Problems.length > 0 || Probes.length < wanted)
        throw new Error(`${Probes.length} links: ${Problems.join('; ')}`)
      return true as const
    })
  }
}
