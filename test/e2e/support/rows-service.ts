/** A service that only holds a volume, in which a test counts rows. */
import type { LabHost } from '../../../lab/lab-host.ts'
import { shell, type VolumeLab, volumeDirectory } from './volume-lab.ts'

export const QUICK =
  '--no-resolve-image --label io.swarmctl.pull-policy=never --restart-delay 100ms --update-monitor 1ms'

export class RowsService {
  readonly name: string
  readonly #lab: VolumeLab

  constructor(lab: VolumeLab, name: string) {
    this.#lab = lab
    this.name = name
  }

  /** Starts the service on `host`, from where it may move to any worker. @param labels of the volume, without `io.swarmctl.` */
  async create(host: LabHost, ...labels: readonly string[]): Promise<this> {
    const { name } = this
    const mount = this.mount(...labels)
    const pin = `node.hostname==${host.name}`
    await this.#lab.swarmctl(
      `service create --quiet --name ${name} ${QUICK} --constraint node.role==worker --constraint ${pin} --mount ${mount} busybox`,
    )
    await this.write(1)
    await this.#lab.swarmctl(`service update --detach --constraint-rm ${pin} ${name}`)
    await this.#lab.runningOn(name, host)
    return this
  }

  /** The value of `--mount`, with labels of the volume that lack their prefix. */
  mount(...labels: readonly string[]): string {
    return [`src=${this.name},dst=/data`, ...labels.map((label) => `volume-label=io.swarmctl.${label}`)].join(',')
  }

  /** Writes beside the running task, because an exec fails while a copy pauses the container. */
  async write(rows: number): Promise<void> {
    const { Node } = await this.#lab.volume(this.name, ({ State }) => State === 'in use')
    await shell(this.#lab.host(Node), `seq ${rows} >>${volumeDirectory(this.#lab.host(Node), this.name)}/rows; sync`)
  }

  /** Waits until the service runs on `host`, and counts its rows there. */
  async rowsOn(host: LabHost): Promise<number> {
    await this.#lab.runningOn(this.name, host)
    return Number(await shell(host, `wc -l <${volumeDirectory(host, this.name)}/rows`))
  }

  /** The error of the waiting task, once it matches. */
  async waitsFor(pattern: RegExp): Promise<string> {
    return (await this.#lab.task(this.name, ({ Status }) => pattern.test(Status.Err ?? ''))).Status.Err!
  }

  /** Makes a copy that has all rows. */
  async copyTo(host: LabHost): Promise<void> {
    await this.#lab.volume(this.name, ({ Copies }) => Copies.length > 0)
    await this.#lab.swarmctl(`volume copy ${this.name} ${host.name}`)
  }
}
