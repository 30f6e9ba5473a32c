/** Waits until servers have ended their work, without asking them. */
import { pause, until } from './bench-cluster.ts'
import { cpuMs } from './usage.ts'

/** Servers are at rest if together they use no more processor time than this, in that period. */
const REST = { cpuMs: 50, periodMs: 500 } as const

export async function atRest(pids: readonly number[]): Promise<void> {
  await until('the servers are at rest', async () => {
    const beforeMs = cpuMs(pids)
    await pause(REST.periodMs)
    return cpuMs(pids) - beforeMs <= REST.cpuMs
  })
}
