// Three hosts for scenarios that change their addresses, routes and firewalls.

import type { Test } from 'tap'
import type { Lab } from '../../../lab/lab.ts'
import { must } from '../../../lab/run.ts'
import { leaveAll } from '../../e2e/support/fresh-cluster.ts'
import { ownLab } from './own-lab.ts'

export interface ScenarioLab {
  readonly lab: Lab
  readonly onClient: (script: string) => Promise<string>
  /** Adds a test that begins without a cluster. A power cut undoes what the one before has done to the hosts. */
  readonly scenario: (name: string, body: (t: Test) => Promise<void>) => void
}

export async function scenarioLab(file: Test): Promise<ScenarioLab> {
  const lab = await ownLab(file)
  file.setTimeout(3_600_000)
  let isUsed = false
  const renew = async (): Promise<void> => {
    await leaveAll(lab)
    await Promise.all(lab.hosts.map((host) => host.powerOff().then(() => host.boot())))
  }
  return {
    lab,
    onClient: (script) => must(lab.clientArgv(['sh', '-ec', script])),
    scenario: (name, body) => {
      file.test(name, async (t) => {
        t.setTimeout(1_200_000)
        if (isUsed) await renew()
        isUsed = true
        await body(t)
      })
    },
  }
}

/** The command that asks the published port of `NetworkLab`. */
export function curl(address: string): string {
  return `curl -sS -m 10 http://${address}:8080/`
}
