// Records the packets between the hosts of a lab, at its switch.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { firstOutput } from '../../../lab/first-output.ts'
import { switchNetns } from '../../../lab/layout.ts'
import { inNetns } from '../../../lab/network.ts'

/** @param filter an expression of tcpdump @returns the packets' bytes, as Latin-1 */
export async function captured(labName: string, filter: string, work: () => Promise<unknown>): Promise<string> {
  const [program = '', ...args] = [...inNetns(switchNetns(labName)), 'tcpdump', '-i', 'any', '-U', '--immediate-mode']
  // In this mode each packet takes a slot of the largest size, so the default buffer holds only a few, and a burst is dropped.
  const dump = spawn(program, [...args, '-B', '65536', '-w', '-', filter], { stdio: ['ignore', 'pipe', 'pipe'] })
  const chunks: Buffer[] = []
  dump.stdout.on('data', (chunk: Buffer) => chunks.push(chunk))
  const ended = once(dump, 'close')
  try {
    // Its header follows the opening of the device.
    await firstOutput(dump, dump.stdout)
    await work()
  } finally {
    dump.kill('SIGINT')
    await ended
  }
  return Buffer.concat(chunks).toString('latin1')
}
