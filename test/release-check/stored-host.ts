// A host like those that wrote the samples of test/stored/: it has their address, and its swarmd has their date.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { LAB_NAME } from '../e2e/support/shared-lab.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { withFakeTime } from '../support/faketime.ts'
import { storedFile } from '../support/stored-file.ts'

/** All samples were written before it, and all their certificates are valid then. */
export const STORED_DATE = '2027-01-08T21:00:00Z'
const WAIT_MS = 240_000

/** The variables that shift a program's clock, so that it now shows the date of the samples. */
export function atStoredDate(): Record<string, string> {
  const seconds = Math.round((Date.parse(STORED_DATE) - Date.now()) / 1_000)
  return withFakeTime({ FAKETIME: `+${seconds}`.replace('+-', '-') })
}

export class StoredHost {
  readonly host: LabHost
  /** a file with the samples' passphrase */
  readonly passphrase: string

  private constructor(host: LabHost) {
    this.host = host
    this.passphrase = join(host.paths.dir, 'passphrase')
    writeFileSync(this.passphrase, 'kept')
  }

  /** @param disk the sample that it begins with */
  static async up(t: Test, address: string, disk?: string): Promise<StoredHost> {
    const lab = { name: LAB_NAME, dir: defaultLabDir(LAB_NAME) }
    t.teardown(() => Lab.down(lab))
    const host = (await Lab.up({ ...lab, managers: 1, workers: 0, swarmd: false })).host('n1')
    await must(host.execArgv(['ip', 'address', 'replace', `${address}/24`, 'dev', 'eth0']))
    // The samples have bind mounts below /media, which the host would share with this machine.
    await must(host.execArgv(['sh', '-ec', 'mount -t tmpfs tmpfs /media; mkdir /media/uploads']))
    if (disk) {
      await host.stopEngine()
      await must(['tar', '-xzf', storedFile(disk), '-C', host.paths.dir])
      await host.startEngine()
    }
    await host.startSwarmd({ env: atStoredDate() })
    return new StoredHost(host)
  }

  /** Runs swarmctl with the words of `line`, and returns its output. */
  async swarmctl(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.host.swarmctl(line.split(' '))
    if (code !== 0) throw new Error(`swarmctl ${line}: ${stdout}${stderr}`)
    return stdout
  }

  /** Repeats the command until it succeeds. */
  eventually(line: string): Promise<string> {
    return waitFor(line, () => this.swarmctl(line), WAIT_MS)
  }

  page(address: string): Promise<string> {
    return waitFor('the page', () => must(this.host.execArgv(['curl', '-fsm5', `http://${address}:8080/`])), WAIT_MS)
  }
}
