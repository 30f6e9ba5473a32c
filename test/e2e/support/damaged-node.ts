/** Damages the files of a real node that has tasks, and checks that the node does all its work afterwards, with the same containers. */
import { join } from 'node:path'
import type { LabHost } from '../../../lab/lab-host.ts'
import { type Damage, damageFile, filesBelow } from '../../support/file-damage.ts'
import type { Cluster } from './cluster.ts'
import { QUICK } from './rows-service.ts'
import { shell, VolumeLab } from './volume-lab.ts'

const PORT = 18_044
const SERVER = 'echo ok >/data/index.html; exec httpd -f -h /data'
const SET_ASIDE = /(?:^|\/)(?:damaged|earlier)-\d+\//

export class DamagedNode {
  readonly #cluster: Cluster
  readonly #lab: VolumeLab
  readonly #host: LabHost
  #older: ReadonlyMap<string, Buffer> = new Map()
  #container = ''

  /** @param manager the manager that is asked */
  constructor(cluster: Cluster, host: LabHost, manager: LabHost) {
    this.#cluster = cluster
    this.#host = host
    this.#lab = new VolumeLab(cluster)
    this.#lab.manager = manager
  }

  /** Creates objects whose names begin with `hurt-`. The "older" files are from before most of them. */
  async prepare(networkFlags = ''): Promise<void> {
    const [lab, host] = [this.#lab, this.#host]
    const create = (name: string, { name: node }: LabHost, flags: string, script: string): Promise<string> =>
      lab.swarmctl(
        `service create --detach --name ${name} ${QUICK} --init --constraint node.hostname==${node} ${flags} busybox sh -c`,
        script,
      )
    this.#older = await filesBelow(host.paths.swarmdData)
    await lab.swarmctl(`network create --driver overlay --attachable ${networkFlags}hurt-net`)
    await create('hurt-peer', lab.manager, '--network hurt-net --mount type=tmpfs,dst=/data', SERVER)
    await create('hurt-own', host, `--network hurt-net --publish ${PORT}:80 --mount src=hurt-data,dst=/data`, SERVER)
    await create('hurt-ended', host, '--restart-condition none', 'echo last words')
    await lab.runningOn('hurt-peer', lab.manager)
    await this.adopt()
    await lab.until('a log is kept', async () => (await this.files()).some((name) => /logs\/\w+\.log$/.test(name)))
  }

  /** Takes the container that runs now for the one that must stay. */
  async adopt(): Promise<void> {
    this.#container = (await this.#lab.runningOn('hurt-own', this.#host)).Status.ContainerStatus!.ContainerID
  }

  /** The paths of all files in use, below the data root. */
  async files(): Promise<readonly string[]> {
    return [...(await filesBelow(this.#host.paths.swarmdData)).keys()].filter((name) => !SET_ASIDE.test(name))
  }

  /** Kills swarmd and swarmd-net, damages the files that `isChosen` accepts, and starts swarmd. */
  async damage(damage: Damage, isChosen: (name: string) => boolean): Promise<void> {
    const host = this.#host
    const version = 'curl -sf --unix-socket /run/swarmd/net/control.sock -d {} http://net/Swarmctl.Version'
    const { pid, holderPid } = JSON.parse(await shell(host, version)) as { pid: number; holderPid: number }
    await host.killSwarmd()
    // Each would start the other again.
    await shell(host, `kill -STOP ${pid} ${holderPid}; kill -KILL ${pid} ${holderPid}`)
    for (const name of (await this.files()).filter(isChosen))
      await damageFile(join(host.paths.swarmdData, name), damage, this.#older.get(name))
    await host.startSwarmd()
  }

  async hasItsContainer(): Promise<boolean> {
    return (await this.#host.docker(['inspect', '-f', '{{.State.Status}}', this.#container])).stdout === 'running\n'
  }

  /** @throws unless the node serves with the container that it had, and can start a new one on its network */
  async check(): Promise<void> {
    const [lab, host] = [this.#lab, this.#host]
    const fetch = ['timeout', '2', 'wget', '-qO-', 'hurt-peer']
    const run = ['run', '--rm', '--network=hurt-net', 'busybox', ...fetch]
    await lab.until(
      'a new container reaches the peer',
      async () => (await this.#cluster.tryDocker(host, run)).code === 0,
    )
    if (!(await this.hasItsContainer())) throw new Error('the container has not survived')
    await lab.until('the old container reaches the peer', async () => {
      return (await host.docker(['exec', this.#container, ...fetch])).code === 0
    })
    await lab.until('the published port answers', async () => {
      return (await lab.manager.exec(['curl', '-sm2', `http://${host.address}:${PORT}`])).stdout === 'ok\n'
    })
    const { ContainerStatus } = (await lab.runningOn('hurt-own', host)).Status
    if (ContainerStatus?.ContainerID !== this.#container) throw new Error('the task was replaced')
  }

  async remove(): Promise<void> {
    await this.#cluster.reset('hurt-', this.#lab.manager)
    // After a removal at the engine, the next service of that name would wait for its lost data.
    await this.#lab.swarmctl(`volume rm --force ${this.#host.name}/hurt-data`)
  }
}
