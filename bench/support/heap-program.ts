/**
 * Loaded into a process before its program, for heaps.ts: a signal makes it collect all garbage and write the size of its heap. If the file
 * of a snapshot exists, it fills that too.
 */
import { existsSync, renameSync, writeFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { join } from 'node:path'
import { writeHeapSnapshot } from 'node:v8'

const file = join(process.env.SWARMCTL_HEAPS ?? '.', `${process.pid}.heap`)

async function measure(): Promise<void> {
  const session = new Session()
  session.connect()
  await session.post('HeapProfiler.collectGarbage')
  session.disconnect()
  writeFileSync(`${file}.new`, String(process.memoryUsage().heapUsed))
  if (existsSync(`${file}snapshot`)) writeHeapSnapshot(`${file}snapshot`)
  renameSync(`${file}.new`, file)
}

process.on('SIGUSR2', () => void measure())
