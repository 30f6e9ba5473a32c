// Three Debian machines as a cluster with a site, which answers over HTTPS and on a published port, for the guides that give it one address.

import type { Test } from 'tap'
import type { DebianLab } from '../../lab/debian-lab.ts'
import type { DebianMachine } from '../../lab/debian-machine.ts'
import { PROXY_IMAGE } from '../../lab/images.ts'
import { must } from '../../lab/run.ts'
import { type LoadCounts, type LoadOptions, steadyLoad } from '../../lab/steady-load.ts'
import { waitFor } from '../e2e/support/wait-for.ts'

export const LIMIT_MS = 900_000
export const HOST = 'shop.example.com'
const WAIT_MS = 180_000
/** The subnet of the guides and their files. */
export const SHOWN_SUBNET = '192.168.1.'
/** The site answers late, so that some requests are open at every moment. */
const PAGE = '/?wait=300'
/** Ten seconds of the load, which is longer than a check needs to fail. */
const ANSWERS_IN_A_ROW = 200

export const until = <T>(description: string, fact: () => Promise<T | undefined | false>): Promise<T> =>
  waitFor<T>(description, fact, WAIT_MS)

/** Runs lines of a shell as root, until one fails. */
export async function type(machine: DebianMachine, lines: string, input: Uint8Array | string = ''): Promise<string> {
  return (await must(machine.execArgv(['bash', '--norc', '-ec', lines]), { input, timeoutMs: LIMIT_MS })).trim()
}

export class ShopCluster {
  readonly nodes: readonly DebianMachine[]
  /** what stands in the lab for SHOWN_SUBNET */
  readonly subnet: string
  readonly #lab: DebianLab
  #ca = ''

  constructor(lab: DebianLab) {
    this.#lab = lab
    this.nodes = lab.machines.slice(0, 3)
    this.subnet = lab.machine('n1').address.replace(/\d+$/, '')
  }

  /** @param flags of `cluster create` */
  async create(flags = '', proxyImage = PROXY_IMAGE): Promise<void> {
    // An engine that `cluster create` installs has live-restore.
    await this.onNodes(`echo '{"live-restore": true}' >/etc/docker/daemon.json; systemctl restart docker`)
    await this.onClient(`
      swarmctl cluster create ${flags} prod root@n1 root@n2 root@n3
      swarmctl swarm update --label-add io.swarmctl.http.image=${proxyImage}
      swarmctl service create -q --no-resolve-image --name web --replicas 3 -p 8080:8080 \
        -l io.swarmctl.pull-policy=never -l io.swarmctl.http=${HOST} echo:1`)
    await this.isWhole()
    this.#ca = await until('the root certificate', () => this.onClient('swarmctl route ca'))
  }

  async onClient(lines: string): Promise<string> {
    return (await must(this.#lab.clientArgv(['bash', '--norc', '-ec', lines]), { timeoutMs: LIMIT_MS })).trim()
  }

  onNodes(lines: string): Promise<readonly string[]> {
    return Promise.all(this.nodes.map((node) => type(node, lines)))
  }

  isWhole(): Promise<boolean> {
    const replicas = (): Promise<string> => this.onClient('swarmctl service ls --format {{.Replicas}}')
    return until('the site and the proxy have three tasks', async () => (await replicas()) === '3/3\n3/3')
  }

  /** What the site has seen of one HTTPS request to `address`. */
  visit(address: string): Promise<string> {
    return this.onClient(`curl -fsSk -m 5 --noproxy '*' --connect-to ::${address}: https://${HOST}/`)
  }

  /** Sends requests from before `work` until the site answers steadily after it. */
  async underLoad(
    t: Test,
    urls: readonly string[],
    work: () => Promise<unknown>,
    options?: LoadOptions,
  ): Promise<LoadCounts> {
    const load = steadyLoad(this.#lab, { site: { host: HOST, ca: this.#ca }, ...options })
    t.teardown(() => load.end())
    const counts = (): Promise<LoadCounts> => load.aimAt(urls.map((url) => url + PAGE))
    await until('the first answers', async () => (await counts()).answered > 10)
    await work()
    let since = await counts()
    await until('the site answers steadily', async () => {
      const now = await counts()
      if (now.lost.length > since.lost.length) since = now
      return now.answered >= since.answered + ANSWERS_IN_A_ROW
    })
    return load.aimAt([])
  }

  async losesNothing(
    t: Test,
    urls: readonly string[],
    work: () => Promise<unknown>,
    options?: LoadOptions,
  ): Promise<void> {
    const { answered, lost } = await this.underLoad(t, urls, work, options)
    t.same(lost, [], `none of ${answered} requests is lost`)
  }
}

/** Prints a time, and demands its limit only with IDLE=1, because other labs may take the processors. */
export function noteTime(t: Test, what: string, ms: number, limitMs: number): void {
  t.comment(`${what}: ${(ms / 1000).toFixed(1)} s`)
  if (process.env.IDLE === '1') t.ok(ms <= limitMs, `${what}: at most ${limitMs / 1000} s`)
}

export function noteLosses(t: Test, { answered, lost, lastLateMs }: LoadCounts, faultMs: number): void {
  t.comment(`${lost.length} of ${answered + lost.length} requests are lost`)
  const lastMs = Math.max(faultMs, lastLateMs, ...lost.map(({ sentAt }) => Date.parse(sentAt)))
  noteTime(t, 'until no request is lost or late', lastMs - faultMs, 20_000)
}
