/** A project of the real Docker Compose whose service `db` writes to a folder, and whose user then sets `x-swarmctl.mounts`. */
import type { LabHost } from '../../../lab/lab-host.ts'
import { ComposeInstallation } from './compose-installation.ts'

export class CarriedProject extends ComposeInstallation {
  /** those of `db` */
  mounts = ['./pgdata:/data']
  /** further keys of `db` */
  more = ''
  readonly #name: string

  constructor(t: { teardown(handler: () => unknown): void }, name: string, host: LabHost, manager: LabHost) {
    super(t, name, host, manager)
    this.#name = name
    t.teardown(() => this.attempt('swarmctl down; docker compose down'))
  }

  choose(kinds: Readonly<Record<string, string>> = {}): void {
    const fast = 'init: true, stop_grace_period: 1s, deploy: {update_config: {monitor: 1s}}'
    const db = `image: busybox, pull_policy: never, ${fast}, volumes: ${JSON.stringify(this.mounts)}, ${this.more || 'command: sleep 9999'}`
    this.write({ 'compose.yaml': `services: {db: {${db}}}\nx-swarmctl: {mounts: ${JSON.stringify(kinds)}}\n` })
  }

  /** Lets Compose write the first row, and stops it. */
  async runUnderCompose(script = 'echo compose > /data/rows'): Promise<void> {
    await this.type(`docker compose up -d; docker compose exec -T db sh -c '${script}'; docker compose stop`)
  }

  up(flags = ''): Promise<string> {
    return this.type(`swarmctl up --resolve-image never ${flags}`)
  }

  inDb(script: string): Promise<string> {
    return this.type(`swarmctl exec ${this.#name}_db -- sh -c '${script}'`)
  }

  /** Adds a row, and returns all of them. */
  addRow(row: string): Promise<string> {
    return this.inDb(`echo ${row} >> /data/rows; xargs < /data/rows`)
  }
}
