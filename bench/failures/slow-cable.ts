/** Gives a host's cable a delay and a loss in each direction. Not every kernel has netem, so the frames take a detour through a program. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import type { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { switchNetns } from '../../lab/layout.ts'
import { inNetns, portOf } from '../../lab/network.ts'
import { must } from '../../lab/run.ts'
import { until } from '../support/bench-cluster.ts'

export interface CableFault {
  readonly delayMs: number
  /** the part of all frames that is dropped */
  readonly loss: number
}

const program = join(import.meta.dirname, 'slow-cable-program.js')
const [AT_SWITCH, AT_HOST, BRIDGE] = ['slow0', 'slow1', 'slowbr']
const START_MS = 30_000

/** The cable is slow while `work` runs. @throws if it has broken meanwhile */
export async function withSlowCable(
  lab: Lab,
  host: LabHost,
  { delayMs, loss }: CableFault,
  work: () => Promise<void>,
): Promise<void> {
  const netns = switchNetns(lab.name)
  const ip = (...lines: readonly string[]): Promise<string> =>
    must(['ip', '-n', netns, '-batch', '-'], { input: `${lines.join('\n')}\n` })
  const [command = '', ...args] = [
    ...inNetns(netns),
    process.execPath,
    program,
    `${delayMs}`,
    `${loss}`,
    AT_SWITCH,
    AT_HOST,
  ]
  await ip(`link add ${BRIDGE} up type bridge`)
  const child = spawn(command, args, { stdio: ['pipe', 'inherit', 'inherit'] })
  const ended = once(child, 'exit')
  try {
    const plugIn = (): Promise<boolean> =>
      ip(`link set ${AT_SWITCH} master br0`, `link set ${AT_HOST} master ${BRIDGE}`).then(() => true)
    await until('the slow cable is there', plugIn, undefined, START_MS)
    await ip(`link set ${portOf(host.plan)} master ${BRIDGE}`)
    await work()
    if (child.exitCode !== null) throw new Error('the program of the slow cable has ended early')
  } finally {
    await ip(`link set ${portOf(host.plan)} master br0`, `link delete ${BRIDGE}`)
    child.stdin.end()
    await ended
  }
}
